package chart

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"

	"conformance/harness/must"
)

// renderedPods runs a cluster and a host as the chart renders them, and compares what they export with the dashboard.
func (r *run) renderedPods() {
	account := r.startCosmos()
	secrets := account.secrets()
	secrets["keys"] = kmsConfiguration()
	cluster := r.startBare(account.values().with(withKMS...).with(
		"mode=cluster,replicas=2,journal.token=prod,certManager.enabled=true,certManager.clients={root},archive.claimName=backups"), secrets)
	for _, pod := range cluster.pods {
		must.Do(pod.AwaitReady(r.ctx))
	}
	r.putAndGet(clientAddress("default"), clientTLS(cluster.secrets[fullName+"-client-root"]))

	// A follower has a lag only once it has reached the leader on the peer port.
	missing := r.dashboardMetrics()
	ofMembers := func(name string) bool { return !isOfHosts(name) }
	r.awaitMetrics(cluster, missing, ofMembers)
	cluster.kill()

	host := r.startBare(values{"mode=hosts,certManager.enabled=true,archive.claimName=backups"}, nil)
	must.Do(host.pods[0].AwaitReady(r.ctx))
	credentials := r.createAccount("default", clientTLS(host.secrets[fullName+"-admin-client"]), "shop")
	r.putAndGet(clientAddress("default"), credentials)
	r.awaitMetrics(host, missing, isOfHosts)
	must.Do(host.pods[0].Stop())
}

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
	for _, text := range only[configMap](r.render(plain.with("metrics.dashboard.enabled=true")), "ConfigMap").Data {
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

// awaitMetrics waits until some pod has exported each wanted metric, and removes those from missing.
func (r *run) awaitMetrics(release *bareRelease, missing map[string]bool, wanted func(string) bool) {
	r.await("the metrics of the dashboard", func() (bool, string) {
		for _, pod := range release.pods {
			page := must.Get(r.fetch(nil, http.MethodGet, "http://"+pod.Address+":2381/metrics", ""))
			maps.DeleteFunc(missing, func(name string, _ bool) bool {
				return wanted(name) && (strings.Contains(page, "\n"+name+"{") || strings.Contains(page, "\n"+name+" "))
			})
		}
		left := slices.DeleteFunc(slices.Sorted(maps.Keys(missing)), func(name string) bool { return !wanted(name) })
		return len(left) == 0, fmt.Sprint("not exported: ", left)
	})
}

// createAccount uses the admin API's Service, and returns the configuration of the account's client.
func (r *run) createAccount(namespace string, admin *tls.Config, name string) *tls.Config {
	url := adminURL(namespace) + "/v1/accounts/" + name
	must.Get(r.fetch(admin, http.MethodPut, url, fmt.Sprintf(`{"name": %q}`, name)))

	var issued struct{ CA, Certificate, Key string }
	must.Do(json.Unmarshal([]byte(must.Get(r.fetch(admin, http.MethodPost, url+"/credentials", "{}"))), &issued))
	return clientTLS(secret{"ca.crt": []byte(issued.CA), "tls.crt": []byte(issued.Certificate), "tls.key": []byte(issued.Key)})
}

func (r *run) fetch(config *tls.Config, method, url, body string) (string, error) {
	request := must.Get(http.NewRequestWithContext(r.ctx, method, url, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	client := http.Client{Timeout: requestLimit, Transport: &http.Transport{TLSClientConfig: config, DialContext: dialInCluster, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusBadRequest {
		return "", fmt.Errorf("%s %s: %s: %s", method, url, response.Status, answer)
	}
	return string(answer), err
}

func (r *run) backendCA() secret {
	return secret{"ca.crt": must.Get(os.ReadFile(r.backends.Path("ca.crt")))}
}
