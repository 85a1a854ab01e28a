package metrics

import (
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"conformance/harness/beside"
	"conformance/harness/options"
)

const sample = `# HELP etcd_server_has_leader Whether or not a leader exists.
# TYPE etcd_server_has_leader gauge
etcd_server_has_leader 1
# TYPE etcd_disk_wal_fsync_duration_seconds histogram
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 1
etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 2
etcd_disk_wal_fsync_duration_seconds_sum 0.5
etcd_disk_wal_fsync_duration_seconds_count 2
# TYPE grpc_server_started_total counter
grpc_server_started_total{grpc_method="Put",grpc_service="a\"b}",grpc_type="unary"} 3
# TYPE etcd_empty counter
`

// Equal metrics give no difference, and each injected one is found.
func TestCompareFindsWhatIsWrong(t *testing.T) {
	for old, broken := range map[string]string{
		"": "",
		"# TYPE etcd_server_has_leader gauge\netcd_server_has_leader 1\n": "",
		"etcd_server_has_leader gauge":                                    "etcd_server_has_leader counter",
		"etcd_server_has_leader 1":                                        "etcd_server_has_leader 0",
		`le="0.001"`:                                                      `le="0.002"`,
		"seconds_count 2":                                                 "seconds_count 0",
		`,grpc_type="unary"`:                                              "",
		`grpc_method="Put"`:                                               `grpc_method="put"`,
		"# TYPE etcd_empty counter\n":                                     "# TYPE etcd_new counter\netcd_new 1\n",
	} {
		if !strings.Contains(sample, old) {
			t.Fatalf("%q is not in the sample", old)
		}
		report := &beside.Report{Known: known}
		compare(report, parsed(t, sample), parsed(t, strings.Replace(sample, old, broken, 1)))
		if found := report.Verdict() != nil; found != (old != "") {
			t.Errorf("%q for %q: found %v", broken, old, found)
		}
	}
}

// No known difference may cover a series that the mixin reads.
func TestTheMixinNeedsNoReason(t *testing.T) {
	for family := range mixin {
		report := &beside.Report{Known: known}
		report.Compare(family, "GAUGE", "absent")
		if report.Verdict() == nil {
			t.Errorf("%s may be missing", family)
		}
	}
}

// etcd judged by itself has no difference, and none of its families goes unread.
func TestEtcdAgreesWithItself(t *testing.T) {
	if err := judge(options.Planted(t)); err != nil {
		t.Fatal(err)
	}
}

func parsed(t *testing.T, text string) map[string]*dto.MetricFamily {
	t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return families
}
