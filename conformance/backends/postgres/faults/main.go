// Package faults runs three members on PostgreSQL under pg_auto_failover, or on an emulated Azure Cosmos DB account. Under load
// it injects faults into members, database and connections, checks every response against one history, and prints how long
// writes, reads and watches paused. A cluster of three etcds must pass too.
package faults

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"conformance/backends/cosmos"
	"conformance/backends/objectstore"
	"conformance/harness/cluster"
	"conformance/harness/options"
)

type settings struct {
	binary string
	seed   uint64
	// calm is how long nothing happens before and after each fault.
	calm time.Duration
	// only are parts of the names of faults, separated by |.
	only string
	// draw is how many faults the seed draws, several at once; each happens by itself if zero.
	draw int
	// cosmos is the consistency of an account of Azure Cosmos DB to run on; it is PostgreSQL if empty.
	cosmos string
	// key has the members use that account's key instead of a managed identity.
	key bool
	// store is an object store to run on instead.
	store *objectstore.Store
	// beside starts PostgreSQL beside a real etcd too.
	beside bool
	// args are every member's; roll is the binary that members become, held and before are arguments of it and of the first.
	args, roll, held, before string
}

// Failover is the subset for CI: it kills the leader and the primary.
const Failover = "killed -9"

// Main is the area postgres-faults: every fault by itself, or many drawn by the seed.
func Main(ctx context.Context) error {
	s := settings{calm: 3 * time.Second}
	flag.StringVar(&s.args, "args", "", "more arguments for the server, separated by spaces")
	flag.StringVar(&s.roll, "roll", "", "no faults: every member becomes this binary, the first again, and this one for good")
	flag.StringVar(&s.held, "roll-held", "--hold-level=1", "what keeps it at the level of the first; empty if both know the same level")
	flag.StringVar(&s.before, "roll-before", "", "more arguments for the first; --hold-level=1 if both are the same binary")
	flag.StringVar(&s.cosmos, "cosmos", "",
		"on an emulated account of Azure Cosmos DB with this consistency, Strong or BoundedStaleness, instead")
	flag.BoolVar(&s.key, "key", false, "with -cosmos: the members use the account's key instead of a managed identity")
	flag.StringVar(&s.only, "only", "", "only the faults whose name contains this, or one of these, separated by |")
	flag.IntVar(&s.draw, "draw", 0, "so many faults drawn by the seed, several at once, instead of each by itself")
	flag.BoolVar(&s.beside, "beside", false, "start PostgreSQL beside a real etcd too: what its failover takes by itself")
	common := options.Parse(map[string]string{"only": Failover})
	s.binary, s.seed = common.Meridian, common.Seed
	if common.Quick {
		s.calm = time.Second
	}
	if s.equipped() {
		if err := cluster.OwnNamespaces(); err != nil {
			fmt.Printf("%v: what needs them is left out\n", err)
		}
	}
	return conduct(ctx, s)
}

// Judge injects the named faults, one after the other, into three members of a cluster on PostgreSQL, or on an account of Azure
// Cosmos DB with a consistency.
func Judge(ctx context.Context, common options.Common, cosmos, only string, calm time.Duration) error {
	return conduct(ctx, settings{binary: common.Meridian, seed: common.Seed, cosmos: cosmos, only: only, calm: calm})
}

// JudgeKeys changes the key of an account of Azure Cosmos DB under three members that use it.
func JudgeKeys(ctx context.Context, common options.Common) error {
	return conduct(ctx, settings{binary: common.Meridian, seed: common.Seed, cosmos: cosmos.Strong, key: true, only: keyChanged,
		calm: time.Second})
}

// Draw injects so many faults drawn by the seed, several at once.
func Draw(ctx context.Context, common options.Common, cosmos string, count int) error {
	return conduct(ctx, settings{binary: common.Meridian, seed: common.Seed, cosmos: cosmos, draw: count,
		calm: 3 * time.Second})
}

// wants tells whether a fault's name has one of the words.
func (s settings) wants(f fault) bool {
	return slices.ContainsFunc(strings.Split(s.only, "|"), func(word string) bool { return strings.Contains(f.name, word) })
}

// equipped reports whether the selected faults need proxies, disks and clocks.
func (s settings) equipped() bool {
	if s.roll != "" || s.cosmos != "" || s.store != nil {
		return false
	}
	return s.draw > 0 || slices.ContainsFunc(faults, func(f fault) bool { return f.needs >= proxied && s.wants(f) })
}
