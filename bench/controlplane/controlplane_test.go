package controlplane

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"bench"
)

const line = `I1123 04:39:29.0 1 httplog.go:134] "HTTP" verb=%q URI=%q latency=%q userAgent="x" srcIP="x" resp=%d` + "\n"

func TestRequestLogTakesWhatReachesTheStore(t *testing.T) {
	var rest bytes.Buffer
	r := requestLog{rest: &rest}
	text := "I1123 other line\n" +
		fmt.Sprintf(line, "GET", "/api/v1/nodes/n", "3ms", 200) +
		fmt.Sprintf(line, "PATCH", "/api/v1/namespaces/a/pods/p/status", "1.5ms", 429) +
		fmt.Sprintf(line, "GET", "/readyz", "9s", 200) +
		fmt.Sprintf(line, "GET", "/apis/apps/v1", "9s", 200) +
		fmt.Sprintf(line, "WATCH", "/api/v1/pods?watch=true", "9s", 200) +
		fmt.Sprintf(line, "LIST", "/apis/apps/v1/deployments?limit=500", "20ms", 503)
	for len(text) > 0 {
		n := min(7, len(text))
		if _, err := r.Write([]byte(text[:n])); err != nil {
			t.Fatal(err)
		}
		text = text[n:]
	}
	want := []answer{{"GET", "nodes", 3 * time.Millisecond, false}, {"PATCH", "pods/status", 1500 * time.Microsecond, true},
		{"LIST", "deployments", 20 * time.Millisecond, true}}
	if got, err := r.take(); fmt.Sprint(got) != fmt.Sprint(want) || err != nil {
		t.Errorf("%v, %v", got, err)
	}
	if got, _ := r.take(); rest.String() != "I1123 other line\n" || len(got) != 0 {
		t.Errorf("rest %q, then %v", rest.String(), got)
	}
	fmt.Fprintf(&r, line, "GET", "/api/v1/nodes/n", "soon", 200)
	if _, err := r.take(); err == nil {
		t.Error("a latency that cannot be read is not noticed")
	}
}

// worked returns the counters of a phase with the given numbers of lease renewals and refused requests.
func worked(leases, refused int) []bench.Figure {
	var answers []answer
	for i := range leases {
		answers = append(answers, answer{verb: "PUT", resource: "leases", failed: i < refused})
	}
	return figures(answers)
}

func TestDifferentWorkIsNoticed(t *testing.T) {
	for _, c := range []struct {
		name, want string
		other      []bench.Figure
	}{
		{"the same", "", worked(8000, 0)},
		{"nearly the same", "", worked(7900, 5)},
		{"fewer leases", "PUT leases: etcd 8000.0, meridian 7000.0", worked(7000, 0)},
		{"requests refused", failures, worked(8000, 50)},
		{"a longer phase", elapsed, append(worked(8000, 0), bench.Figure{Name: elapsed, Unit: "s", Value: 85})},
	} {
		table := bench.Table{Targets: bench.Both}
		table.Add("etcd", "steady", append(worked(8000, 0), bench.Figure{Name: elapsed, Unit: "s", Value: 80}))
		table.Add("meridian", "steady", c.other)
		if err := compareWork(&table); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestSmallNumbersMayDifferByChance(t *testing.T) {
	if !same("POST events", 10, 14) || same("POST events", 10, 40) {
		t.Error("10 and 14 may be chance, 10 and 40 may not")
	}
}
