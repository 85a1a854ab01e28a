package accounts

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	writers = 2
	// A writer pauses for so many times as long as its requests took, up to a limit. That leaves a slow machine time for the moves.
	pauseFactor  = 4
	longestPause = 200 * time.Millisecond
	// lease has the same id in every account.
	lease    = 7
	leaseTTL = 600
	// faultsKept are enough to see what is wrong.
	faultsKept = 3
)

// tenant is the clients of one account, and what they have seen. Every key is written once, and its value is the account's name.
type tenant struct {
	name      string
	config    *tls.Config
	endpoints []string
	client    *clientv3.Client
	// mayFail is set while a failed request is no fault.
	mayFail atomic.Bool

	stopping atomic.Bool
	writing  sync.WaitGroup
	// rounds counts each writer's writes that were acknowledged and read back.
	rounds [writers]atomic.Int64

	mu sync.Mutex
	// acknowledged and watched give the revision of each key.
	acknowledged, watched map[string]int64
	// watchedUpTo is the revision of the last event.
	watchedUpTo int64
	failed      int
	faults      []error
}

func (t *tenant) connect() { t.client = must.Get(hosts.Connect(t.endpoints, t.config)) }

func (t *tenant) disconnect() {
	t.stopping.Store(true)
	if t.client != nil {
		t.client.Close()
		t.client = nil
	}
}

// start grants the lease, and begins to watch and to write.
func (t *tenant) start(ctx context.Context) {
	t.acknowledged, t.watched, t.watchedUpTo = map[string]int64{}, map[string]int64{}, 1
	t.connect()
	client := t.client

	granting, cancel := context.WithTimeout(ctx, process.Patient(limit))
	defer cancel()
	must.Get(clientv3.RetryLeaseClient(client).LeaseGrant(granting, &pb.LeaseGrantRequest{ID: lease, TTL: leaseTTL}))

	// kube-apiserver's watches require a leader too, and end if the store reports that it has none.
	events := client.Watch(clientv3.WithRequireLeader(ctx), "", clientv3.WithPrefix(), clientv3.WithRev(1))
	go t.watch(events)
	for writer := range writers {
		t.writing.Go(func() { t.write(ctx, client, writer) })
	}
}

func (t *tenant) write(ctx context.Context, client *clientv3.Client, writer int) {
	for number := 0; !t.stopping.Load() && ctx.Err() == nil; number++ {
		began := time.Now()
		err := t.writeAndRead(ctx, client, fmt.Sprintf("key/%d/%d", writer, number))
		switch {
		case err == nil:
			t.rounds[writer].Add(1)
		case t.mayFail.Load():
			t.mu.Lock()
			t.failed++
			t.mu.Unlock()
		default:
			t.fault("a request has failed: %w", err)
		}
		process.Pause(ctx, min(pauseFactor*time.Since(began), longestPause))
	}
}

// writeAndRead reads through another host than it wrote through, because the client asks them in turn.
func (t *tenant) writeAndRead(ctx context.Context, client *clientv3.Client, key string) error {
	ctx, cancel := context.WithTimeout(ctx, process.Patient(limit))
	defer cancel()
	put, err := client.Put(ctx, key, t.name)
	if err != nil {
		return fmt.Errorf("put %s: %w", key, err)
	}
	t.mu.Lock()
	t.acknowledged[key] = put.Header.Revision
	t.mu.Unlock()

	got, err := client.Get(ctx, key)
	if err != nil {
		return fmt.Errorf("get %s: %w", key, err)
	}
	if len(got.Kvs) != 1 || got.Kvs[0].ModRevision != put.Header.Revision {
		t.fault("%s was written at revision %d, and then read as %v", key, put.Header.Revision, got.Kvs)
	}
	return nil
}

// watch checks that there is exactly one event for each revision, and that it is of this account.
func (t *tenant) watch(responses clientv3.WatchChan) {
	var cause error
	for response := range responses {
		cause = response.Err()
		for _, event := range response.Events {
			t.mu.Lock()
			expected := t.watchedUpTo + 1
			t.watched[string(event.Kv.Key)], t.watchedUpTo = event.Kv.ModRevision, event.Kv.ModRevision
			t.mu.Unlock()
			if event.Kv.ModRevision != expected || event.Kv.Version != 1 || string(event.Kv.Value) != t.name {
				t.fault("the watch expected a new key at revision %d, and got %v", expected, event)
			}
		}
	}
	if !t.stopping.Load() {
		t.fault("the watch has ended: %v", cause)
	}
}

// awaitProgress waits until each writer has succeeded with a write that began after the call, and the watch has seen those.
func (t *tenant) awaitProgress(ctx context.Context) {
	for writer := range t.rounds {
		before := t.rounds[writer].Load()
		t.await(ctx, "writes to go on", func() bool { return t.rounds[writer].Load() >= before+2 })
	}
	t.awaitWatch(ctx, t.list(ctx, clientv3.WithCountOnly()).Header.Revision)
}

func (t *tenant) awaitWatch(ctx context.Context, revision int64) {
	t.await(ctx, fmt.Sprintf("the watch to reach revision %d", revision), func() bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		return t.watchedUpTo >= revision
	})
}

// await gives up at the first fault, after which the condition may never hold.
func (t *tenant) await(ctx context.Context, what string, done func() bool) {
	must.Do(process.Await(ctx, limit, what, func(context.Context) (bool, string) { return done() || t.verdict() != nil, "" }))
}

func (t *tenant) list(ctx context.Context, options ...clientv3.OpOption) *clientv3.GetResponse {
	ctx, cancel := context.WithTimeout(ctx, process.Patient(limit))
	defer cancel()
	return must.Get(t.client.Get(ctx, "", append(options, clientv3.WithPrefix())...))
}

// finish stops the writers, checks the store, and revokes the lease, which would keep the account loaded.
func (t *tenant) finish(ctx context.Context) {
	t.stopping.Store(true)
	t.writing.Wait()
	t.checkStore(ctx)

	ctx, cancel := context.WithTimeout(ctx, process.Patient(limit))
	defer cancel()
	must.Get(t.client.Revoke(ctx, lease))
}

// checkStore compares the store with the acknowledgements and with the events. A write that failed may have taken effect.
func (t *tenant) checkStore(ctx context.Context) {
	all := t.list(ctx)
	t.awaitWatch(ctx, all.Header.Revision)
	stored := map[string]int64{}
	for _, kv := range all.Kvs {
		stored[string(kv.Key)] = kv.ModRevision
		if string(kv.Value) != t.name {
			t.fault("the store has %v", kv)
		}
	}

	t.mu.Lock()
	acknowledged, watched := maps.Clone(t.acknowledged), maps.Clone(t.watched)
	t.mu.Unlock()
	for key, revision := range acknowledged {
		if stored[key] != revision {
			t.fault("%s was acknowledged at revision %d, and is stored at %d", key, revision, stored[key])
		}
	}
	if !maps.Equal(stored, watched) {
		t.fault("the %d keys of the store are not the %d that the watch has seen", len(stored), len(watched))
	}
}

func (t *tenant) fault(format string, arguments ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.faults) < faultsKept {
		t.faults = append(t.faults, fmt.Errorf("%s at %s: %w", t.name, time.Now().Format("15:04:05.000"), fmt.Errorf(format, arguments...)))
	}
}

func (t *tenant) verdict() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return errors.Join(t.faults...)
}
