package kubernetes

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"conformance/harness/must"
)

// metrics are the series of one scrape.
type metrics model.Vector

// scrape reads /metrics of both API servers.
func (r *run) scrape() map[string]metrics {
	all := map[string]metrics{}
	for _, s := range r.servers() {
		all[s.name] = s.scrape(r.ctx)
	}
	return all
}

func (s *apiServer) scrape(ctx context.Context) metrics {
	text := must.Get(s.Discovery().RESTClient().Get().AbsPath("/metrics").DoRaw(ctx))
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families := must.Get(parser.TextToMetricFamilies(bytes.NewReader(text)))
	return metrics(must.Get(expfmt.ExtractSamples(&expfmt.DecodeOptions{},
		slices.Collect(maps.Values(families))...)))
}

// discarded reports whether a counted error comes from the service account storage that kube-apiserver creates and destroys at
// startup (pkg/registry/core/rest creates another). It cancels one pending request of each kind, unless the store responds
// within a millisecond.
func discarded(s *model.Sample) bool {
	return has(s, "etcd_request_errors_total", []string{`resource="serviceaccounts"`}) && s.Value <= 1
}

// has tells whether a series has a name and every one of the given `key="value"` texts; one that begins with ! it must not have.
func has(s *model.Sample, name string, labels []string) bool {
	if string(s.Metric[model.MetricNameLabel]) != name {
		return false
	}
	series := s.Metric.String()
	return !slices.ContainsFunc(labels, func(label string) bool {
		text, without := strings.CutPrefix(label, "!")
		return strings.Contains(series, text) == without
	})
}

// sum adds the series of a name with the given labels.
func (m metrics) sum(name string, labels ...string) (total float64) {
	for _, s := range m {
		if has(s, name, labels) {
			total += float64(s.Value)
		}
	}
	return total
}

// storeLists are the lists of many objects that an API server asked the store for.
func (m metrics) storeLists() float64 {
	return m.sum("etcd_requests_total", `operation="list"`) + m.sum("etcd_requests_total",
		`operation="listStream"`)
}

// grown lists the series of a name, with the given labels, that grew from before to after.
func grown(name string, before, after metrics, labels ...string) (wrong findings) {
	old := map[string]model.SampleValue{}
	for _, s := range before {
		old[s.Metric.String()] = s.Value
	}
	for _, s := range after {
		if more := s.Value - old[s.Metric.String()]; more > 0 && has(s, name, labels) {
			wrong.add("%v +%v", s.Metric, more)
		}
	}
	return wrong
}

// outsideGrowth lists an API server's series that grew outside the store's outages, and sums their growth during outages.
func outsideGrowth(name string, outages []*outage, server string, end metrics,
	labels ...string) (outside findings, inside float64) {
	first := end
	if len(outages) > 0 {
		first = outages[0].before[server]
	}
	last, since := slices.DeleteFunc(slices.Clone(first),
		func(s *model.Sample) bool { return !discarded(s) }), "the start"
	look := func(until metrics) {
		for _, series := range grown(name, last, until, labels...) {
			outside.add("since %s %s", since, series)
		}
	}
	for _, o := range outages {
		look(o.before[server])
		inside += o.after[server].sum(name, labels...) - o.before[server].sum(name, labels...)
		last, since = o.after[server], "the "+o.name
	}
	look(end)
	return outside, inside
}
