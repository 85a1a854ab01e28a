package controlplane

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"bench"
)

// The names of figures that are not kinds of requests.
const (
	elapsed  = "length"
	requests = "requests"
	toStore  = "requests to the store"
	failures = "failures in a thousand requests"
)

// tolerances are the shares by which the work may differ that two stores were given. If it differs more, their figures
// cannot be compared.
var tolerances = map[string]float64{
	elapsed: 0.02, requests: 0.05, toStore: 0.05, failures: 0, "LIST": 0.1, "PUT leases": 0.03, "POST pods": 0.05,
	"POST pods/binding": 0.05, "PATCH pods/status": 0.05, "DELETE pods": 0.05, "POST events": 0.05,
}

// figures are the latencies by verb and the operation counts.
func figures(answers []answer) []bench.Figure {
	latencies, counts := map[string][]time.Duration{}, map[string]float64{failures: 0}
	for _, a := range answers {
		latencies[a.verb] = append(latencies[a.verb], a.latency)
		counts[requests]++
		counts[a.verb]++
		counts[a.verb+" "+a.resource]++
		if a.failed {
			counts[failures] += 1000 / float64(len(answers))
		}
	}
	var all []bench.Figure
	for _, verb := range []string{"GET", "LIST", "POST", "PUT", "PATCH", "DELETE"} {
		// Percentiles of a few requests say nothing.
		if len(latencies[verb]) < 20 {
			continue
		}
		for _, f := range bench.NewResult(0, latencies[verb]).Figures() {
			all = append(all, bench.Figure{Name: "API server's " + verb + ", " + f.Name, Unit: f.Unit, Value: f.Value})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if _, compared := tolerances[name]; compared {
			all = append(all, bench.Figure{Name: name, Value: counts[name]})
		}
	}
	return all
}

// compareWork fails if a store was not given the same work as etcd in the same time.
func compareWork(table *bench.Table) error {
	var different []error
	for _, row := range table.Rows {
		for _, target := range table.Targets {
			etcd, other := table.Rounds(row, "etcd"), table.Rounds(row, target)
			for round := range min(len(etcd), len(other)) {
				if !same(row.Figure, etcd[round], other[round]) {
					different = append(different, fmt.Errorf("%s, round %d: %s: etcd %.1f, %s %.1f",
						row.Scenario, round+1, row.Figure, etcd[round], target, other[round]))
				}
			}
		}
	}
	if different != nil {
		return fmt.Errorf("the stores were not given the same work:\n%w", errors.Join(different...))
	}
	return nil
}

func same(figure string, a, b float64) bool {
	tolerance, compared := tolerances[figure]
	allowed := tolerance * max(a, b)
	switch {
	case !compared:
		return true
	case figure == failures:
		// The measurement is invalid if more than one request in a thousand fails.
		return max(a, b) <= 1
	case figure != elapsed:
		// Small numbers differ by chance.
		allowed = max(allowed, 3*math.Sqrt(max(a, b)))
	}
	return math.Abs(a-b) <= allowed
}
