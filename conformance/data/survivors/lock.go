package survivors

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	lockPrefix = "/lock"
	// sessionSeconds is long, so that a holder which is not waited for would go on for long.
	sessionSeconds = 30
	contenders     = 2
	retryPause     = 100 * time.Millisecond
)

// lock is one concurrency.Mutex and its contenders. Each has its own connection, keeps its session until that ends, and holds the lock
// until then, unless the judge asks for it.
type lock struct {
	*stage
	store *clientv3.Client
	// release makes the holder unlock and queue again.
	release chan struct{}

	// turns is held for reading while a contender waits for the lock or holds it. It guards round, whose end ends all turns.
	turns    sync.RWMutex
	round    context.Context
	endRound context.CancelFunc

	// mu guards what the contenders believe.
	mu    sync.Mutex
	holds map[*hold]bool
	// overlaps has an error for each time that a contender got the lock while another believed that it held it.
	overlaps []error
}

// hold is a contender's belief that it has the lock. It lasts until the contender unlocks or its session ends.
type hold struct {
	key     string
	session *concurrency.Session
}

func (h *hold) ended() bool {
	select {
	case <-h.session.Done():
		return true
	default:
		return false
	}
}

func startContenders(s *stage, address string, store *clientv3.Client) *lock {
	l := &lock{stage: s, store: store, release: make(chan struct{}), holds: map[*hold]bool{}}
	l.round, l.endRound = context.WithCancel(s.ctx)
	for range contenders {
		go l.contend(s.connect(address))
	}
	return l
}

// contend runs until the client is closed.
func (l *lock) contend(client *clientv3.Client) {
	for ; client.Ctx().Err() == nil; process.Pause(client.Ctx(), retryPause) {
		session, err := concurrency.NewSession(client, concurrency.WithTTL(sessionSeconds))
		if err != nil {
			continue
		}
		for session.Ctx().Err() == nil {
			l.takeTurn(session)
			process.Pause(session.Ctx(), retryPause)
		}
		// The lease is usually gone already, and otherwise runs out.
		_ = session.Close()
	}
}

// takeTurn waits for the lock, holds it and unlocks. It gives up at an error, such as the compaction of its watch.
func (l *lock) takeTurn(session *concurrency.Session) {
	l.turns.RLock()
	defer l.turns.RUnlock()
	ctx, cancel := context.WithCancel(l.round)
	defer cancel()
	defer context.AfterFunc(session.Ctx(), cancel)()

	mutex := concurrency.NewMutex(session, lockPrefix)
	if err := mutex.Lock(ctx); err != nil {
		// Without this, a waiter would learn of its lease as late as the holder, and hide a rollback that does not wait.
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			session.Orphan()
		}
		return
	}
	held := &hold{key: mutex.Key(), session: session}
	l.begin(held)

	select {
	case <-ctx.Done():
	case <-l.release:
	}

	// The belief ends first, because the other contender may get the lock before Unlock returns.
	l.mu.Lock()
	delete(l.holds, held)
	l.mu.Unlock()
	// If the key stays, this session's next turn has the lock again.
	_ = mutex.Unlock(session.Ctx())
}

func (l *lock) begin(held *hold) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for other := range l.holds {
		if !other.ended() && !held.ended() {
			l.overlaps = append(l.overlaps, fmt.Errorf("%s got the lock while %s held it with a live session", held.key, other.key))
		}
	}
	l.holds[held] = true
}

// beliefs returns the holds whose sessions live, and an error if two have ever overlapped.
func (l *lock) beliefs() (live []*hold, overlaps error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for held := range l.holds {
		if !held.ended() {
			live = append(live, held)
		}
	}
	return live, errors.Join(l.overlaps...)
}

// settled waits until exactly one contender holds the lock and the other waits, and the store has just their keys in that order.
func (l *lock) settled() (holder *hold) {
	var overlaps error
	l.await("exactly one holder", func(ctx context.Context) {
		queue := must.Get(l.store.Get(ctx, lockPrefix+"/", clientv3.WithPrefix(),
			clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))).Kvs
		var live []*hold
		if live, overlaps = l.beliefs(); overlaps != nil {
			return
		}

		must.Do(expect(len(live) == 1, "%d contenders hold the lock", len(live)))
		holder = live[0]
		must.Do(expect(len(queue) == contenders, "the lock has %d keys", len(queue)))
		must.Do(expect(string(queue[0].Key) == holder.key, "%s holds the lock, but the first key is %s", holder.key, queue[0].Key))
	})
	must.Do(overlaps)
	return holder
}

// handOver has the holder unlock, and waits until the other contender has the lock.
func (l *lock) handOver() {
	before := l.settled()
	select {
	case l.release <- struct{}{}:
	case <-before.session.Done():
	}

	l.await("the other contender to get the lock", func(context.Context) {
		live, _ := l.beliefs()
		must.Do(expect(len(live) > 0 && live[0] != before, "it has not"))
	})
	l.settled()
}

// check also shows that the waiting contender still hears of the store's changes.
func (l *lock) check() { l.handOver() }

// expectEnded waits until a holder has learned that its lock is gone. settled finds out whether that was in time.
func (l *lock) expectEnded(holder *hold) {
	l.await("the former holder's session to end", func(context.Context) {
		_, overlaps := l.beliefs()
		must.Do(expect(holder.ended() || overlaps != nil, "it goes on"))
	})
}

// whileFree runs a step while the contenders have their sessions, but no keys.
func (l *lock) whileFree(step func()) {
	l.settled()
	l.endRound()
	l.turns.Lock()
	defer l.turns.Unlock()
	l.round, l.endRound = context.WithCancel(l.ctx)

	keys := must.Get(l.store.Get(l.ctx, lockPrefix+"/", clientv3.WithPrefix())).Count
	must.Do(expect(keys == 0, "the lock has %d keys although nobody wants it", keys))
	step()
}
