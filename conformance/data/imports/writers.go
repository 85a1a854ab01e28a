package imports

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/process"
)

// writeLimit ends a write that is neither answered nor refused.
const writeLimit = time.Minute

// acknowledgement is a write that the store has confirmed.
type acknowledgement struct {
	name     string
	revision int64
	at       time.Time
}

// write makes a key or an object of that name, and returns its revision.
type write func(ctx context.Context, name string) (int64, error)

// writers send writes by one way at a steady rate. Each write has a new name and is tried once, so what was acknowledged can be
// looked up at the end, whatever has been compacted.
type writers struct {
	way      string
	stopping atomic.Bool
	running  sync.WaitGroup

	mu sync.Mutex
	// acknowledged is in the order of time.
	acknowledged []acknowledgement
	failures     int
	lastFailure  error
}

// startWriters begins to write. The names begin with that of the way.
func (s *stage) startWriters(way string, rate int, send write) *writers {
	w := &writers{way: way}
	// There are enough clients to keep the rate while a write takes 200 ms.
	clients := max(rate/5, 1)
	period := time.Duration(clients) * time.Second / time.Duration(rate)
	for client := range clients {
		w.running.Go(func() {
			process.Pause(s.ctx, period*time.Duration(client)/time.Duration(clients))
			ticker := time.NewTicker(period)
			defer ticker.Stop()
			for n := 0; !w.stopping.Load() && s.ctx.Err() == nil; n++ {
				w.attempt(s.ctx, fmt.Sprintf("%s-%d-%d", way, client, n), send)
				<-ticker.C
			}
		})
	}
	s.atEnd(w.stop)
	return w
}

func (w *writers) attempt(ctx context.Context, name string, send write) {
	ctx, cancel := context.WithTimeout(ctx, writeLimit)
	defer cancel()
	revision, err := send(ctx, name)

	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.failures++
		w.lastFailure = err
		return
	}
	w.acknowledged = append(w.acknowledged, acknowledgement{name, revision, time.Now()})
}

// stop returns when every write has its answer.
func (w *writers) stop() {
	w.stopping.Store(true)
	w.running.Wait()
}

// since returns the writes that were acknowledged from a moment on.
func (w *writers) since(moment time.Time) []acknowledgement {
	w.mu.Lock()
	defer w.mu.Unlock()
	first, _ := slices.BinarySearchFunc(w.acknowledged, moment, func(a acknowledgement, t time.Time) int { return a.at.Compare(t) })
	return slices.Clone(w.acknowledged[first:])
}

// awaitWrites waits until some more writes have been acknowledged by each way.
func (s *stage) awaitWrites(all ...*writers) error {
	const enough = 10
	began := time.Now()
	return s.await("writes to be acknowledged", func() error {
		for _, w := range all {
			if count := len(w.since(began)); count < enough {
				w.mu.Lock()
				defer w.mu.Unlock()
				return fmt.Errorf("%s has %d, and its last failure was %v", w.way, count, w.lastFailure)
			}
		}
		return nil
	})
}

// longestGap is the longest time without an acknowledgement that ended after a moment. The writers must have stopped.
func (w *writers) longestGap(after time.Time) (longest time.Duration) {
	for i := 1; i < len(w.acknowledged); i++ {
		if end := w.acknowledged[i].at; end.After(after) {
			longest = max(longest, end.Sub(w.acknowledged[i-1].at))
		}
	}
	return longest
}

// checkKept is an error unless every acknowledged write is among those found, at its revision. The writers must have stopped.
func (w *writers) checkKept(found map[string]int64) error {
	for _, a := range w.acknowledged {
		if found[a.name] != a.revision {
			return fmt.Errorf("%s was acknowledged at revision %d, and is found at %d (0 if it is lost)", a.name, a.revision, found[a.name])
		}
	}
	return nil
}

// putBelow writes a key that has its name as its value. The same transaction overwrites another key, to give compactions some work.
func putBelow(c *clientv3.Client, prefix string) write {
	return func(ctx context.Context, name string) (int64, error) {
		response, err := c.Txn(ctx).Then(clientv3.OpPut(prefix+"names/"+name, name), clientv3.OpPut(prefix+"newest", name)).Commit()
		if err != nil {
			return 0, err
		}
		return response.Header.Revision, nil
	}
}

// foundBelow returns the revisions of what putBelow has written, by name. A key with a wrong value counts as lost.
func (s *stage) foundBelow(c *clientv3.Client, prefix string) map[string]int64 {
	found := map[string]int64{}
	for _, kv := range s.list(c, prefix+"names/") {
		if string(kv.Key) == prefix+"names/"+string(kv.Value) {
			found[string(kv.Value)] = kv.ModRevision
		}
	}
	return found
}
