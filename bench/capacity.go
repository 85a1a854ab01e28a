package bench

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"

	"bench/nodes"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Capacity is the area bench-nodes: the largest number of Kubernetes nodes that a store holds with a p99 under 100 ms.
// Package nodes has the load. Short trials find a candidate, which then has to last for -each, or is lowered by a fifth.
// With -nodes it measures what given numbers of nodes cost instead, whatever their latency.
//
// The targets are three etcds, one etcd and one member on their own disks, and kine, an account on three hosts and three
// members on PostgreSQL. Three members on an emulated Cosmos DB or on a bucket run only if -targets names cosmos or bucket.
func Capacity(ctx context.Context) error {
	from := flag.Int("from", 5000, "the nodes of the first trial")
	most := flag.Int("most", 1_000_000, "the most nodes that are tried")
	fewest := flag.Int("fewest", 100, "the fewest nodes that get a long trial")
	short := flag.Duration("trial", 15*time.Second, "the length of a short trial; 0 takes -from as the candidate")
	warmUp := flag.Duration("warm-up", 5*time.Second, "how long the load of each trial runs before anything counts")
	standbys := flag.Int("standbys", 2, "synchronous standbys of PostgreSQL: 2 or 0")
	var fixed []int
	flag.Func("nodes", "numbers of nodes, separated by commas, that each run for -each, without a search", func(list string) (err error) {
		fixed, err = parseCounts(list)
		return err
	})
	o := Parse(1, 10*time.Minute, map[string]string{"from": "500", "most": "1000", "trial": "2s", "each": "3s", "warm-up": "500ms"})
	o.direct = true
	// The client's collections would show as the store's latency.
	debug.SetGCPercent(800)

	plan := func(count int, length time.Duration) nodes.Plan {
		return nodes.Plan{Size: nodes.Size{Nodes: count}, WarmUp: *warmUp, Length: length, ToTheEnd: fixed != nil}
	}
	const largest = "largest cluster"
	scenarios := []Scenario[*stores]{{Name: largest, Run: func(ctx context.Context, s *stores) []Figure {
		candidate := *from
		if *short > 0 {
			store := s.next(ctx)
			load := nodes.New(store.endpoints, store.secure)
			candidate = searchNodes(*from, *most, twice(func(count int) bool { return tryNodes(ctx, load, plan(count, *short)) }))
		}
		return confirmNodes(candidate, *fewest, func(count int) []Figure { return s.next(ctx).holdNodes(ctx, plan(count, o.Each)) })
	}}}
	if fixed != nil {
		scenarios = nil
	}
	for _, count := range fixed {
		name := fmt.Sprint(count, " nodes")
		scenarios = append(scenarios, Scenario[*stores]{Name: name, Run: func(ctx context.Context, s *stores) []Figure {
			return s.next(ctx).holdNodes(ctx, plan(count, o.Each))
		}})
	}

	benchmark := Benchmark[*stores]{Options: o, Targets: []string{"etcd", "etcd-alone", "kine", "file", "account", "postgres"},
		Goals: []Goal{{largest, "nodes", "etcd", 5}}, GoalsOf: map[string][]Goal{"account": {{largest, "nodes", "etcd", 4}}}}
	for kind, start := range o.nodeStores(*standbys) {
		benchmark.Suites = append(benchmark.Suites, Suite[*stores]{Targets: []string{kind}, MayBreak: true, Scenarios: scenarios,
			Start: func(_ context.Context, name string) (*stores, error) { return &stores{target: name, start: start}, nil }})
	}
	_, err := benchmark.Run(ctx)
	return err
}

func parseCounts(list string) (counts []int, err error) {
	for text := range strings.SplitSeq(list, ",") {
		count, err := strconv.Atoi(text)
		if err != nil || count < 1 {
			return nil, fmt.Errorf("%q is no number of nodes", text)
		}
		counts = append(counts, count)
	}
	return counts, nil
}

// nodeStores start each kind of target.
func (o Options) nodeStores(standbys int) map[string]starter {
	onDatabase := func(start func(*onPostgres, context.Context, string) (*System, error)) starter {
		return func(ctx context.Context, target string) (*System, error) {
			return withDatabase(ctx, o, 1+standbys, func(p *onPostgres) (*System, error) { return start(p, ctx, target) })
		}
	}
	alone := func(binary string) starter {
		return func(context.Context, string) (*System, error) { return o.startServer(binary, nil, quota(64)) }
	}

	return map[string]starter{
		"etcd": func(ctx context.Context, _ string) (*System, error) {
			return o.startCluster(ctx, cluster.Options{Binary: options.Tool("etcd"), Args: []string{quota(64)}})
		},
		"etcd-alone": alone("etcd"),
		"kine":       onDatabase((*onPostgres).startKine),
		"file":       alone("meridian"),
		"account":    onDatabase((*onPostgres).startAccount),
		"postgres":   onDatabase((*onPostgres).startMeridian),
		// This is the kind of a target that is a path.
		"meridian": onDatabase((*onPostgres).startMeridian),
		"cosmos": func(ctx context.Context, target string) (*System, error) {
			return o.startOnCosmos(ctx, target, cosmosDelay, cluster.Options{})
		},
		"bucket": o.startOnBucket,
	}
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

// twice repeats a trial that has failed. One stall is more than a hundredth of a short trial, and would end the search.
func twice(holds func(count int) bool) func(count int) bool {
	return func(count int) bool {
		if holds(count) {
			return true
		}
		return holds(count)
	}
}

// startTrial creates the objects that are missing, and returns at the end of the warm-up.
func startTrial(ctx context.Context, load *nodes.Cluster, plan nodes.Plan) *nodes.Trial {
	must.Do(load.Grow(ctx, plan.Size))
	// The store is still writing what it was just given.
	process.Pause(ctx, min(plan.Length/5, 3*time.Second))
	// The kernel would write the pages of the creation all at once during the trial, and commits would wait for that.
	syscall.Sync()
	return must.Get(load.Start(ctx, plan))
}

func tryNodes(ctx context.Context, load *nodes.Cluster, plan nodes.Plan) (holds bool) {
	trial := startTrial(ctx, load, plan)
	must.Do(trial.Wait())
	log.Printf("  %v", trial)
	return trial.Holds()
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

// holdNodes runs a long trial on an empty store. It returns no figures if the store does not hold the load, unless the
// plan is to go on to the end.
func (s *System) holdNodes(ctx context.Context, plan nodes.Plan) []Figure {
	trial := startTrial(ctx, nodes.New(s.endpoints, s.secure), plan)
	before := s.usedForNodes(ctx)
	must.Do(trial.Wait())
	after := s.usedForNodes(ctx)
	log.Printf("  %v", trial)
	if !trial.Holds() && !plan.ToTheEnd {
		return nil
	}

	figures := []Figure{{"nodes", "", float64(plan.Nodes)},
		{"writes, p99", "ms", trial.Writes.Percentile(99)},
		{"events, p99", "ms", trial.Events.Percentile(99)},
		{"reads, p99", "ms", trial.Reads.Percentile(99)}}
	for i, f := range after {
		used := f.Value - before[i].Value
		figures = append(figures, Figure{f.Name, f.Unit + "/write", used / float64(trial.Writes.Count())})
		if plan.ToTheEnd {
			figures = append(figures, Figure{f.Name, f.Unit + "/s", used / plan.Length.Seconds()})
		}
	}

	var memory int64
	for _, p := range s.processes() {
		memory += p.Usage().Anonymous
	}
	figures = append(figures, megabytes("server memory without pages of files", memory))
	if s.stored != nil {
		figures = append(figures, s.stored(ctx)...)
	}
	return figures
}

// usedForNodes adds to the usual counters those by which targets with and without a database can be compared.
func (s *System) usedForNodes(ctx context.Context) []Figure {
	counters := s.used(ctx)
	together := Figure{"server and database CPU", "µs", 0}
	for _, f := range counters {
		if f.Unit == together.Unit {
			together.Value += f.Value
		}
	}

	written := Figure{"servers' disks", "B", 0}
	for _, p := range s.processes() {
		written.Value += float64(p.Usage().Written)
	}
	client := Figure{"client CPU", "µs", float64(process.UsageOf(os.Getpid()).CPU.Microseconds())}
	return append([]Figure{client, together, written}, counters...)
}
