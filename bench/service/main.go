// Package service measures a service of hosts beside real etcds, in the same run and with the same official client: what a move
// and a failure interrupt, what accounts cost, and what one account does to the others.
//
// Hosts speak mutual TLS with their clients and with one another, and the etcds speak plaintext, which is in their favour. All keep
// their files on disk.
package service

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
)

// bench is the settings of a run, and what the present part has started.
type bench struct {
	ctx    context.Context
	binary string
	// lasts is the length of one measurement.
	lasts time.Duration
	// The sizes of the parts.
	moves, killed, changes, open, busy, creations, planes int
	hosts, accounts                                       int
	backends                                              []string
	// roundTrip is that between the regions.
	roundTrip time.Duration

	cleanups []func()
	rows     []row
}

// part is a set of figures that can be measured by itself.
type part struct {
	name    string
	measure func(*bench)
}

var parts = []part{
	{"move", (*bench).move},
	{"backends", (*bench).changeBackends},
	{"record", (*bench).record},
	{"kill", (*bench).kill},
	{"regions", (*bench).regions},
	{"idle", (*bench).idle},
	{"commits", (*bench).commits},
	{"create", (*bench).create},
	{"kubernetes", (*bench).kubernetes},
	{"fair", (*bench).fair},
	{"cost", (*bench).cost},
	{"scale", (*bench).scale},
}

// Main is the area accounts-bench. A missed goal is printed, and is no failure.
func Main(ctx context.Context) error {
	if order := os.Getenv(floodVariable); order != "" {
		return flood(ctx, order)
	}

	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	b := &bench{ctx: ctx}
	chosen := flag.String("parts", strings.Join(names, ","), "the parts to measure")
	backends := flag.String("backends", "file,postgres,cosmos,bucket", "cost: the backends")
	flag.DurationVar(&b.lasts, "lasts", 10*time.Second, "the length of one measurement")
	flag.IntVar(&b.moves, "moves", 10, "move, backends: how often the account moves")
	flag.IntVar(&b.killed, "killed", 300, "kill: the accounts of the host that dies")
	flag.IntVar(&b.changes, "changes", 5, "regions: how often the far region is added and removed")
	flag.DurationVar(&b.roundTrip, "round-trip", 70*time.Millisecond, "regions: the distance of the far region")
	flag.IntVar(&b.open, "open", 1000, "idle: the open accounts")
	flag.IntVar(&b.busy, "busy", 100, "commits, cost: the accounts")
	flag.IntVar(&b.creations, "creations", 11, "create, scale: how many accounts and etcds")
	flag.IntVar(&b.planes, "planes", 6, "kubernetes: the API servers")
	flag.IntVar(&b.hosts, "hosts", 16, "scale: the hosts")
	flag.IntVar(&b.accounts, "accounts", 10000, "scale: the accounts")
	b.binary = options.Parse(map[string]string{"parts": "move,backends,kill,regions,idle,commits,create,fair,cost,scale",
		"hosts": "4", "accounts": "100",
		"backends": "file,postgres,cosmos", "changes": "1",
		"lasts": "2s", "moves": "2", "killed": "20", "open": "30", "busy": "10", "creations": "3", "planes": "1"}).Meridian
	b.backends = strings.Split(*backends, ",")

	var failures []error
	for name := range strings.SplitSeq(*chosen, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return fmt.Errorf("there is no part %q, only %s", name, strings.Join(names, ", "))
		}
		failures = append(failures, b.run(parts[i]))
	}
	fmt.Print("\n", table(b.rows))
	return errors.Join(failures...)
}

func (b *bench) run(p part) error {
	fmt.Println(p.name)
	began := time.Now()
	if err := must.Try(func() { b.scope(func() { p.measure(b) }) }); err != nil {
		fmt.Printf("  %v\n", err)
		return fmt.Errorf("%s: %w", p.name, err)
	}
	fmt.Printf("  took %.0f s\n", time.Since(began).Seconds())
	return nil
}

// scope ends what a step has started when it returns, the last first, so that the next one has the machine to itself.
func (b *bench) scope(step func()) {
	outer := b.cleanups
	b.cleanups = nil
	defer func() {
		for _, cleanup := range slices.Backward(b.cleanups) {
			cleanup()
		}
		b.cleanups = outer
	}()
	step()
}

func (b *bench) atEnd(cleanup func()) { b.cleanups = append(b.cleanups, cleanup) }

func (b *bench) report(r row) {
	fmt.Print("  ", r.line())
	b.rows = append(b.rows, r)
}
