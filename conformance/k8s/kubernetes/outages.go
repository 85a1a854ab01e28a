package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/process"
)

// outage is a period without the store, with each API server's counters before and after it.
type outage struct {
	name          string
	begin, end    time.Time
	before, after map[string]metrics
}

// covered tells whether a moment falls into one of the outages.
func covered(outages []*outage, t time.Time) bool {
	for _, o := range outages {
		if t.After(o.begin) && (o.end.IsZero() || t.Before(o.end)) {
			return true
		}
	}
	return false
}

// journalOutage names the outage in which no member reaches the journal. If it lasts some seconds, they are like an etcd without a
// quorum, and end the API servers' watches with noLeader. A watch cache hides that for 30 s; a server without one passes it on.
const journalOutage = "failover"

// ofJournal selects the outages in which the store may be without a leader for long.
func ofJournal(outages []*outage) []*outage {
	return slices.DeleteFunc(slices.Clone(outages), func(o *outage) bool { return o.name != journalOutage })
}

// incident is something that went wrong between two moments.
type incident struct {
	from, to time.Time
	what     string
}

// incidents are collected until it is known which of them an outage explains. Safe for concurrent use.
type incidents struct {
	mu  sync.Mutex
	all []incident
}

func (i *incidents) add(from, to time.Time, what string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.all = append(i.all, incident{from, to, what})
}

// split tells those that an outage touches from the others.
func (i *incidents) split(outages []*outage) (inside, outside findings) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, one := range i.all {
		into := &outside
		if covered(outages, one.from) || covered(outages, one.to) {
			into = &inside
		}
		into.add("%s %s", one.to.Format("15:04:05.000"), one.what)
	}
	return inside, outside
}

// crash sends SIGKILL to the store under writes and restarts it, before the leases of events expire.
func (r *run) crash() {
	r.endure("crash", func(*writers) {
		r.store.Kill()
		process.Pause(r.ctx, restartDelay)
		r.startStore("store is ready again")
	}, func() { r.checkEvents("on leases survive the crash") })
}

// restart stops the store with SIGTERM and starts it again, several times, each time as soon as
// writers are served.
func (r *run) restart() {
	r.endure("restart", func(w *writers) {
		for range r.restarts {
			r.stopStore("store stops on SIGTERM under load")
			r.startStore("store is ready again")
			r.awaitWrites(w, 20)
		}
	}, nil)
}

// freeze stops the store as a debugger does, so that its connections stay open and say nothing.
func (r *run) freeze() {
	r.endure("freeze", func(*writers) {
		must.Do(r.store.Pause())
		process.Pause(r.ctx, r.away)
		must.Do(r.store.Resume())
		r.awaitStore("store is ready again")
	}, nil)
}

// absence ends the store properly and starts it again much later.
func (r *run) absence() {
	r.endure("absence", func(*writers) {
		r.stopStore("store stops on SIGTERM under load")
		process.Pause(r.ctx, r.away)
		r.startStore("store is ready again")
	}, nil)
}

// endure injects a fault under writes, and checks that acknowledged writes survive and watches resume. It calls alive as soon
// as both API servers write again.
func (r *run) endure(name string, inject func(*writers), alive func()) {
	w := r.startWriters(name)
	defer w.stop()
	process.Pause(r.ctx, 2*time.Second)
	o := &outage{name: name, before: r.scrape()}
	for _, s := range r.servers() {
		s.listed = s.lists.Load()
	}
	o.begin = time.Now()
	r.outages = append(r.outages, o)
	before := w.written.Load()
	inject(w)
	floor, back := r.ledger.floor(), time.Now()
	for _, s := range r.servers() {
		r.eventually(time.Minute, s.name+" API server writes again after the "+name,
			func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
				defer cancel()
				return r.ledger.create(ctx, s,
					fmt.Sprintf("load-0/recovered-%s-%d", s.name, time.Now().UnixNano()))
			})
	}
	r.awaitWrites(w, 40)
	if alive != nil {
		alive()
	}
	process.Pause(r.ctx, time.Second)
	failures := w.stop()
	// By then requests that began in the outage have come to their end.
	r.awaitBeats(back)
	r.awaitKinds()
	o.after = r.scrape()
	o.end = time.Now()
	r.check(before > 0 && w.written.Load() > before, "writes go on after the "+name,
		"%d before, %d since; %d failed", before, w.written.Load()-before, len(failures))
	r.judgeOutage(o, floor)
}

// listsOfAnOutage limits the lists that a caching API server sends to the store during recovery. It caches about eighty kinds,
// so a full relist is far above the limit.
const listsOfAnOutage = 8

// comparisons counts the times that an API server has compared the cache of a kind with the store.
const comparisons = "apiserver_storage_consistency_checks_total"

// judgeOutage is asked when the writers are silent.
func (r *run) judgeOutage(o *outage, floor int64) {
	r.checkListed("after the " + o.name)
	list := must.Get(r.plain.CoreV1().ConfigMaps("load-0").List(r.ctx, metav1.ListOptions{Limit: 1}))
	now := revisionOf(&metav1.ObjectMeta{ResourceVersion: list.ResourceVersion})
	r.check(now > floor, "resourceVersion goes on growing", "%d when the store was back, %d now",
		floor, now)
	r.informersAgree()
	for _, s := range r.servers() {
		// Through a server without a watch cache the watch of an idle kind stays where it began, since only a cache asks for
		// progress notices; when it is resumed after a compaction, the answer is 410 and a list, on any store.
		var compacted, leaderless findings
		if s == r.plain {
			compacted, _ = logged(s.process.Log, compactedWatch, nil).split([]*outage{o})
			leaderless, _ = logged(s.process.Log, leaderlessWatch, nil).split(ofJournal([]*outage{o}))
		}
		lists := s.lists.Load() - s.listed
		r.check(lists <= int64(len(compacted)+len(leaderless)), s.name+" informers resume without listing again",
			"%d lists, %d explained by compaction, %d by the lack of a leader", lists, len(compacted), len(leaderless))
	}
	before, after := o.before[r.cached.name], o.after[r.cached.name]
	r.sound(grown("apiserver_watch_cache_initializations_total", before, after),
		"API server's watch caches resume without listing again", "")
	lists := after.storeLists() - before.storeLists()
	// With or without an outage, the server lists each kind every few minutes to compare it with its cache.
	regular := after.sum(comparisons) - before.sum(comparisons)
	r.check(lists-regular <= listsOfAnOutage, "store is not stormed with lists",
		"%.0f by the cached API server, %.0f of them for its regular comparisons", lists, regular)
}

// informersAgree checks that the informers of both servers converge on the acknowledged writes.
func (r *run) informersAgree() {
	for _, s := range r.servers() {
		r.eventually(20*time.Second, s.name+" informers hold what was acknowledged",
			func(context.Context) error {
				listed := map[string]int64{}
				for _, item := range s.informers.configMaps.GetStore().List() {
					if object := item.(*corev1.ConfigMap); object.Labels[ledgerLabel] != "" {
						listed[keyOf(object)] = revisionOf(object)
					}
				}
				return r.ledger.compare(listed).err()
			})
	}
}

// awaitKinds waits until every kind is served from the store by both servers: each has a connection
// of its own to the store, which comes back when its backoff is over. Until then the outage lasts.
func (r *run) awaitKinds() {
	for _, s := range r.servers() {
		left := must.Get(s.absentObjects())
		r.check(len(left) > 40, s.name+" API server has many kinds", "%d", len(left))
		r.eventually(time.Minute, s.name+" API server serves every kind again",
			func(ctx context.Context) (last error) {
				for len(left) > 0 {
					if last = s.tellsAbsent(ctx, left[0]); last != nil {
						return fmt.Errorf("%d left: %w", len(left), last)
					}
					left = left[1:]
				}
				return nil
			})
	}
}
