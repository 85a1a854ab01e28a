package service

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// calm is the time between two disturbances.
const calm = 500 * time.Millisecond

// pauses is a client that writes without a break, and notes the longest time between two acknowledgements.
type pauses struct {
	mu      sync.Mutex
	longest time.Duration
	failed  int
	// last is the time of the last acknowledgement.
	last time.Time
}

func (b *bench) measurePauses(client *clientv3.Client) *pauses {
	p := &pauses{last: time.Now()}
	ctx, cancel := context.WithCancel(b.ctx)
	b.atEnd(cancel)
	go func() {
		for ; ctx.Err() == nil; process.Pause(ctx, time.Millisecond) {
			err := b.put(client, "key")
			p.mu.Lock()
			if err == nil {
				p.longest = max(p.longest, time.Since(p.last))
				p.last = time.Now()
			} else {
				p.failed++
			}
			p.mu.Unlock()
		}
	}()
	return p
}

// during is the longest pause that has begun during a step or soon after.
func (p *pauses) during(ctx context.Context, step func()) time.Duration {
	p.mu.Lock()
	p.longest = 0
	p.mu.Unlock()

	step()
	p.awaitWrite(ctx)

	p.mu.Lock()
	defer p.mu.Unlock()
	return p.longest
}

// awaitWrite waits until the client has written after a calm.
func (p *pauses) awaitWrite(ctx context.Context) {
	end := time.Now().Add(calm)
	must.Do(process.Await(ctx, requestLimit, "writes to go on", func(context.Context) (bool, string) {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.last.After(end), ""
	}))
}

// moved is what a client has seen of some moves.
type moved struct {
	pauses []time.Duration
	// errors are the failed requests, and one more if the watch has ended.
	errors float64
}

// measureMoves has a client write and watch during each move. `after` puts things back, and is not measured.
func (b *bench) measureMoves(client *clientv3.Client, moves int, move func(number int), after func()) (m moved) {
	watchHasEnded := b.watch(client)
	p := b.measurePauses(client)
	for number := range moves {
		m.pauses = append(m.pauses, p.during(b.ctx, func() { move(number) }))
		after()
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	m.errors = float64(p.failed)
	if watchHasEnded.Load() {
		m.errors++
	}
	return m
}

// move drains and undrains the host of an account. The nearest thing in etcd is to stop the leader, which hands over first.
func (b *bench) move() {
	var meridian, etcd moved
	b.scope(func() {
		service := b.startService(b.startDatabase().Journal, 3)
		client := b.connect(b.createAccounts(service, 1), toAll(service.Endpoints()...))[0]
		home := service.Named(must.Get(service.Admin().Show(b.ctx, accountName(0))).Placement[0])
		meridian = b.measureMoves(client, b.moves, func(number int) {
			if number%2 == 0 {
				must.Do(service.Drain(b.ctx, home))
			} else {
				must.Do(service.Undrain(b.ctx, home))
			}
			b.awaitSettled(service)
		}, func() {})
	})
	b.scope(func() {
		etcds := b.startEtcds()
		client := b.connect(plaintext(1), toAll(etcds.Endpoints()...))[0]
		leader := must.Get(etcds.Leader(b.ctx))
		etcd = b.measureMoves(client, b.moves, func(int) { must.Do(leader.Stop()) }, func() {
			must.Do(leader.Restart())
			process.Pause(b.ctx, calm)
			leader = must.Get(etcds.Leader(b.ctx))
		})
	})

	b.report(row{"pause in a move, median", "ms", quantile(meridian.pauses, 0.5), quantile(etcd.pauses, 0.5), goal{}})
	b.report(row{fmt.Sprintf("pause in a move, longest of %d", b.moves), "ms", quantile(meridian.pauses, 1), quantile(etcd.pauses, 1),
		atMost(250)})
	b.report(row{"failed requests and ended watches in those moves", "", meridian.errors, etcd.errors, atMost(0)})
}

func (b *bench) awaitSettled(service *hosts.Service) {
	must.Do(process.Await(b.ctx, time.Minute, "every account to run where it belongs", func(ctx context.Context) (bool, string) {
		all, err := service.Admin().List(ctx)
		return err == nil && !slices.ContainsFunc(all, func(status hosts.Status) bool { return !status.IsSettled() }), fmt.Sprint(err)
	}))
}

// kill kills a host that has all accounts, and the leader of one cluster of etcd.
func (b *bench) kill() {
	var meridian, etcd []time.Duration
	b.scope(func() {
		service := b.startService(b.startDatabase().Journal, 3)
		// Drained hosts take accounts only when no other is left.
		for _, other := range service.Hosts[1:] {
			must.Do(service.Drain(b.ctx, other))
		}
		clients := b.connect(b.createAccounts(service, b.killed), toAll(service.Endpoints()...))
		meridian = b.measureRecovery(clients, service.Hosts[0].Process)
	})
	b.scope(func() {
		etcds := b.startEtcds()
		clients := b.connect(plaintext(1), toAll(etcds.Endpoints()...))
		etcd = b.measureRecovery(clients, must.Get(etcds.Leader(b.ctx)).Process())
	})

	b.report(row{"kill -9 until an account writes again, median", "ms", quantile(meridian, 0.5), none, goal{}})
	b.report(row{fmt.Sprintf("kill -9 until all %d accounts, or one etcd, write again", b.killed), "ms", quantile(meridian, 1),
		quantile(etcd, 1), atMost(3000)})
}

// measureRecovery gives, for each client, the time from the kill to its first acknowledged write.
func (b *bench) measureRecovery(clients []*clientv3.Client, victim *process.Process) []time.Duration {
	inParallel(len(clients), 32, func(i int) {
		b.watch(clients[i])
		for key := range 10 {
			must.Do(b.put(clients[i], fmt.Sprint(key)))
		}
	})
	process.Pause(b.ctx, 4*calm)

	times := make([]time.Duration, len(clients))
	killed := time.Now()
	victim.Kill()
	inParallel(len(clients), len(clients), func(i int) {
		must.Do(process.Await(b.ctx, requestLimit, "a write", func(ctx context.Context) (bool, string) {
			// etcd drops a write that it has forwarded to the dead leader, and would let it time out only after seven seconds.
			ctx, cancel := context.WithTimeout(ctx, calm)
			defer cancel()
			_, err := clients[i].Put(ctx, "key", value)
			return err == nil, fmt.Sprint(err)
		}))
		times[i] = time.Since(killed)
	})
	return times
}
