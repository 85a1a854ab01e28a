package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"conformance/backends/cosmos"
	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/load"
	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// run is one cluster and all that happens to it.
type run struct {
	settings
	ctx     context.Context
	version string
	// real tells that the members are a real etcd's.
	real bool
	// database or account holds the journal. Neither is set for a real etcd.
	database *postgres.Database
	account  *cosmos.Service
	members  *cluster.Cluster
	session  *load.Session
	// owned tells that mounts and the network are this program's own, and that it can drop packets there.
	owned bool
	// clock is the library that sets a member's clock off; empty if there is none.
	clock        string
	passwordFile string
	passwords    int
	// done are all faults that were injected.
	done []*injection
	// losses holds the violations found during random faults, by episode.
	losses map[int]error
	// deserted are the members that ended by themselves.
	deserted []*cluster.Member
}

const (
	count        = 3
	mixers       = 4
	recoverLimit = 5 * time.Minute
	// accountDelay is the round-trip time to the service within a region.
	accountDelay = 5 * time.Millisecond
	// A member's disk has room for some checkpoints, a database's for its log and a base backup.
	memberDisk   = 256 << 20
	databaseDisk = 1536 << 20
	// drawnPadding makes the members write checkpoints and trim the journal while faults are drawn.
	drawnPadding  = 2048
	firstPassword = "secret 0"
)

// conduct brings everything up, injects all faults and reports.
func conduct(ctx context.Context, s settings) error {
	r := &run{settings: s, ctx: ctx, losses: map[int]error{}}
	err := must.Try(func() {
		r.bringUp()
		for number, episode := range r.episodes() {
			r.perform(number+1, episode)
		}
		if len(r.done) == 0 {
			must.Do(fmt.Errorf("no fault is called %q", r.only))
		}
		must.Do(r.session.Conclude(ctx))
		fmt.Printf("%v\n%s", r.session.Tally, r.table())
	})
	for _, loss := range r.losses {
		err = errors.Join(err, loss)
	}
	r.close(err != nil)
	return err
}

// bringUp starts the backend and the members, prepared for fault injection.
func (r *run) bringUp() {
	r.version, r.real = versionOf(r.binary)
	o := cluster.Options{Binary: r.binary, Count: count, Args: strings.Fields(r.args), First: strings.Fields(r.before),
		Dir: must.Get(os.MkdirTemp(process.TempDir(), "members-"))}
	database := postgres.Options{}
	if r.equipped() && !r.real {
		o.Proxies = true
		r.clock = must.Get(cluster.BuildClock(o.Dir, r.binary))
		o.Clock, r.passwordFile, database.Password = r.clock, filepath.Join(o.Dir, "password"), firstPassword
		must.Do(pki.Replace(r.passwordFile, []byte(firstPassword)))
		_, missing := exec.LookPath("iptables")
		if r.owned = missing == nil && cluster.OwnNamespaces() == nil; r.owned {
			o.Disk, database.Disk = memberDisk, databaseDisk
			database.Settings = map[string]string{"max_wal_size": "256MB", "wal_keep_size": "256MB"}
		}
	}
	switch {
	case r.cosmos != "":
		// Each member is in a region of its own.
		r.account = must.Get(cosmos.Start(cosmos.Options{Consistency: r.cosmos, Delay: accountDelay, Seed: r.seed}, o.Dir))
		must.Do(r.account.Deploy())
		journal := r.account.Journal
		if r.key {
			journal = r.account.JournalWithKey
		}
		for _, region := range cosmos.Regions {
			o.Journals = append(o.Journals, journal(region))
		}
	case r.store != nil:
		o.Journal = r.store.URL("faults")
	case !r.real || r.beside:
		r.database = must.Get(postgres.Start(r.ctx, database))
		if o.Proxies {
			o.Journal = r.database.JournalURL(r.passwordFile)
		} else if !r.real {
			o.Journal = r.database.URL()
		}
	}
	r.members = must.Get(cluster.Start(o))
	padding := 0
	if r.draw > 0 {
		padding = drawnPadding
	}
	r.session = must.Get(load.NewSession(r.ctx, r.members, r.seed, mixers, padding))
	if r.store != nil {
		r.session.Slack = 100 * time.Millisecond
	}
	fmt.Printf("seed %d: %d x %s %s\n", r.seed, count, r.version, r.cosmos)
}

// versionOf returns the binary's version, and whether it is a real etcd.
func versionOf(binary string) (name string, real bool) {
	said := must.Get(process.Run(context.Background(), binary, "--version"))
	if _, after, found := strings.Cut(said, "Meridian Version: "); found {
		name, _, _ = strings.Cut(after, "\n")
		return "Meridian " + name, false
	}
	name, _, _ = strings.Cut(said, "\n")
	return name, true
}

// close stops all processes, and keeps the files of a failed run.
func (r *run) close(failed bool) {
	if r.members != nil && failed {
		fmt.Printf("data and logs are kept in %s\n", r.members.Halt())
	} else if r.members != nil {
		// A failure only leaves files in a tmpfs.
		_ = r.members.Stop()
	}
	if r.database != nil {
		_ = r.database.Stop()
	}
	if r.account != nil {
		r.account.Stop()
	}
}

// episodes are the faults that happen together: those of an upgrade, drawn ones, or each that is wanted by itself.
func (r *run) episodes() (all [][]*injection) {
	possible := slices.Clone(faults)
	switch {
	case r.roll != "":
		possible = rolling(r.settings)
	case r.cosmos != "":
		possible = append(slices.DeleteFunc(possible, func(f fault) bool { return f.needs != anything }), cosmosFaults...)
	case r.store != nil:
		possible = append(slices.DeleteFunc(possible, func(f fault) bool { return f.needs != anything }), bucketFaults...)
	}
	possible = slices.DeleteFunc(possible, func(f fault) bool {
		if !r.wants(f) {
			return true
		}
		reason := f.unfit(r)
		if reason != "" {
			fmt.Printf("%-40s left out: %s\n", f.name, reason)
		}
		return reason != ""
	})
	if r.draw > 0 {
		all = schedule(r.seed, r.draw, possible)
		for i, episode := range all {
			fmt.Printf("episode %d: %v\n", i+1, episode)
		}
		return all
	}
	for _, f := range possible {
		all = append(all, []*injection{{fault: f}})
	}
	return all
}

// perform runs an episode under load and checks it. A violation during random faults does not end the run; a cluster that fails
// to recover does.
func (r *run) perform(number int, episode []*injection) {
	l, err := r.session.Run(r.ctx, func(l *load.Load) error { return must.Try(func() { r.happen(l, episode) }) })
	r.done = append(r.done, episode...)
	if finding := (load.Finding{}); r.draw > 0 && errors.As(err, &finding) {
		r.losses[number] = fmt.Errorf("episode %d: %w", number, err)
		fmt.Printf("%v\n%s\n", r.losses[number], process.Report())
	} else if err != nil {
		must.Do(fmt.Errorf("episode %d (%v): %w", number, episode, err))
	}
	r.measure(l.Record, episode)
	for _, i := range episode {
		i.episode = number
		fmt.Println(i.line())
	}
}

// happen has the faults of each target begin and heal in their order, all targets at once, until every member serves again.
func (r *run) happen(l *load.Load, episode []*injection) {
	r.awaitService(l, "before the fault", r.members.Members)
	process.Pause(r.ctx, r.calm)
	start := l.Now()
	failures := make([]error, targets)
	var group sync.WaitGroup
	for t := range targets {
		own := slices.DeleteFunc(slices.Clone(episode), func(i *injection) bool { return i.target != t })
		slices.SortStableFunc(own, func(a, b *injection) int { return cmp.Compare(a.begin, b.begin) })
		group.Go(func() {
			failures[t] = must.Try(func() {
				for _, i := range own {
					process.Pause(r.ctx, start+i.begin-l.Now())
					i.run, i.load, i.began = r, l, l.Now()
					i.happen()
					i.ended = l.Now()
				}
			})
		})
	}
	group.Wait()
	must.Do(errors.Join(failures...))
	if r.draw > 0 {
		r.reviveEnded()
	}
	r.awaitService(l, "after the fault", r.members.Members)
	process.Pause(r.ctx, r.calm)
	if r.draw == 0 {
		episode[0].ended = l.Now()
	}
}

func (r *run) awaitService(l *load.Load, when string, all []*cluster.Member) {
	if err := l.AwaitService(r.ctx, all); err != nil {
		must.Do(fmt.Errorf("%s: %w", when, err))
	}
}

// reviveEnded restarts members that have exited, as a supervisor would, and reports their reasons.
func (r *run) reviveEnded() {
	for _, m := range r.members.Members {
		if !m.Alive() {
			fmt.Printf("  %s ended by itself: %s\n", m.Name, logMessage(m.ExitReason()))
			r.deserted = append(r.deserted, m)
			r.revive(m)
		}
	}
}

// revive starts a member until it serves, and counts how often it ended by itself before.
func (r *run) revive(m *cluster.Member) (again int) {
	for began := time.Now(); ; again++ {
		err := m.Launch()
		if err == nil {
			err = m.AwaitReady()
		}
		if err == nil {
			return again
		}
		if m.Kill(); r.ctx.Err() != nil || time.Since(began) > recoverLimit {
			must.Do(fmt.Errorf("%s does not serve: %w; it says %s", m.Name, err, m.ExitReason()))
		}
		process.Pause(r.ctx, time.Second)
	}
}
