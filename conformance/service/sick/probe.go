package sick

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	probeInterval = 200 * time.Millisecond
	attemptLimit  = 2 * time.Second
	// probeValue is large enough for checkpoints, and so the disk, to be needed all the time.
	probeValue = 4 << 10
)

// probeNumbers give each probe a key of its own.
var probeNumbers atomic.Int64

// attempt is a put and the wait for its event. It has no end while it is in progress.
type attempt struct {
	began, ended time.Time
	err          error
}

// probe is an official client that makes attempts on a schedule, with a watch that stays open throughout.
type probe struct {
	client  *clientv3.Client
	key     string
	cancel  func()
	running sync.WaitGroup
	// watched is the revision of the last event.
	watched atomic.Int64

	mu       sync.Mutex
	attempts []attempt
	watchEnd error
}

// startProbe opens the watch at one endpoint, and then uses all that are given.
func startProbe(ctx context.Context, config *tls.Config, watchAt string, endpoints []string) (*probe, error) {
	client, err := hosts.ConnectWithPings([]string{watchAt}, config)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	p := &probe{client: client, key: fmt.Sprintf("probe/%d/", probeNumbers.Add(1)), cancel: cancel}

	err = must.Try(func() {
		first := must.Get(write(ctx, client, p.key, startLimit))
		p.running.Go(func() { p.watch(ctx, first) })
		must.Do(process.Await(ctx, startLimit, "a probe's first event", func(context.Context) (bool, string) { return p.watched.Load() > 0, "" }))
	})
	if err != nil {
		p.stop()
		return nil, err
	}

	// The connection to an endpoint that stays in the list is kept, and the watch with it.
	client.SetEndpoints(endpoints...)
	p.running.Go(func() {
		for ; ctx.Err() == nil; process.Pause(ctx, probeInterval) {
			p.running.Go(func() { p.attempt(ctx) })
		}
	})
	return p, nil
}

func (p *probe) watch(ctx context.Context, from int64) {
	err := hosts.Follow(ctx, p.client, p.key, from, func(event *clientv3.Event) { p.watched.Store(event.Kv.ModRevision) })
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watchEnd = err
}

func (p *probe) attempt(ctx context.Context) {
	p.mu.Lock()
	index := len(p.attempts)
	p.attempts = append(p.attempts, attempt{began: time.Now()})
	p.mu.Unlock()

	err := p.putAndSee(ctx)

	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		err = errors.Join(err, p.watchEnd)
	}
	p.attempts[index].ended, p.attempts[index].err = time.Now(), err
}

func (p *probe) putAndSee(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptLimit)
	defer cancel()
	put, err := p.client.Put(ctx, p.key, string(make([]byte, probeValue)))
	if err != nil {
		return fmt.Errorf("put: %w", err)
	}
	for p.watched.Load() < put.Header.Revision {
		if process.Pause(ctx, 10*time.Millisecond); ctx.Err() != nil {
			return errors.New("a put is acknowledged, but the watch has no event")
		}
	}
	return nil
}

func (p *probe) recovery(struck time.Time) recovery {
	p.mu.Lock()
	defer p.mu.Unlock()
	return recoveryOf(p.attempts, struck)
}

func (p *probe) stop() {
	p.cancel()
	p.running.Wait()
	p.client.Close()
}

// write repeats a put until it succeeds, and returns its revision.
func write(ctx context.Context, client *clientv3.Client, key string, limit time.Duration) (revision int64, err error) {
	for deadline := time.Now().Add(limit); ; process.Pause(ctx, probeInterval) {
		attempt, cancel := context.WithTimeout(ctx, attemptLimit)
		put, err := client.Put(attempt, key, "")
		cancel()
		if err == nil {
			return put.Header.Revision, nil
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return 0, fmt.Errorf("no put has succeeded in %v at %v: %w", limit, client.Endpoints(), err)
		}
	}
}
