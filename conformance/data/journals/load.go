package journals

import (
	"context"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	writers = 4
	readers = 2
	// think is each client's pause between two requests.
	think = 10 * time.Millisecond
	// leaseTTL is in seconds. It is shorter than the tour, so the lease lives only if its renewals count.
	leaseTTL = 15
	// progressWrites is enough for every writer to have used every member, if they take turns.
	progressWrites = 24
)

// load is the clients of one store, and what they were told. They use gRPC directly, because clientv3 would retry a request and
// reopen a stream, and so hide what this area looks for. The package load is not used for the same reason: it allows failures.
type load struct {
	cancel  context.CancelFunc
	clients sync.WaitGroup
	// stopping ends the writers and readers after their present request.
	stopping atomic.Bool
	// mayFail is set while a member is killed on purpose.
	mayFail atomic.Bool
	turn    atomic.Int64

	// using is read-locked during each request, so that a member can be taken out of targets without failing one.
	using   sync.RWMutex
	targets []*member

	mu         sync.Mutex
	written    map[string]version
	unanswered map[string]bool
	// watched is the key of each revision that the watch has seen.
	watched    map[int64]string
	newest     string
	lastAnswer time.Time
	longestGap time.Duration
	failed     error
}

func newLoad() *load {
	return &load{cancel: func() {}, written: map[string]version{}, unanswered: map[string]bool{}, watched: map[int64]string{}}
}

// start runs the writers and readers.
func (l *load) start(ctx context.Context, targets ...*member) context.Context {
	ctx, l.cancel = context.WithCancel(ctx)
	l.stopping.Store(false)
	l.mayFail.Store(false)
	l.use(targets...)
	for range writers {
		l.clients.Go(func() { l.repeat(ctx, l.write) })
	}
	for range readers {
		l.clients.Go(func() { l.repeat(ctx, l.read) })
	}
	l.awaitProgress(ctx)
	return ctx
}

// stop waits for the answers to the last requests. The streams stay open until cancel.
func (l *load) stop() {
	l.stopping.Store(true)
	l.clients.Wait()
	must.Do(l.failure())
}

// use sends further requests to these members, and returns when no other has one.
func (l *load) use(targets ...*member) {
	l.using.Lock()
	defer l.using.Unlock()
	l.targets = targets
}

func (l *load) repeat(ctx context.Context, request func(context.Context, *member) error) {
	for ctx.Err() == nil && !l.stopping.Load() {
		limited, cancel := context.WithTimeout(ctx, requestLimit)
		l.using.RLock()
		m := l.targets[int(l.turn.Add(1))%len(l.targets)]
		err := request(limited, m)
		l.using.RUnlock()
		cancel()

		if err != nil && !l.mayFail.Load() {
			l.fail(ctx, fmt.Errorf("at %s: %w", m.name, err))
		}
		process.Pause(ctx, think)
	}
}

func (l *load) write(ctx context.Context, m *member) error {
	put := &pb.PutRequest{Key: []byte("/load/" + rand.Text()), Value: []byte(rand.Text())}
	answer, err := pb.NewKVClient(m.conn).Put(ctx, put)
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.unanswered[string(put.Key)] = true
		return fmt.Errorf("a put: %w", err)
	}
	l.acknowledge(put, answer.Header.Revision)
	return nil
}

func (l *load) acknowledge(put *pb.PutRequest, revision int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.written[string(put.Key)] = version{revision, crc32.ChecksumIEEE(put.Value)}
	l.newest = string(put.Key)

	now := time.Now()
	l.longestGap = max(l.longestGap, now.Sub(l.lastAnswer))
	l.lastAnswer = now
}

// read asks for the key that was acknowledged last, by whichever member.
func (l *load) read(ctx context.Context, m *member) error {
	l.mu.Lock()
	key, want := l.newest, l.written[l.newest]
	l.mu.Unlock()

	answer, err := pb.NewKVClient(m.conn).Range(ctx, &pb.RangeRequest{Key: []byte(key)})
	if err != nil {
		return fmt.Errorf("a read: %w", err)
	}
	// A kill excuses no wrong answer.
	if len(answer.Kvs) != 1 || answer.Kvs[0].ModRevision != want.revision {
		l.fail(ctx, fmt.Errorf("%s gave a stale answer for %s of revision %d: %v", m.name, key, want.revision, answer))
	}
	return nil
}

// watch follows all keys on one stream, and requires each revision after the given one, once and in order.
func (l *load) watch(ctx context.Context, m *member, after int64) {
	stream := must.Get(pb.NewWatchClient(m.conn).Watch(ctx))
	create := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: after + 1}
	must.Do(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))

	go func() {
		for last := after; ; {
			answer, err := stream.Recv()
			if err != nil || answer.Canceled {
				l.fail(ctx, fmt.Errorf("the watch ended after revision %d: %v %v", last, err, answer))
				return
			}
			for _, event := range answer.Events {
				if event.Kv.ModRevision != last+1 {
					l.fail(ctx, fmt.Errorf("the watch got revision %d after %d", event.Kv.ModRevision, last))
				}
				last = event.Kv.ModRevision
				l.mu.Lock()
				l.watched[last] = string(event.Kv.Key)
				l.mu.Unlock()
			}
		}
	}()
}

// checkWatch waits until the watch has seen the revisions in (after, last], and compares them with the writers' answers.
func (l *load) checkWatch(ctx context.Context, after, last int64) {
	l.await(ctx, "the watch to reach the last revision", func() bool { return l.watched[last] != "" })

	l.mu.Lock()
	defer l.mu.Unlock()
	for revision := after + 1; revision <= last; revision++ {
		key := l.watched[revision]
		expect(l.written[key].revision == revision, "the watch saw %q at revision %d, the writer at %d", key, revision, l.written[key].revision)
	}
}

// keepLease grants a lease and renews it on one stream. It has no key, so that its end after the load changes no revision.
func (l *load) keepLease(ctx context.Context, m *member) (id int64) {
	leases := pb.NewLeaseClient(m.conn)
	id = must.Get(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseTTL})).ID
	stream := must.Get(leases.LeaseKeepAlive(ctx))

	go func() {
		for ctx.Err() == nil {
			// Recv reports why a stream takes no more.
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id})
			answer, err := stream.Recv()
			if err != nil || answer.TTL != leaseTTL {
				l.fail(ctx, fmt.Errorf("a renewal of the lease: %v %v", err, answer))
				return
			}
			process.Pause(ctx, 10*think)
		}
	}()
	return id
}

// awaitProgress waits for further acknowledged writes.
func (l *load) awaitProgress(ctx context.Context) {
	l.mu.Lock()
	enough := len(l.written) + progressWrites
	l.mu.Unlock()
	l.await(ctx, "writes to be acknowledged", func() bool { return len(l.written) >= enough })
}

// await waits for a condition, which it tests with the lock held. A client's failure ends the step.
func (l *load) await(ctx context.Context, what string, holds func() bool) {
	must.Do(process.Await(ctx, 30*time.Second, what, func(context.Context) (bool, string) {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.failed != nil || holds(), ""
	}))
	must.Do(l.failure())
}

// takeLongestGap returns the longest time between two acknowledgements since the last call.
func (l *load) takeLongestGap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	gap := l.longestGap
	l.longestGap = 0
	return gap
}

// fail keeps the first failure, unless the load was cancelled.
func (l *load) fail(ctx context.Context, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed == nil && ctx.Err() != context.Canceled {
		l.failed = fmt.Errorf("%s: %w", time.Now().Format("15:04:05.000"), err)
	}
}

func (l *load) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}
