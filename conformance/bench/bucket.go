package bench

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"time"

	"conformance/cluster"
	"conformance/objectstore"
	"conformance/process"
)

// OnBucket is the area bench-bucket: three members on SeaweedFS behind a delay, and the requests that a cloud would bill.
func OnBucket(ctx context.Context) error {
	delay := flag.Duration("delay", 20*time.Millisecond, "the time added to every request")
	o := Parse(3, 5*time.Second, nil)
	store, err := objectstore.Start(objectstore.SeaweedFS, process.TempDir())
	if err != nil {
		return err
	}
	defer store.Stop()
	store.SetFaults(objectstore.Faults{Delay: *delay})
	start := func(ctx context.Context, target string) (*System, error) {
		s, err := o.startCluster(ctx, cluster.Options{Binary: o.Binary(target), Journal: store.URL(fmt.Sprint(time.Now().UnixNano()))})
		if err == nil {
			s.storage = func(context.Context) ([]Figure, error) {
				return []Figure{{"PUT", "requests", float64(store.Writes.Load())}, {"GET", "requests", float64(store.Reads.Load())}}, nil
			}
		}
		return s, err
	}
	scenarios, targets := slices.Clone(requests), []string{"meridian"}
	for _, nodes := range []int{10, 100, 1000} {
		scenarios = append(scenarios, scenario{Name: fmt.Sprint(nodes, " Kubernetes nodes"), Run: heartbeats(nodes)})
	}
	_, err = Benchmark[*System]{Options: o, Targets: targets, Suites: []suite{{Targets: targets, Start: start, Scenarios: scenarios}}}.Run(ctx)
	return err
}
