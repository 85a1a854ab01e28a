package sick

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	callInterval = 50 * time.Millisecond
	callLimit    = 5 * time.Second
	callerKey    = "caller"
)

// caller is etcd's Go client at one endpoint, with no retries of its own. It sends a put and a get in each callInterval, whether or
// not earlier ones have returned, and keeps a watch that requires a leader, as kube-apiserver's does.
type caller struct {
	client                *clientv3.Client
	stopCalls, stopWatch  func()
	calling, watchRunning sync.WaitGroup

	mu   sync.Mutex
	seen disruption
	// lastPut is when a put last succeeded, and lastFailure when a call last failed.
	lastPut, lastFailure time.Time
	// written and watched are the newest revisions of a put and of an event.
	written, watched int64
}

// disruption is what a caller has noticed.
type disruption struct {
	calls, failedCalls, endedWatches int
	// pause is the longest time between two successes of a put, and so at least callInterval.
	pause time.Duration
	// causes counts the errors by their gist.
	causes map[string]int
}

func (d disruption) String() string {
	return fmt.Sprintf("%d of %d calls failed, %d watches ended, longest pause %.2f s", d.failedCalls, d.calls, d.endedWatches, d.pause.Seconds())
}

func (d disruption) printCauses() {
	for _, cause := range slices.Sorted(maps.Keys(d.causes)) {
		fmt.Printf("  %6d × %s\n", d.causes[cause], cause)
	}
}

// startCaller returns after the first put. The caller must be closed.
func startCaller(ctx context.Context, endpoint string, config *tls.Config) *caller {
	c := &caller{client: must.Get(hosts.Connect([]string{endpoint}, config))}
	first, err := write(ctx, c.client, callerKey, startLimit)
	if err != nil {
		c.client.Close()
		must.Do(err)
	}
	c.reset()

	watching, stopWatch := context.WithCancel(ctx)
	issuing, stopCalls := context.WithCancel(ctx)
	c.stopWatch, c.stopCalls = stopWatch, stopCalls
	c.watchRunning.Go(func() { c.watch(watching, first) })
	c.calling.Go(func() {
		for ticks := time.Tick(callInterval); issuing.Err() == nil; <-ticks {
			c.calling.Go(func() { c.call(ctx, "put", clientv3.OpPut(callerKey, string(make([]byte, probeValue)))) })
			c.calling.Go(func() { c.call(ctx, "get", clientv3.OpGet(callerKey)) })
		}
	})
	return c
}

// reset begins the measurement anew.
func (c *caller) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = disruption{causes: map[string]int{}}
	c.lastPut, c.lastFailure = time.Now(), time.Now()
}

func (c *caller) call(ctx context.Context, name string, op clientv3.Op) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	response, err := c.client.Do(ctx, op)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen.calls++
	if err != nil {
		c.seen.failedCalls++
		c.seen.causes[name+": "+hosts.Gist(err)]++
		c.lastFailure = time.Now()
	} else if op.IsPut() {
		c.seen.pause = max(c.seen.pause, time.Since(c.lastPut))
		c.lastPut = time.Now()
		c.written = max(c.written, response.Put().Header.Revision)
	}
}

// watch counts the ends that a program sees. A stream that the client resumes by itself is not among them.
func (c *caller) watch(ctx context.Context, from int64) {
	for {
		var cause error
		for response := range c.client.Watch(clientv3.WithRequireLeader(ctx), callerKey, clientv3.WithRev(from)) {
			cause = response.Err()
			for _, event := range response.Events {
				from = event.Kv.ModRevision + 1
			}
			c.mu.Lock()
			c.watched = from - 1
			c.mu.Unlock()
		}
		if ctx.Err() != nil {
			return
		}

		c.mu.Lock()
		c.seen.endedWatches++
		c.seen.causes["watch: "+hosts.Gist(cause)]++
		c.mu.Unlock()
		process.Pause(ctx, probeInterval)
	}
}

// isSteady tells whether puts have succeeded until calm after a moment, and after the last failure.
func (c *caller) isSteady(since time.Time, calm time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastPut.Sub(since) >= calm && c.lastPut.Sub(c.lastFailure) >= calm
}

// finish waits for the calls in progress, and for the event of the last put.
func (c *caller) finish(ctx context.Context) disruption {
	c.stopCalls()
	c.calling.Wait()
	must.Do(process.Await(ctx, callLimit, "the watch to catch up", func(context.Context) (bool, string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.watched >= c.written, fmt.Sprintf("at revision %d of %d", c.watched, c.written)
	}))

	c.stopWatch()
	c.watchRunning.Wait()
	return c.seen
}

func (c *caller) close() {
	c.stopCalls()
	c.stopWatch()
	c.client.Close()
	c.calling.Wait()
	c.watchRunning.Wait()
}
