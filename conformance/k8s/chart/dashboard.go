package chart

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"conformance/harness/must"
)

func isOfHosts(metric string) bool {
	return slices.ContainsFunc([]string{"meridian_account_", "meridian_host_", "meridian_service_"}, func(prefix string) bool {
		return strings.HasPrefix(metric, prefix)
	})
}

// dashboardMetrics are the names in the queries of the rendered dashboard. Each is followed by its label matchers.
func (r *run) dashboardMetrics() map[string]bool {
	type configMap struct {
		Data map[string]string `json:"data"`
	}
	names := map[string]bool{}
	for _, text := range only[configMap](r.render(plain.with("metrics.dashboard.enabled=true,persistence.enabled=false")), "ConfigMap").Data {
		var dashboard struct {
			Panels []struct{ Targets []struct{ Expr string } }
		}
		must.Do(json.Unmarshal([]byte(text), &dashboard))
		for _, panel := range dashboard.Panels {
			for _, target := range panel.Targets {
				found := regexp.MustCompile(`(\w+)\{namespace=`).FindAllStringSubmatch(target.Expr, -1)
				expect(len(found) > 0, "a query of the dashboard selects no series of the release: %s", target.Expr)
				for _, match := range found {
					names[match[1]] = true
				}
			}
		}
	}
	expect(len(names) > 0, "the dashboard has no queries")
	// Its variables query this one.
	names["meridian_build_info"] = true
	return names
}

// awaitDashboardMetrics waits until some pod has exported each metric of the dashboard for which ofHosts is as given. A follower has a
// lag only once it has reached the leader on the peer port.
func (r *release) awaitDashboardMetrics(ofHosts bool) {
	missing := r.dashboardMetrics()
	maps.DeleteFunc(missing, func(name string, _ bool) bool { return isOfHosts(name) != ofHosts })

	r.await("the metrics of the dashboard", func() (bool, string) {
		for _, pod := range r.servers() {
			page := must.Get(r.fetch(nil, http.MethodGet, "http://"+pod.Status.PodIP+":2381/metrics", ""))
			maps.DeleteFunc(missing, func(name string, _ bool) bool {
				return strings.Contains(page, "\n"+name+"{") || strings.Contains(page, "\n"+name+" ")
			})
		}
		return len(missing) == 0, fmt.Sprint("not exported: ", slices.Sorted(maps.Keys(missing)))
	})
}
