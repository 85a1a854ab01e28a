// Package bench measures Meridian beside etcd, one after the other on the same machine. A benchmark is a list of
// targets and a list of suites of scenarios, and prints one table. Clients, servers and databases share the cores, so
// read the ratios, and the processor time before throughput and latency.
package bench

import (
	"context"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Options are the flags that every benchmark has.
type Options struct {
	options.Common
	Rounds int
	// Each is how long requests are sent in a scenario.
	Each          time.Duration
	only, targets string
	out           string
	// direct is set if members reach one another without the proxies that tests use to cut them off.
	direct bool
	// cores are those to which a single server is confined, as taskset takes them; all if empty.
	cores string
}

// Parse reads the command line, with the flags that the benchmark has defined before. Rounds and each are defaults,
// quick those of -quick.
func Parse(rounds int, each time.Duration, quick map[string]string) Options {
	var o Options
	flag.IntVar(&o.Rounds, "rounds", rounds, "rounds; the table has the median of each figure")
	flag.DurationVar(&o.Each, "each", each, "how long requests are sent in each scenario")
	flag.StringVar(&o.only, "only", "", "only the scenarios whose name contains this")
	flag.StringVar(&o.targets, "targets", "", "only these columns of the table, separated by commas; an absolute path adds another build, except in bench-members")
	flag.StringVar(&o.out, "out", "", "also write the table into this folder, as figures-AREA.md")
	all := map[string]string{"rounds": "1", "each": "500ms"}
	maps.Copy(all, quick)
	o.Common = options.Parse(all)
	return o
}

// Benchmark measures targets in every scenario for several rounds. S is the scenarios' handle on a running target.
type Benchmark[S interface{ Stop() }] struct {
	Options
	// Targets are the columns of the table, Meridian the last.
	Targets []string
	Suites  []Suite[S]
	Goals   []Goal
	// GoalsOf are those of targets that are not the last, by their names.
	GoalsOf map[string][]Goal
	// Programs are those whose versions stand above the table, beside those of the targets.
	Programs []string
}

// Suite is a list of scenarios that follow one another on one target, from its start to its end.
type Suite[S any] struct {
	// Name begins the names of the scenarios, if it is not empty.
	Name string
	// Apart is set if the suite runs only when -only begins with its name.
	Apart bool
	// Targets are those that the suite is about; all if it is nil.
	Targets []string
	Start   func(ctx context.Context, target string) (S, error)
	// Guard, if it is set, runs beside the scenarios until ctx ends, and ends them with its error.
	Guard func(context.Context, S) error
	// MayBreak is set if an error is a result: it stands below the table, and the next target follows.
	MayBreak  bool
	Scenarios []Scenario[S]
}

// Scenario gives some rows of the table.
type Scenario[S any] struct {
	Name string
	// Setup is set if the others need this one, whichever are chosen.
	Setup bool
	// Not are targets that cannot do it.
	Not []string
	// Run is a step, as package must has them.
	Run func(context.Context, S) []Figure
}

// Run measures everything and prints the table.
func (b Benchmark[S]) Run(ctx context.Context) (*Table, error) {
	table := &Table{Targets: b.Targets, Goals: b.Goals, GoalsOf: b.GoalsOf}
	if b.targets != "" {
		table.Targets = strings.Split(b.targets, ",")
	}
	for round := range b.Rounds {
		for _, target := range inTurn(table.Targets, round) {
			log.Printf("round %d of %d: %s", round+1, b.Rounds, target)
			for _, suite := range b.Suites {
				err := b.runSuite(ctx, suite, target, table)
				if err != nil && (!suite.MayBreak || ctx.Err() != nil) {
					return nil, fmt.Errorf("%s: %w", target, err)
				}
				if err != nil {
					table.Notes = append(table.Notes, fmt.Sprintf("%s ended: %v", target, err))
				}
			}
		}
	}
	if len(table.Rows) == 0 {
		return nil, fmt.Errorf("no scenario of %v contains %q", table.Targets, b.only)
	}
	return table, b.publish(table)
}

// inTurn reverses the order of targets in every second round, so that drift does not favor one of them.
func inTurn(targets []string, round int) []string {
	order := slices.Clone(targets)
	if round%2 == 1 {
		slices.Reverse(order)
	}
	return order
}

func (b Benchmark[S]) runSuite(ctx context.Context, suite Suite[S], target string, table *Table) error {
	chosen := suite.choose(b.only, target)
	if len(chosen) == 0 {
		return nil
	}
	system, err := suite.Start(ctx, target)
	if err != nil {
		return err
	}
	defer system.Stop()
	ctx, end := context.WithCancel(ctx)
	defer end()
	group, ctx := errgroup.WithContext(ctx)
	if suite.Guard != nil {
		group.Go(func() error { return suite.Guard(ctx, system) })
	}
	group.Go(func() error {
		defer end()
		for _, scenario := range chosen {
			var figures []Figure
			if err := must.Try(func() { figures = scenario.Run(ctx, system) }); err != nil {
				return fmt.Errorf("%s: %w", scenario.Name, err)
			}
			for _, f := range figures {
				log.Printf("  %-60s %9s %s", scenario.Name+": "+f.Name, number(f.Value), f.Unit)
			}
			table.Add(target, scenario.Name, figures)
		}
		return nil
	})
	return group.Wait()
}

// choose returns the scenarios that -only selects, by their full names, with those that they need.
func (s Suite[S]) choose(only, target string) []Scenario[S] {
	if s.Apart && !strings.HasPrefix(only, s.Name) || s.Targets != nil && !slices.Contains(s.Targets, kindOf(target)) {
		return nil
	}
	var chosen []Scenario[S]
	selected := false
	for _, scenario := range s.Scenarios {
		scenario.Name = strings.TrimPrefix(s.Name+": "+scenario.Name, ": ")
		matches := strings.Contains(strings.ToLower(scenario.Name), strings.ToLower(only))
		if slices.Contains(scenario.Not, target) || !matches && !scenario.Setup {
			continue
		}
		chosen = append(chosen, scenario)
		selected = selected || matches
	}
	if !selected {
		return nil
	}
	return chosen
}

// kindOf is the target that a column counts as: a path names another build of Meridian.
func kindOf(target string) string {
	if filepath.IsAbs(target) {
		return "meridian"
	}
	return target
}

// isEtcd tells whether a target runs etcd, as a cluster or alone.
func isEtcd(target string) bool { return strings.HasPrefix(target, "etcd") }

// publish prints the table, and writes it into the folder that was asked for.
func (b Benchmark[S]) publish(table *Table) error {
	area := strings.TrimPrefix(flag.CommandLine.Name(), "judge ")
	text := fmt.Sprintf("`conformance/judge %s %s`: %d cores shared by everything, median of %d rounds.\n\n", area,
		strings.Join(options.Arguments, " "), runtime.NumCPU(), b.Rounds)
	programs := []string{b.Meridian}
	if slices.ContainsFunc(table.Targets, isEtcd) {
		programs = append(programs, options.Tool("etcd"))
	}
	for _, program := range append(programs, b.Programs...) {
		version, err := process.Run(context.Background(), program, "--version")
		if err != nil {
			return err
		}
		text += fmt.Sprintf("* %s: %s\n", filepath.Base(program), strings.Join(strings.Fields(version), " "))
	}
	text += "\n" + table.Markdown()
	for _, note := range table.Notes {
		text += "\n* " + note
	}
	fmt.Println(text)
	if b.out == "" {
		return nil
	}
	return os.WriteFile(filepath.Join(b.out, "figures-"+area+".md"), []byte(text+"\n"), 0o644)
}
