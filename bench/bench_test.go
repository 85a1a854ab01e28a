package bench

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
)

type nothing struct{}

func (nothing) Stop() {}

func startNothing(context.Context, string) (nothing, error) { return nothing{}, nil }

// noted are scenarios that note that they run; one of them fails.
func noted(ran *[]string, failing string) []Scenario[nothing] {
	var all []Scenario[nothing]
	for _, name := range []string{"fill", "put", "get"} {
		run := func(context.Context, nothing) []Figure {
			*ran = append(*ran, name)
			if name == failing {
				must.Do(errors.New("broken"))
			}
			return []Figure{{"p50", "ms", 1}}
		}
		all = append(all, Scenario[nothing]{Name: name, Setup: name == "fill", Run: run})
	}
	return all
}

func TestOnlyChoosesScenariosWithWhatTheyNeed(t *testing.T) {
	for only, want := range map[string]string{
		"": "fill put get", "GET": "fill get", "fill": "fill", "none": "", "tls": "fill put get", "tls: put": "fill put",
	} {
		var ran []string
		b := Benchmark[nothing]{Options: Options{only: only}}
		table := &Table{Targets: Both}
		for _, suite := range []Suite[nothing]{
			{Start: startNothing, Scenarios: noted(&ran, "")},
			{Name: "tls", Apart: true, Start: startNothing, Scenarios: noted(&ran, "")},
		} {
			if err := b.runSuite(t.Context(), suite, "etcd", table); err != nil {
				t.Fatal(err)
			}
		}
		if got := strings.Join(ran, " "); got != want {
			t.Errorf("-only %q runs %q instead of %q", only, got, want)
		}
	}
}

func TestAFailureEndsTheSuite(t *testing.T) {
	var ran []string
	suite := Suite[nothing]{Start: startNothing, Scenarios: noted(&ran, "put")}
	err := Benchmark[nothing]{}.runSuite(t.Context(), suite, "etcd", &Table{})
	if err == nil || len(ran) != 2 {
		t.Errorf("%v after %v", err, ran)
	}
	ran, suite.Scenarios = nil, noted(&ran, "")
	suite.Guard = func(context.Context, nothing) error { return errors.New("no room") }
	suite.Scenarios[0].Run = func(ctx context.Context, _ nothing) []Figure {
		<-ctx.Done()
		must.Do(ctx.Err())
		return nil
	}
	if err := (Benchmark[nothing]{}).runSuite(t.Context(), suite, "etcd", &Table{}); err == nil || err.Error() != "no room" {
		t.Errorf("the guard's reason is lost: %v", err)
	}
}

// A release is trained in a checkout that has built no etcd.
func TestEtcdIsNeededOnlyAsATarget(t *testing.T) {
	t.Setenv("ETCD", filepath.Join(t.TempDir(), "absent"))
	for targets, needed := range map[string]bool{"meridian": false, "etcd,meridian": true, "etcd-alone,file": true} {
		b := Benchmark[nothing]{
			Options: Options{Common: options.Common{Meridian: "true"}, Rounds: 1, targets: targets},
			Suites:  []Suite[nothing]{{Start: startNothing, Scenarios: noted(new([]string), "")}},
		}
		if _, err := b.Run(t.Context()); (err != nil) != needed {
			t.Errorf("-targets %s without an etcd: %v", targets, err)
		}
	}
}

func TestRoundsAlternate(t *testing.T) {
	if !slices.Equal(inTurn(Both, 0), Both) || inTurn(Both, 1)[0] != "meridian" {
		t.Error("the second round must begin with the other target")
	}
}

func TestTable(t *testing.T) {
	table := Table{Targets: []string{"INSERT", "etcd", "meridian"}, Goals: []Goal{
		{"put", "CPU", "etcd", 0.5}, {"put", "throughput", "etcd", 2}, {"put", "p50", "INSERT", 1.3}}}
	table.Add("INSERT", "put", []Figure{{"p50", "ms", 2}})
	table.Add("etcd", "get", []Figure{{"p50", "ms", 1}})
	for _, value := range []float64{30, 10, 20} {
		table.Add("etcd", "put", []Figure{{"CPU", "µs", 2 * value}, {"throughput", "/s", value}})
		table.Add("meridian", "put", []Figure{{"CPU", "µs", value}, {"throughput", "/s", value}, {"p50", "ms", value}})
	}
	for _, line := range []string{
		"| put | p50, ms | 2 | – | 20 | – | ≤ 1.3 × INSERT: missed |",
		"| put | CPU, µs | – | 40 | 20 | 0.5 | ≤ 0.5 × etcd: reached |",
		"| put | throughput, /s | – | 20 | 20 | 1 | ≥ 2 × etcd: missed |\n| get |",
	} {
		if !strings.Contains(table.Markdown(), line) {
			t.Errorf("%q is missing in\n%s", line, table.Markdown())
		}
	}
}

func TestPercentilesAreExact(t *testing.T) {
	var all []time.Duration
	for i := range 100 {
		all = append(all, time.Duration(100-i)*time.Millisecond)
	}
	for p, want := range map[int]float64{0: 1, 50: 50, 99: 99, 100: 100} {
		if got := NewResult(0, all).Percentile(p); got != want {
			t.Errorf("p%d is %v, not %v", p, got, want)
		}
	}
}

func TestADriveKeepsItsPaceAndItsLimits(t *testing.T) {
	d := Drive{Clients: 4, Requests: 20, Rate: 200}
	result, err := d.Run(t.Context(), nil, func(context.Context, Request) error { return nil })
	if err != nil || len(result.Latencies) != 20 || result.Took < 19*time.Second/200 {
		t.Errorf("%d requests in %v, %v", len(result.Latencies), result.Took, err)
	}
	failing := errors.New("refused")
	_, err = Drive{Clients: 4}.Run(t.Context(), nil, func(_ context.Context, r Request) error {
		if r.Number == 10 {
			return failing
		}
		return nil
	})
	if !errors.Is(err, failing) {
		t.Errorf("the drive ends with %v", err)
	}
	// While the server pauses, all that is due waits, and its latency says so.
	pause := 100 * time.Millisecond
	d = Drive{Clients: 1, Requests: 10, Rate: 1000}
	result, err = d.Run(t.Context(), nil, func(_ context.Context, r Request) error {
		if r.Number == 0 {
			time.Sleep(pause)
		}
		return nil
	})
	if err != nil || result.Latencies[0] < pause-10*time.Millisecond {
		t.Errorf("the shortest latency is %v, %v", result.Latencies[0], err)
	}
}

func TestATargetWithGoalsOfItsOwnHasNoOthers(t *testing.T) {
	table := Table{Targets: []string{"etcd", "account"}, Goals: []Goal{{"largest", "nodes", "etcd", 5}},
		GoalsOf: map[string][]Goal{"account": {{"largest", "nodes", "etcd", 4}}}}
	table.Add("etcd", "largest", []Figure{{"nodes", "", 1000}})
	table.Add("account", "largest", []Figure{{"nodes", "", 4500}})
	if verdict := table.verdict(table.Rows[0]); verdict != "account ≥ 4 × etcd: reached" {
		t.Errorf("the verdict is %q", verdict)
	}
}
