// Package accounts judges a service: three hosts on a real PostgreSQL, and official clients that write, read and watch in each of
// its accounts, while hosts come, are drained, stop and die.
//
// In a planned move no request may fail. When a host is killed some may, but in both cases no acknowledged write may be lost and no
// watch may miss an event or end. All accounts use the same keys and the same lease id, so whatever crossed between two would show.
package accounts

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	maxConnections = 16
	unloadAfter    = time.Second
	// limit is that of every wait for a condition.
	limit = 20 * time.Second
)

// run is one pass over one service.
type run struct {
	ctx      context.Context
	database *hosts.Database
	service  *hosts.Service
	tenants  []*tenant
	// connections is the most that one host was seen to have to the database.
	connections atomic.Int64
}

// Main is the area accounts.
func Main(ctx context.Context) (err error) {
	count := flag.Int("accounts", 30, "how many accounts")
	rounds := flag.Int("rounds", 3, "how often a host is drained, stopped and killed")
	roll := flag.String("roll", "", "a program to which the hosts are upgraded, one at a time, before those rounds")
	common := options.Parse(map[string]string{"accounts": "6", "rounds": "1"})
	defer must.Return(&err)

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &run{ctx: ctx, database: must.Get(hosts.StartDatabase(ctx, process.TempDir()))}
	defer r.database.Stop()
	r.service = must.Get(hosts.New(hosts.Options{Binary: common.Meridian, Journal: r.database.Journal,
		Args: []string{"--unload-after=" + unloadAfter.String()}}))
	defer r.service.Remove()
	defer r.disconnect()
	go r.countConnections()

	r.step("two hosts start, and the accounts are created", func() { r.begin(*count) })
	r.step("a third host takes its share", r.addHost)
	if *roll != "" {
		for _, host := range r.service.Hosts {
			r.step(host.Name+" is upgraded", func() { r.upgrade(host, *roll) })
			r.step("it is killed, and the others take its accounts", func() { r.kill(host) })
		}
	}
	for range *rounds {
		r.step("a host is drained, and comes back", r.drain)
		r.step("a host stops on SIGTERM, and comes back", r.restart)
		r.step("a host is killed, and comes back", func() { r.kill(r.busiest()) })
	}
	r.step("each account has its own history, and all of it", r.verify)
	r.step("the accounts are unloaded, and loaded again", r.reload)

	most := r.connections.Load()
	fmt.Printf("a host had at most %d connections to the database\n", most)
	if most == 0 || most > maxConnections {
		return fmt.Errorf("a host must have 1 to %d connections to the database, and had %d", maxConnections, most)
	}
	return nil
}

// step ends the run if the step fails, a client has seen something wrong or a host has ended by itself.
func (r *run) step(name string, do func()) {
	fmt.Println(name)
	began := time.Now()
	failures := []error{must.Try(do)}
	for _, t := range r.tenants {
		failures = append(failures, t.verdict())
	}
	for _, h := range r.service.Hosts {
		if failure := h.Process.Failure(); failure != "" {
			failures = append(failures, errors.New(failure))
		}
	}
	if err := errors.Join(failures...); err != nil {
		must.Do(fmt.Errorf("%s: %w", name, err))
	}
	fmt.Printf("  took %.1f s\n", time.Since(began).Seconds())
}

// each does the same for all accounts at once.
func (r *run) each(do func(*tenant)) {
	failures := make([]error, len(r.tenants))
	var done sync.WaitGroup
	for i, t := range r.tenants {
		done.Go(func() {
			if err := must.Try(func() { do(t) }); err != nil {
				failures[i] = fmt.Errorf("%s: %w", t.name, err)
			}
		})
	}
	done.Wait()
	must.Do(errors.Join(failures...))
}

// begin gives the third host a region of its own, in which the first account also runs. So that host is sure to be given an account,
// however the ids fall.
func (r *run) begin(count int) {
	must.Get(r.service.Add("--region=old"))
	must.Get(r.service.Add("--region=old"))
	must.Do(r.service.StartAll(r.ctx))
	must.Get(r.service.Add("--region=new"))

	for i := range count {
		document := hosts.Document{Name: fmt.Sprintf("tenant-%d", i)}
		switch i {
		case 0:
			document.Regions = []string{"new", "old"}
		case 1:
			document.Copies = 2
		}
		config := must.Get(r.service.Admin().Create(r.ctx, document))
		r.tenants = append(r.tenants, &tenant{name: document.Name, config: config, endpoints: r.service.Endpoints()})
	}
	r.each(func(t *tenant) { t.start(r.ctx) })
	r.settle()
}

func (r *run) addHost() {
	added := r.service.Hosts[2]
	must.Do(added.Start(r.ctx))
	r.awaitAccountsOn(added, some)
	r.settle()
}

func (r *run) drain() {
	host := r.busiest()
	must.Do(r.service.Drain(r.ctx, host))
	r.awaitAccountsOn(host, none)
	r.settle()

	must.Do(r.service.Undrain(r.ctx, host))
	r.awaitAccountsOn(host, some)
	r.settle()
}

func (r *run) restart() {
	host := r.busiest()
	must.Do(host.Stop())
	r.settle()
	r.comeBack(host, some)
}

func (r *run) upgrade(host *hosts.Host, binary string) {
	had := r.placedOn(host)
	must.Do(host.Stop())
	r.settle()
	host.Become(binary)
	r.comeBack(host, had)
}

func (r *run) kill(host *hosts.Host) {
	had := r.placedOn(host)
	r.each(func(t *tenant) { t.mayFail.Store(true) })
	host.Process.Kill()
	r.settle()
	r.each(func(t *tenant) { t.mayFail.Store(false) })
	r.comeBack(host, had)
}

// placedOn tells whether a host is meant to run an account. The ids are random, so one of the first two hosts may win none.
func (r *run) placedOn(host *hosts.Host) amount {
	all := must.Get(r.service.Admin().List(r.ctx))
	if slices.ContainsFunc(all, func(status hosts.Status) bool { return slices.Contains(status.Placement, host.Name) }) {
		return some
	}
	return none
}

func (r *run) comeBack(host *hosts.Host, had amount) {
	must.Do(host.Start(r.ctx))
	r.awaitAccountsOn(host, had)
	r.settle()
}

func (r *run) verify() {
	r.each(func(t *tenant) { t.finish(r.ctx) })
	writes, failed := 0, 0
	for _, t := range r.tenants {
		writes += len(t.acknowledged)
		failed += t.failed
	}
	fmt.Printf("  %d writes were acknowledged; %d requests failed around a kill\n", writes, failed)
}

func (r *run) reload() {
	r.disconnect()
	for _, host := range r.service.Hosts {
		r.awaitAccountsOn(host, none)
	}
	r.each(func(t *tenant) {
		t.connect()
		t.checkStore(r.ctx)
	})
}

func (r *run) disconnect() {
	for _, t := range r.tenants {
		t.disconnect()
	}
}

// settle waits until every account runs where it belongs and nowhere else, and then until all its clients have gone on.
func (r *run) settle() {
	r.awaitAccounts("every account to run where it belongs", func(all []hosts.Status) bool {
		return !slices.ContainsFunc(all, func(status hosts.Status) bool { return !status.IsSettled() })
	})
	r.each(func(t *tenant) { t.awaitProgress(r.ctx) })
}

// amount is how many accounts a host must have.
type amount string

const (
	none amount = "no account"
	some amount = "an account"
)

func (r *run) awaitAccountsOn(host *hosts.Host, want amount) {
	r.awaitAccounts(fmt.Sprintf("%s to run %s", host.Name, want), func(all []hosts.Status) bool {
		return (accountsOn(host, all) > 0) == (want == some)
	})
}

func (r *run) awaitAccounts(what string, done func([]hosts.Status) bool) {
	must.Do(process.Await(r.ctx, limit, what, func(ctx context.Context) (bool, string) {
		all, err := r.service.Admin().List(ctx)
		return err == nil && len(all) == len(r.tenants) && done(all), fmt.Sprint(all, err)
	}))
}

// busiest is the host with the most accounts.
func (r *run) busiest() *hosts.Host {
	all := must.Get(r.service.Admin().List(r.ctx))
	return slices.MaxFunc(r.service.Hosts, func(a, b *hosts.Host) int { return accountsOn(a, all) - accountsOn(b, all) })
}

func accountsOn(host *hosts.Host, all []hosts.Status) (count int) {
	for _, status := range all {
		if slices.Contains(status.Hosts(), host.Name) {
			count++
		}
	}
	return count
}

func (r *run) countConnections() {
	for ; r.ctx.Err() == nil; process.Pause(r.ctx, 50*time.Millisecond) {
		if now, err := r.database.MostConnections(r.ctx); err == nil {
			r.connections.Store(max(r.connections.Load(), int64(now)))
		}
	}
}
