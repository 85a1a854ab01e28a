// Package switchovers judges a service on a PostgreSQL that a real Patroni runs.
//
// Maintenance that loses nothing must not be noticed: after switchovers and restarts, with and without a synchronous standby, every
// account has all its writes at consecutive revisions and its whole history, whether it was busy, resting or unloaded
// (maintenance.go). A failover that does lose writes must be noticed: no revision is given twice (loss.go).
//
// InPartition turns the roles around: there, Patroni elects its primary in Meridian.
package switchovers

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
)

const (
	hostCount = 3
	// waitLimit is that of anything that must happen.
	waitLimit = 30 * time.Second
)

// run is one pass over a cluster of Patroni. Each part has a service and a database of its own there, because a loss may leave a
// service in need of repair.
type run struct {
	ctx      context.Context
	meridian string
	random   *rand.Rand
	patroni  *patroni

	accounts, switchovers int
	calm, observe         time.Duration
}

// part is a check that removes its service, also if it fails.
type part struct {
	name  string
	check func() error
}

func (p part) String() string { return p.name }

// Main is the area switchovers.
func Main(ctx context.Context) (err error) {
	r := &run{ctx: ctx}
	flag.IntVar(&r.accounts, "accounts", 100, "how many accounts go through the maintenance")
	flag.IntVar(&r.switchovers, "switchovers", 10, "how many there are in each mode")
	flag.DurationVar(&r.calm, "calm", 5*time.Second, "how long nothing is done to the database after a host has started")
	flag.DurationVar(&r.observe, "observe", 20*time.Second, "how long writes are tried at each stage after a loss")
	only := flag.String("parts", "", "run only these, with commas between them: "+options.Names(r.parts()))
	common := options.Parse(map[string]string{"accounts": "12", "switchovers": "1", "observe": "10s",
		"parts": "maintenance,primary-stopped-host-killed"})
	defer must.Return(&err)
	if r.accounts < fewestAccounts || r.switchovers < 1 {
		return fmt.Errorf("-accounts must be at least %d, and -switchovers at least 1", fewestAccounts)
	}
	r.meridian, r.random = common.Meridian, rand.New(rand.NewPCG(common.Seed, 0))
	parts := must.Get(options.Choose(r.parts(), *only))

	etcd := must.Get(cluster.StartServer(cluster.ServerOptions{Binary: options.Tool("etcd")}))
	defer etcd.Remove()
	// A short ttl would make a slow machine fail over by itself.
	r.patroni = &patroni{store: []string{etcd.Endpoint}, ttl: 2 * time.Minute}

	err = must.Try(func() { r.patroni.start(ctx) })
	if err == nil {
		err = r.checkAll(parts)
	}
	return errors.Join(err, r.patroni.remove())
}

func (r *run) parts() []part {
	parts := []part{{"maintenance", r.checkMaintenance}}
	for _, how := range []ending{stopped, killed} {
		for _, fate := range []fate{hostKilled, hostRuns} {
			parts = append(parts, part{fmt.Sprintf("primary-%s-host-%s", how, fate), func() error { return r.checkLoss(how, fate) }})
		}
	}
	return parts
}

// checkAll goes on after a part has failed, as long as the cluster can be made whole again.
func (r *run) checkAll(parts []part) (err error) {
	for _, p := range parts {
		if broken := must.Try(func() { r.patroni.mend(r.ctx) }); broken != nil {
			return errors.Join(err, broken)
		}

		log.Print(p.name)
		if found := p.check(); found != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", p.name, found))
		}
	}
	return err
}

// startService starts hosts on a new database.
func (r *run) startService() *hosts.Service {
	journal := r.patroni.newJournal(r.ctx)
	return must.Get(hosts.Start(r.ctx, hosts.Options{Binary: r.meridian, Journal: func(string) string { return journal },
		Args: []string{"--unload-after=2s", "--log-level=info"}}, hostCount))
}
