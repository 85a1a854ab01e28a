// Package controlplane puts the load of a Kubernetes cluster on etcd and on Meridian: a real API server, controller
// manager and scheduler, with kwok (https://kwok.sigs.k8s.io) in the place of the kubelets. The work is paced by the
// clock, so a faster store is not given more of it, and less processor time, memory or writing is less for the same
// cluster. Latencies are mostly the API server's own time and its wait for a core.
package controlplane

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	"bench"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// clusters are the targets with three members: etcd, and Meridian on each journal.
var clusters = []string{"etcd", "bucket", "cosmos", "postgres"}

// Main is the area bench-cluster: one server.
func Main(ctx context.Context) error {
	return measure(ctx, bench.Both, map[string]string{"nodes": "50", "pods": "300", "each": "20s"},
		func(p *plane, _ context.Context, binary, _ string) { p.startAlone(binary) })
}

// Members is the area bench-members: three members on each journal.
func Members(ctx context.Context) error {
	return measure(ctx, clusters, map[string]string{"nodes": "100", "pods": "90", "each": "20s"}, (*plane).startMembers)
}

func measure(ctx context.Context, targets []string, quick map[string]string,
	startStore func(p *plane, ctx context.Context, binary, target string)) error {
	nodes := flag.Int("nodes", 1000, "nodes that kwok simulates")
	pods := flag.Int("pods", 1500, "pods, in deployments of 30")
	o := bench.Parse(2, 80*time.Second, quick)
	size := size{nodes: *nodes, deployments: *pods / replicas}
	if size.nodes < 1 || size.deployments < 3 {
		return fmt.Errorf("-nodes must be positive, and -pods at least %d", 3*replicas)
	}
	cluster := bench.Suite[*plane]{
		Start: func(ctx context.Context, target string) (*plane, error) {
			return start(ctx, size, func(p *plane) { startStore(p, ctx, o.Binary(target), target) })
		},
		Guard: guard,
		Scenarios: []bench.Scenario[*plane]{
			{Name: "fill", Setup: true, Run: phase(o.Each*5/4, (*plane).fill)},
			{Name: "steady", Run: phase(o.Each, (*plane).live)},
			{Name: "rollout", Run: phase(o.Each*3/4, (*plane).rollOut)},
		},
	}
	table, err := bench.Benchmark[*plane]{Options: o, Targets: targets, Suites: []bench.Suite[*plane]{cluster},
		Programs: []string{program("kube-apiserver"), program("kwok")}}.Run(ctx)
	if err != nil {
		return err
	}
	return compareWork(table)
}

func program(name string) string { return filepath.Join(options.Root(), "bin", name) }

type run = func(context.Context, *plane) []bench.Figure

// phase measures the store's resource use and the API server's requests during a workload of fixed duration.
func phase(length time.Duration, happen func(*plane, context.Context, time.Duration)) run {
	return func(ctx context.Context, p *plane) []bench.Figure {
		begin, before, asked := time.Now(), p.store.usage(), p.storeRequests(ctx)
		p.requests.take()
		happen(p, ctx, length)
		process.Pause(ctx, length-time.Since(begin))
		after, now, requests := p.store.usage(), p.storeRequests(ctx), must.Get(p.requests.take())
		return append([]bench.Figure{
			{Name: "store CPU", Unit: "s", Value: (after.CPU - before.CPU).Seconds()},
			{Name: "store memory", Unit: "MB", Value: float64(after.Resident) / 1e6},
			{Name: "written to disk", Unit: "MB", Value: float64(after.Written-before.Written) / 1e6},
			{Name: elapsed, Unit: "s", Value: time.Since(begin).Seconds()},
			{Name: toStore, Value: now - asked},
		}, figures(requests)...)
	}
}
