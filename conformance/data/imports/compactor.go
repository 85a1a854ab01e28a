package imports

import (
	"errors"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/process"
)

// compactor compacts a store at every interval, to the revision of two intervals before.
//
// API servers would do so by themselves. But with an interval as short as a test needs, they could compact past their own watches
// during a cut-over on a slow machine, and rebuild caches by no fault of the store.
type compactor struct {
	*stage
	compactions atomic.Int64
	finishing   atomic.Bool
}

func (s *stage) startCompactor(client *clientv3.Client) *compactor {
	c := &compactor{stage: s}
	now := s.revision(client, directPrefix)
	go c.run(client, now/2, now)
	return c
}

func (c *compactor) run(client *clientv3.Client, older, newer int64) {
	for process.Pause(c.ctx, c.compaction); c.ctx.Err() == nil; process.Pause(c.ctx, c.compaction) {
		// A fenced etcd refuses it, and it is tried again.
		response, err := client.Compact(c.ctx, older)
		if err != nil {
			c.say("the compaction to revision %d has failed: %v", older, err)
			// It may have taken effect all the same, and no revision can be compacted twice.
			if !errors.Is(err, rpctypes.ErrCompacted) {
				older++
			}
			continue
		}
		c.say("compacted to revision %d of %d", older, response.Header.Revision)
		c.compactions.Add(1)
		if c.finishing.Load() {
			return
		}
		older, newer = newer, response.Header.Revision
	}
}

// awaitNext waits for another compaction, while a process runs.
func (c *compactor) awaitNext(needed *process.Process) error {
	before := c.compactions.Load()
	return c.await("a compaction", func() error { return expect(c.compactions.Load() > before, "there were %d", before) }, needed)
}

// finish makes the next compaction the last. It goes to a revision that is at least one interval old now.
func (c *compactor) finish() { c.finishing.Store(true) }
