package switchovers

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	// fewestAccounts give each kind of account two.
	fewestAccounts = 8
	// writeInterval is the pause of a busy client after each put.
	writeInterval = 200 * time.Millisecond
	// mostTouched is how many unloaded accounts are written after one step. Each thus sleeps through a different number of steps.
	mostTouched = 6

	// lossWarning is in every line by which a host says that it doubts the database.
	lossWarning = "may have been lost"
	jumpFinding = "a revision has jumped"
)

// maintenance is a service whose database goes through switchovers and restarts.
type maintenance struct {
	*run
	service *hosts.Service
	// Busy and resting accounts have a client with a watch throughout, and the busy ones are written all the time. The others are
	// unloaded at every step: the touched ones are written between steps, and the untouched ones only at the beginning and the end.
	busy, resting, touched, untouched []*account
	watchers                          map[*account]*watcher

	steps    []step
	switched int
	found    findings
}

// step is something that was done to the database or the hosts.
type step struct {
	name  string
	began time.Time
}

// watcher is a client that stays connected, with a watch from the account's first write on.
type watcher struct {
	client *clientv3.Client
	// seen is the revision of the last event.
	seen     atomic.Int64
	hasEnded atomic.Bool
}

func (r *run) checkMaintenance() error {
	m := &maintenance{run: r, watchers: map[*account]*watcher{}}
	err := must.Try(m.check)
	return errors.Join(err, m.found.err())
}

func (m *maintenance) check() {
	m.patroni.setMode(m.ctx, synchronous)
	m.service = m.startService()
	defer m.service.Remove()
	defer m.checkLogs()

	m.begin("the creation of the accounts")
	m.createAccounts()
	defer m.startWatchers()()
	stopWriters := m.startWriters()
	defer stopWriters()
	process.Pause(m.ctx, m.calm)

	m.maintain()
	m.restartOneHost()
	m.patroni.setMode(m.ctx, asynchronous)
	m.maintain()
	stopWriters()
	longest := m.longestPause()

	// No process that has seen a switchover is left to vouch for the untouched accounts.
	m.begin("the restart of all hosts")
	for _, h := range m.service.Hosts {
		m.stopHost(h)
	}
	must.Do(m.service.StartAll(m.ctx))

	all := slices.Concat(m.busy, m.resting, m.touched, m.untouched)
	err := must.Each(all, atOnce, m.audit)
	fmt.Printf("%d switchovers under %d accounts: %d jumps; the longest pause of a busy client was %.1f s, at %s\n",
		m.switched, len(all), m.found.count(jumpFinding), longest.length.Seconds(), m.stepAt(longest.ended))
	must.Do(err)
}

func (m *maintenance) createAccounts() {
	var all []*account
	create := func(kind string, count int) (accounts []*account) {
		for i := range count {
			accounts = append(accounts, createAccount(m.ctx, m.service, fmt.Sprintf("%s-%d", kind, i+1)))
		}
		all = append(all, accounts...)
		return accounts
	}

	loaded := max(2, m.accounts/10)
	unloaded := m.accounts - 2*loaded
	m.busy, m.resting = create("busy", loaded), create("resting", loaded)
	m.touched, m.untouched = create("touched", unloaded/2), create("untouched", unloaded-unloaded/2)

	// With two writes, a compaction at the present revision takes the first one away.
	for range 2 {
		must.Do(must.Each(all, atOnce, m.touch))
	}
}

// touch writes through a connection that it closes again.
func (m *maintenance) touch(a *account) {
	client := a.connect(m.service.Endpoints()...)
	defer client.Close()
	a.write(m.ctx, client)
}

func (m *maintenance) startWatchers() (stop func()) {
	ctx, cancel := context.WithCancel(m.ctx)
	var running sync.WaitGroup
	for _, a := range slices.Concat(m.busy, m.resting) {
		w := &watcher{client: a.connect(m.service.Endpoints()...)}
		m.watchers[a] = w
		running.Go(func() {
			defer w.client.Close()
			from := a.acknowledged()[0].revision
			w.seen.Store(from - 1)
			err := hosts.Follow(ctx, w.client, prefix, from, func(event *clientv3.Event) {
				if last := w.seen.Swap(event.Kv.ModRevision); event.Kv.ModRevision != last+1 {
					m.found.add("a watch has skipped or repeated revisions", "%s: %d after %d", a.name, event.Kv.ModRevision, last)
				}
			})
			if err != nil {
				m.found.add("a watch was cancelled", "%s at %s: %s", a.name, time.Now().Format(time.TimeOnly), hosts.Gist(err))
				w.hasEnded.Store(true)
			}
			// A busy account's writer shares the client.
			<-ctx.Done()
		})
	}
	return func() { cancel(); running.Wait() }
}

func (m *maintenance) startWriters() (stop func()) {
	ctx, cancel := context.WithCancel(m.ctx)
	var running sync.WaitGroup
	for _, a := range m.busy {
		running.Go(func() {
			for ; ctx.Err() == nil; process.Pause(ctx, writeInterval) {
				// A put may fail while there is no primary. After each step, one must succeed.
				_, _ = a.tryWrite(ctx, m.watchers[a].client)
			}
		})
	}
	return func() { cancel(); running.Wait() }
}

// maintain makes the switchovers of the present mode, with a restart of the primary in their middle.
func (m *maintenance) maintain() {
	mode := m.patroni.mode
	for i := range m.switchovers {
		if i == m.switchovers/2 {
			m.take(fmt.Sprintf("the %s restart", mode), func() { m.patroni.restartPrimary(m.ctx) })
		}
		m.take(fmt.Sprintf("%s switchover %d", mode, i+1), func() { m.patroni.switchOver(m.ctx) })
		m.switched++
	}
}

func (m *maintenance) restartOneHost() {
	h := m.service.Hosts[m.random.IntN(hostCount)]
	m.take("the restart of "+h.Name, func() {
		m.stopHost(h)
		must.Do(h.Start(m.ctx))
	})
	process.Pause(m.ctx, m.calm)
}

func (m *maintenance) stopHost(h *hosts.Host) {
	if err := h.Stop(); err != nil {
		m.found.add("a host has not stopped in order", "%v", err)
	}
}

// take does a step while every account is in the state of its kind. It returns when all busy clients and some others have written.
func (m *maintenance) take(name string, action func()) {
	awaitAccounts(m.ctx, m.service, slices.Concat(m.busy, m.resting), slices.Concat(m.touched, m.untouched))
	m.begin(name)
	action()
	m.awaitWriters()

	m.random.Shuffle(len(m.touched), func(i, j int) { m.touched[i], m.touched[j] = m.touched[j], m.touched[i] })
	must.Do(must.Each(m.touched[:min(mostTouched, len(m.touched)/2)], atOnce, m.touch))
}

func (m *maintenance) begin(name string) {
	log.Print("  ", name)
	m.steps = append(m.steps, step{name: name, began: time.Now()})
}

// stepAt names the last step that had begun at a moment.
func (m *maintenance) stepAt(moment time.Time) (name string) {
	for _, s := range m.steps {
		if !s.began.After(moment) {
			name = s.name
		}
	}
	return name
}

// awaitWriters waits for another write of each busy client. Meanwhile it starts the hosts that end, as their supervisor would.
func (m *maintenance) awaitWriters() {
	since := time.Now()
	must.Do(process.Await(m.ctx, waitLimit, "the busy clients to write again", func(context.Context) (bool, string) {
		for _, h := range m.service.Hosts {
			if failure := h.Process.Failure(); failure != "" {
				m.found.add("a host has ended", "at %s: %s", m.stepAt(since), failure)
				must.Do(h.Start(m.ctx))
			}
		}

		for _, a := range m.busy {
			if writes := a.acknowledged(); writes[len(writes)-1].at.Before(since) {
				return false, a.name + " has not"
			}
		}
		return true, ""
	}))
}

// longestPause is that of all busy clients since the first step after their start.
func (m *maintenance) longestPause() (longest pause) {
	for _, a := range m.busy {
		writes := a.acknowledged()
		first := slices.IndexFunc(writes, func(w write) bool { return w.at.After(m.steps[1].began) })
		if p := longestPause(writes[first-1:]); p.length > longest.length {
			longest = p
		}
	}
	return longest
}

// audit compares an account's store and watch with what was acknowledged.
func (m *maintenance) audit(a *account) {
	client := a.connect(m.service.Endpoints()...)
	defer client.Close()

	// A store may keep a doubt to itself until it has to give out a revision.
	last := a.write(m.ctx, client)
	writes := a.acknowledged()
	var store *clientv3.GetResponse
	must.Do(retry(m.ctx, "the keys of "+a.name, func(ctx context.Context) (err error) {
		store, err = client.Get(ctx, prefix, clientv3.WithPrefix())
		return err
	}))

	for _, w := range missingOf(writes, store.Kvs) {
		m.found.add("an acknowledged write is missing", "%s: revision %d, of %s", a.name, w.revision, m.stepAt(w.at))
	}
	for _, j := range jumpsOf(store.Kvs, store.Header.Revision) {
		seen := time.Now()
		if i := slices.IndexFunc(writes, func(w write) bool { return w.revision >= j.to }); i >= 0 {
			seen = writes[i].at
		}
		m.found.add(jumpFinding, "%s: from %d to %d, seen after %s", a.name, j.from, j.to, m.stepAt(seen))
	}

	m.auditFirstRevision(a, client, writes[0])
	if w := m.watchers[a]; w != nil {
		m.awaitEvent(a, w, last.revision)
	}
}

func (m *maintenance) auditFirstRevision(a *account, client *clientv3.Client, first write) {
	must.Do(retry(m.ctx, "the first revision of "+a.name, func(ctx context.Context) error {
		isSame, err := readAt(ctx, client, first)
		switch {
		case errors.Is(err, rpctypes.ErrCompacted):
			m.found.add("the first revision is compacted", "%s", a.name)
		case err != nil:
			return err
		case !isSame:
			m.found.add("the first revision has changed", "%s", a.name)
		}
		return nil
	}))
}

// awaitEvent waits until a watch has got to a revision, or has ended.
func (m *maintenance) awaitEvent(a *account, w *watcher, revision int64) {
	must.Do(process.Await(m.ctx, waitLimit, "the last event of "+a.name, func(context.Context) (bool, string) {
		return w.seen.Load() >= revision || w.hasEnded.Load(), fmt.Sprintf("revision %d of %d", w.seen.Load(), revision)
	}))
}

func (m *maintenance) checkLogs() {
	for _, h := range m.service.Hosts {
		text, err := os.ReadFile(h.Process.Log)
		if err != nil {
			m.found.add("a log cannot be read", "%v", err)
		}
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, lossWarning) {
				m.found.add("a log says that writes "+lossWarning, "%s: %s", h.Name, strings.TrimSpace(line))
			}
		}
	}
}
