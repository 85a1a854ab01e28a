// Package metrics compares the /metrics series of both servers after the same traffic, especially
// those that etcd's monitoring mixin reads, and the health endpoints with and without alarms.
package metrics

import (
	"context"
	"embed"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"conformance/harness/beside"
	"conformance/harness/cluster"
	"conformance/harness/options"
)

//go:embed scripts
var files embed.FS

// Main is the area metrics.
func Main(context.Context) error { return judge(options.Parse(nil).Meridian) }

func judge(judged string) error {
	programs := beside.Programs(judged)
	report := &beside.Report{Known: known}
	if err := judgePages(report, programs); err != nil {
		return err
	}
	servers, err := beside.Start(programs, "--metrics=extensive")
	if err != nil {
		return err
	}
	defer servers.Remove()
	var families [2]map[string]*dto.MetricFamily
	err = beside.BothErr(func(side int) error {
		return traffic(servers[side], func() (err error) {
			families[side], err = scrape(servers[side])
			return err
		})
	})
	if err != nil {
		return err
	}
	compare(report, families[0], families[1])
	return report.Verdict()
}

// judgePages compares the health endpoints with one alarm at a time, because etcd reports a random
// one of several.
func judgePages(report *beside.Report, programs [2]cluster.ServerOptions) error {
	scripts, err := beside.ReadScripts(files)
	if err != nil {
		return err
	}
	for _, alarm := range []string{"NONE", "NOSPACE", "CORRUPT"} {
		pages := beside.Script{Name: "alarm " + alarm,
			Requests: []beside.Request{{Line: "Maintenance/Alarm action:ACTIVATE memberID:1 alarm:" + alarm}}}
		for _, page := range scripts[0].Requests {
			// etcd lists its checks in random order.
			page.Details = []string{"unordered"}
			pages.Requests = append(pages.Requests, page)
		}
		if err := report.Run(programs, pages); err != nil {
			return err
		}
	}
	return nil
}

func scrape(server *cluster.Server) (map[string]*dto.MetricFamily, error) {
	response, err := beside.HTTP(context.Background(), server.Endpoint, http.MethodGet, "/metrics", "")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	return parser.TextToMetricFamilies(response.Body)
}

// compare requires the same families on both sides. One that dashboards read must be non-zero if
// etcd's is.
func compare(report *beside.Report, etcd, judged map[string]*dto.MetricFamily) {
	names := slices.Concat(slices.Collect(maps.Keys(etcd)), slices.Collect(maps.Keys(judged)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		report.Compare(name, describe(etcd[name]), describe(judged[name]))
		reader := mixin[name] + operators[name]
		if reader != "" && sum(etcd[name]) > 0 && sum(judged[name]) == 0 {
			report.Wrong("%s is 0, and %v in etcd; read by %s", name, sum(etcd[name]), reader)
		}
	}
}

// describe gives a family's type, labels and buckets. All series of gRPC are there from the start, so even the values
// of their labels must agree.
func describe(family *dto.MetricFamily) string {
	if family == nil {
		return "absent"
	}
	var labels, series []string
	for _, metric := range family.Metric {
		if slices.ContainsFunc(metric.Label, namesOwnService) {
			continue
		}
		var values []string
		for _, label := range metric.Label {
			labels = append(labels, label.GetName())
			values = append(values, label.String())
		}
		series = append(series, fmt.Sprint(values))
	}
	slices.Sort(labels)
	var bounds []float64
	for _, bucket := range family.Metric[0].GetHistogram().GetBucket() {
		bounds = append(bounds, bucket.GetUpperBound())
	}
	text := fmt.Sprintf("%v, labels %v, buckets %v", family.GetType(), slices.Compact(labels), bounds)
	if strings.HasPrefix(family.GetName(), "grpc_") {
		slices.Sort(series)
		text += "\n" + strings.Join(series, "\n")
	}
	return text
}

// namesOwnService is true of the series of a gRPC service that Meridian has beside etcd's.
func namesOwnService(label *dto.LabelPair) bool {
	return label.GetName() == "grpc_service" && strings.HasPrefix(label.GetValue(), "meridian.")
}

// sum adds up the values of a family; of a histogram, its counts.
func sum(family *dto.MetricFamily) (total float64) {
	for _, m := range family.GetMetric() {
		total += m.GetCounter().GetValue() + m.GetGauge().GetValue() + m.GetUntyped().GetValue() +
			float64(m.GetHistogram().GetSampleCount())
	}
	return total
}
