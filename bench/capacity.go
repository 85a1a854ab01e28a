package bench

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math"
	"os"
	"runtime/debug"
	"time"

	"bench/nodes"
	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Capacity is the area bench-nodes: the largest number of Kubernetes nodes that a store holds with a p99 under 100 ms.
// Package nodes has the load. Short trials find a candidate, which then has to last for -each, or is lowered by a fifth.
// The targets are three etcds, kine and three members on PostgreSQL, and one etcd and one member on their own disks.
func Capacity(ctx context.Context) error {
	from := flag.Int("from", 5000, "the nodes of the first trial")
	most := flag.Int("most", 1_000_000, "the most nodes that are tried")
	fewest := flag.Int("fewest", 100, "the fewest nodes that get a long trial")
	short := flag.Duration("trial", 15*time.Second, "the length of a short trial; 0 takes -from as the candidate")
	standbys := flag.Int("standbys", 2, "synchronous standbys of PostgreSQL: 2 or 0")
	o := Parse(1, 10*time.Minute, map[string]string{"from": "500", "most": "1000", "trial": "2s", "each": "3s"})
	o.direct = true
	// The client's collections would show as the store's latency.
	debug.SetGCPercent(800)

	onDatabase := func(start func(*onPostgres, context.Context, string) (*System, error)) starter {
		return func(ctx context.Context, target string) (*System, error) {
			return withDatabase(ctx, o, 1+*standbys, func(p *onPostgres) (*System, error) { return start(p, ctx, target) })
		}
	}
	alone := func(binary string) starter {
		return func(context.Context, string) (*System, error) { return o.startServer(binary, nil, quota(64)) }
	}
	etcds := func(ctx context.Context, _ string) (*System, error) {
		return o.startCluster(ctx, cluster.Options{Binary: options.Tool("etcd"), Args: []string{quota(64)}})
	}
	scenarios := []Scenario[*stores]{{Name: "largest cluster", Run: func(ctx context.Context, s *stores) []Figure {
		candidate := *from
		if *short > 0 {
			load := nodes.New(s.next(ctx).endpoints)
			candidate = searchNodes(*from, *most, func(count int) bool { return tryNodes(ctx, load, count, *short).Holds() })
		}
		return confirmNodes(candidate, *fewest, func(count int) []Figure { return s.next(ctx).holdNodes(ctx, count) })
	}}}

	benchmark := Benchmark[*stores]{Options: o}
	for _, target := range []struct {
		name  string
		start starter
	}{{"etcd", etcds}, {"etcd-alone", alone("etcd")}, {"kine", onDatabase((*onPostgres).startKine)},
		{"file", alone("meridian")}, {"postgres", onDatabase((*onPostgres).startMeridian)}} {
		benchmark.Targets = append(benchmark.Targets, target.name)
		start := func(_ context.Context, name string) (*stores, error) {
			return &stores{target: name, start: target.start}, nil
		}
		benchmark.Suites = append(benchmark.Suites, Suite[*stores]{Targets: []string{target.name}, Start: start, MayBreak: true, Scenarios: scenarios})
	}
	_, err := benchmark.Run(ctx)
	return err
}

// stores starts a target anew for each long trial, because a used store still has the objects and the history of more nodes.
type stores struct {
	target  string
	start   starter
	running *System
}

// next replaces the running store with an empty one.
func (s *stores) next(ctx context.Context) *System {
	s.Stop()
	s.running = must.Get(s.start(ctx, s.target))
	return s.running
}

// Stop ends the running store, if there is one.
func (s *stores) Stop() {
	if s.running != nil {
		s.running.Stop()
		s.running = nil
	}
}

// withDatabase starts a target with a PostgreSQL of its own, which ends with it.
func withDatabase(ctx context.Context, o Options, servers int, start func(*onPostgres) (*System, error)) (*System, error) {
	settings := map[string]string{
		"max_connections": "600",
		// The database spreads its checkpoints, as it does by default. The other judges have them end at once.
		"checkpoint_completion_target": "0.9",
		// Otherwise the kernel collects the pages of an upload, and commits wait when it writes them all at once.
		"backend_flush_after": "256kB",
		// A new server has no segments of its log to reuse, and commits would wait while it fills each with zeros.
		"wal_init_zero": "off",
	}
	database, err := postgres.Start(ctx, postgres.Options{TempDir: os.TempDir(), Nodes: servers, FastReads: true, Settings: settings})
	if err != nil {
		return nil, fmt.Errorf("PostgreSQL: %w", err)
	}
	s, err := start(&onPostgres{Options: o, database: database})
	if err != nil {
		_ = database.Stop()
		return nil, err
	}
	stop := s.stop
	s.stop = func() {
		stop()
		_ = database.Stop()
	}
	return s, nil
}

// searchNodes doubles the count while it holds, and then narrows the gap twice. It returns 0 if none has held.
func searchNodes(from, most int, holds func(count int) bool) int {
	const fewest = 100
	held, failed := 0, 0
	for count := from; (held == 0 || failed == 0) && count >= fewest && held < most; {
		if holds(count) {
			held, count = count, min(2*count, most)
		} else {
			failed, count = count, count/2
		}
	}
	for i := 0; i < 2 && held > 0 && failed > 0; i++ {
		between := int(math.Sqrt(float64(held)*float64(failed))) / fewest * fewest
		if holds(between) {
			held = between
		} else {
			failed = between
		}
	}
	return held
}

func tryNodes(ctx context.Context, load *nodes.Cluster, count int, length time.Duration) *nodes.Trial {
	must.Do(load.Grow(ctx, count))
	// The store is still writing what it was just given.
	process.Pause(ctx, min(length/5, 3*time.Second))
	trial := must.Get(load.Try(ctx, count, length))
	log.Printf("  %v", trial)
	return trial
}

// confirmNodes lowers the count by a fifth until hold has figures for it, and returns those.
func confirmNodes(count, fewest int, hold func(count int) []Figure) []Figure {
	for ; count >= max(fewest, 1); count = count * 4 / 5 / 100 * 100 {
		if figures := hold(count); figures != nil {
			return figures
		}
	}
	return []Figure{{"nodes", "", 0}}
}

// holdNodes runs a long trial on an empty store. It returns no figures if the store does not hold the load.
func (s *System) holdNodes(ctx context.Context, count int) []Figure {
	load := nodes.New(s.endpoints)
	must.Do(load.Grow(ctx, count))

	var trial *nodes.Trial
	client := process.UsageOf(os.Getpid()).CPU
	costs := s.cost(ctx, "write", func() float64 {
		trial = tryNodes(ctx, load, count, s.Each)
		return float64(trial.Writes.Count())
	})
	if !trial.Holds() {
		return nil
	}

	client = process.UsageOf(os.Getpid()).CPU - client
	return append([]Figure{{"nodes", "", float64(count)},
		{"writes, p99", "ms", trial.Writes.Percentile(99)},
		{"events, p99", "ms", trial.Events.Percentile(99)},
		{"reads, p99", "ms", trial.Reads.Percentile(99)},
		{"client CPU", "µs/write", float64(client.Microseconds()) / float64(trial.Writes.Count())}}, costs...)
}
