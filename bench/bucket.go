package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"conformance/backends/objectstore"
	"conformance/harness/cluster"
	"conformance/harness/process"
)

// OnBucket is the area bench-bucket: three members on SeaweedFS behind a delay, and the requests that a cloud would bill.
// A client that only creates objects shows what a round trip takes.
func OnBucket(ctx context.Context) error {
	delay := flag.Duration("delay", bucketDelay, "the time added to every request")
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
			s.storage = billedBy(store)
		}
		return s, err
	}
	var created atomic.Int64
	create := func(ctx context.Context) error {
		return store.Create(ctx, fmt.Sprint("bare/", created.Add(1)), randomBytes(512))
	}
	startBare := func(context.Context, string) (*System, error) {
		return &System{Options: o, bare: create, stop: func() {}}, nil
	}

	scenarios := slices.Clone(requests)
	for _, nodes := range []int{10, 100, 1000} {
		scenarios = append(scenarios, scenario{Name: fmt.Sprint(nodes, " Kubernetes nodes"), Run: heartbeats(nodes)})
	}
	_, err = Benchmark[*System]{Options: o, Targets: []string{"create", "meridian"}, Suites: []suite{
		{Targets: []string{"create"}, Start: startBare, Scenarios: puts},
		{Targets: []string{"meridian"}, Start: start, Scenarios: scenarios},
	}}.Run(ctx)
	return err
}

// bucketDelay is about what a request to a cloud's bucket takes.
const bucketDelay = 20 * time.Millisecond

// billedBy returns the counters of a bucket.
func billedBy(store *objectstore.Store) func(context.Context) ([]Figure, error) {
	return func(context.Context) ([]Figure, error) {
		return []Figure{{"PUT", "requests", float64(store.Writes.Load())}, {"GET", "requests", float64(store.Reads.Load())},
			{sentToBackend, "B", float64(store.Uploaded(""))}}, nil
	}
}

// startOnBucket starts three members on a SeaweedFS of their own, behind the usual delay.
func (o Options) startOnBucket(ctx context.Context, target string) (*System, error) {
	store, err := objectstore.Start(objectstore.SeaweedFS, os.TempDir())
	if err != nil {
		return nil, err
	}
	store.SetFaults(objectstore.Faults{Delay: bucketDelay})
	s, err := o.startCluster(ctx, cluster.Options{Binary: o.Binary(target), Journal: store.URL("store")})
	if err != nil {
		store.Stop()
		return nil, err
	}

	s.storage = billedBy(store)
	s.alsoStop(store.Stop)
	return s, nil
}
