// Package sick judges that a host which cannot serve gives up its accounts.
//
// Three hosts and a plain cluster of three members share a PostgreSQL. Each of the Faults strikes a host and the cluster's leader at
// once, and lasts until the clients of both are served again, which means that their puts succeed and reach their open watches. The
// service may take twice as long as the cluster, or what the fault allows. If the database is gone for all hosts, no account may move.
// And a client that syncs its endpoints must survive the loss of any host.
//
// The parts failover-FAULT measure what a client without retries notices at a healthy host when the leader's host is struck: failed
// calls, ended watches, and its longest pause as a ratio to that of three etcds whose leader freezes.
package sick

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	// startLimit is that of a client's first request while nothing is wrong.
	startLimit = time.Minute
	// unusedAccounts are enough for one of them to be placed on the victim in nine of ten trials.
	unusedAccounts = 6
)

// run is one pass over a service and a plain cluster.
type run struct {
	ctx     context.Context
	random  *rand.Rand
	service *Service
	plain   *plain
	// names are those of the accounts that have clients in every part.
	names   []string
	configs map[string]*tls.Config

	limit, plainLimit, calm time.Duration
	assertsRatio            bool

	goal failoverGoal
	// etcdPause is zero until the first part that needs it has measured it.
	etcdPause time.Duration
}

// part is a check that leaves all machines running and whole, also if it fails.
type part struct {
	name  string
	check func()
}

func (p part) String() string { return p.name }

// Main is the area sick-hosts: as root, with mounts of its own.
func Main(ctx context.Context) (err error) {
	r := &run{ctx: ctx, configs: map[string]*tls.Config{}}
	accounts := flag.Int("accounts", 6, "how many accounts have clients")
	only := flag.String("parts", "", "run only these, with commas between them: "+options.Names(r.parts()))
	flag.DurationVar(&r.limit, "limit", time.Minute, "within which the clients of the service must be served again")
	flag.DurationVar(&r.plainLimit, "plain-limit", time.Minute, "after which the plain cluster counts as not recovering")
	flag.DurationVar(&r.calm, "calm", 10*time.Second, "for how long nothing may fail before clients count as served again")
	flag.IntVar(&r.goal.mostFailures, "most-failures", 0, "how many calls may fail and watches end in a failover part; any if negative")
	flag.Float64Var(&r.goal.mostRatio, "most-pause", 0.5, "how many times etcd's pause a failover part may take; any if negative")
	common := options.Parse(map[string]string{"accounts": "3", "limit": "45s", "plain-limit": "15s", "calm": "4s", "most-pause": "-1"})
	defer must.Return(&err)
	if *accounts < 1 {
		return errors.New("-accounts must be at least 1")
	}
	r.random, r.assertsRatio = rand.New(rand.NewPCG(common.Seed, 0)), !common.Quick
	parts := must.Get(options.Choose(r.parts(), *only))
	r.random.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	must.Do(cluster.OwnNamespaces())

	database := must.Get(hosts.StartDatabase(ctx, process.TempDir()))
	defer database.Stop()
	// With a database, it is the checkpoints that need the disk.
	both := ServiceOptions{Binary: common.Meridian, Database: database, Disk: options.GiB,
		Args: []string{"--checkpoint-bytes=262144", "--log-level=info"}}
	r.service = must.Get(StartService(ctx, both))
	defer func() { err = errors.Join(r.service.KeepIfFailed(err), r.service.Remove()) }()
	// A step that fails must have set err by then.
	defer must.Return(&err)
	r.plain = must.Get(startPlain(ctx, both))
	defer func() { err = errors.Join(err, r.plain.remove()) }()
	r.names = r.createAccounts("tenant", *accounts)

	// An open watch keeps each account loaded between the parts.
	for _, name := range r.names {
		client := must.Get(hosts.ConnectWithPings(r.service.Endpoints(), r.configs[name]))
		defer client.Close()
		must.Get(write(ctx, client, "first", startLimit))
		client.Watch(ctx, "nothing")
	}

	fmt.Printf("seed %d; the ratio of the two times is asserted: %t\n", common.Seed, r.assertsRatio)
	var failures []error
	for _, p := range parts {
		fmt.Printf("%s %s\n", time.Now().UTC().Format(time.TimeOnly), p.name)
		if err := must.Try(p.check); err != nil {
			fmt.Printf("  FAILED: %v\n", err)
			failures = append(failures, fmt.Errorf("%s: %w", p.name, err))
		}
		must.Do(ctx.Err())
		r.revive()
	}
	return errors.Join(failures...)
}

func (r *run) parts() (parts []part) {
	for _, fault := range Faults {
		parts = append(parts, part{fault.Name, func() { r.trial(fault) }})
		// A partition strikes the entrance as much as the leader's host.
		if fault.Name != "partition" {
			parts = append(parts, part{"failover-" + fault.Name, func() { r.failover(fault) }})
		}
	}
	return append(parts,
		part{"outage-refusing", func() { r.outage(cluster.Refused) }},
		part{"outage-silent", func() { r.outage(cluster.Swallowed) }},
		part{"synced-endpoints", r.loseEachHost})
}

func (r *run) createAccounts(prefix string, count int) (names []string) {
	for i := range count {
		name := fmt.Sprintf("%s-%d", prefix, i+1)
		r.configs[name] = must.Get(r.service.Admin().Create(r.ctx, hosts.Document{Name: name}))
		names = append(names, name)
	}
	return names
}

// revive lets a sick machine end by itself, which is one way to give up.
func (r *run) revive() {
	for _, m := range slices.Concat(r.service.Machines, r.plain.machines) {
		if failure := must.Get(m.Revive()); failure != "" {
			fmt.Printf("  %s: %s; it is started again\n", m.Name, failure)
		}
	}
}
