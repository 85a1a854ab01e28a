package nodes

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/encoding/protowire"

	"bench/light"
	"conformance/harness/process"
)

const (
	idleWatches = 60
	pageKeys    = 500
	// tick is how often the requests that have become due are sent.
	tick = time.Millisecond
	// drainLimit is how long a store may take for its last requests and events.
	drainLimit = 3 * time.Minute
)

// Plan says which load a trial has, and for how long.
type Plan struct {
	Size
	// WarmUp is how long the load runs, with all its watches, before anything counts. Length follows it.
	WarmUp, Length time.Duration
	// Speed is how many times faster than in a real cluster the objects change; 1 if zero.
	Speed int
	// ToTheEnd keeps a trial going whose p99 is certain to be over the limit.
	ToTheEnd bool
}

// Trial is the load of some nodes for some time, and what has come of it. Its results may be read when Wait has returned.
type Trial struct {
	Plan
	// Lasted is less than Length if the p99 was certain to be over the limit.
	Lasted time.Duration
	// Writes are the renewals and status reports, Events their events at all API servers, and Reads the pages of lists and
	// the requests for the revision. None of them has what was due during the warm-up.
	Writes, Events, Reads Latencies
	// Failure is the last error of a request, if there was one.
	Failure atomic.Pointer[error]

	cluster *Cluster
	conns   []*light.Conn
	// countsFrom is the end of the warm-up, from the cluster's epoch.
	countsFrom atomic.Int64
	// running are the requests without a response, written the writes that have succeeded, and received their events.
	// These include the warm-up.
	running, written, received atomic.Int64
	aborted                    bool
	trace                      trace
	// ended gets the result of the goroutine that sends the load.
	ended chan error
}

// Holds is true if the p99 of writes, events and reads is below the limit.
func (t *Trial) Holds() bool {
	within := func(l *Latencies) bool { return !l.tooSlowFor(l.Count()) }
	return !t.aborted && within(&t.Writes) && within(&t.Events) && within(&t.Reads)
}

func (t *Trial) String() string {
	text := fmt.Sprintf("%d nodes for %v: p99 of writes %.1f ms, of events %.1f ms, of reads %.1f ms", t.Nodes,
		t.Lasted.Round(time.Second), t.Writes.Percentile(99), t.Events.Percentile(99), t.Reads.Percentile(99))
	if t.Writes.slow.Load() > 0 {
		text += "; " + t.trace.String()
	}
	if failure := t.Failure.Load(); failure != nil {
		text += fmt.Sprintf(" (%v)", *failure)
	}
	return text
}

// series is requests of one kind, evenly spaced.
type series struct {
	every time.Duration
	send  func(number int, due time.Time)
	sent  int
}

// Start begins the load of objects that Grow has created, and returns at the end of the warm-up. The caller must call
// Wait. History is compacted after each third of the length, up to the third before, so that a trial has a whole
// compaction however short it is.
func (c *Cluster) Start(ctx context.Context, plan Plan) (*Trial, error) {
	conns, err := c.connect()
	if err != nil {
		return nil, err
	}
	plan.Speed = max(plan.Speed, 1)
	t := &Trial{Plan: plan, cluster: c, conns: conns, ended: make(chan error, 1)}
	if err := t.watch(ctx); err != nil {
		closeAll(conns)
		return nil, err
	}

	var writes []*series
	for _, p := range c.parts(plan.Size) {
		writes = append(writes, t.updates(p))
	}
	others := []*series{t.lists(), t.revisionRequests(), t.compactions(plan.Length / 3), t.reports()}

	begin := time.Now()
	t.countsFrom.Store(int64(begin.Add(plan.WarmUp).Sub(c.epoch)))
	go func() {
		t.run(ctx, begin, writes, others)
		err := t.drain(ctx)
		closeAll(conns)
		t.ended <- err
	}()
	process.Pause(ctx, plan.WarmUp)
	return t, nil
}

// Wait returns when the trial is over, and the last responses and events have come.
func (t *Trial) Wait() error { return <-t.ended }

// run sends what is due until the time is over, or the result is certain.
func (t *Trial) run(ctx context.Context, begin time.Time, writes, others []*series) {
	var planned int64
	for _, s := range writes {
		planned += int64(t.Length / s.every)
	}

	all := slices.Concat(writes, others)
	for t.Lasted < t.Length && !t.aborted && ctx.Err() == nil {
		time.Sleep(tick)
		elapsed := min(time.Since(begin), t.WarmUp+t.Length)
		for _, s := range all {
			for ; time.Duration(s.sent)*s.every < elapsed; s.sent++ {
				s.send(s.sent, begin.Add(time.Duration(s.sent)*s.every))
			}
		}
		for _, conn := range t.conns {
			conn.Flush()
		}

		t.Lasted = max(elapsed-t.WarmUp, 0)
		if t.Lasted > 0 && !t.ToTheEnd {
			// Requests without a response count too, as far as they are late already and were due after the warm-up.
			late := min(t.running.Load(), int64(t.Lasted/writes[0].every)) - int64(2*Limit/writes[0].every)
			t.aborted = t.Writes.slow.Load()+max(late, 0) > planned/100 || t.Events.tooSlowFor(apiServers*planned)
		}
	}
}

// drain waits for the last responses and events. The trial fails if events are missing.
func (t *Trial) drain(ctx context.Context) error {
	missing := func() int64 { return apiServers*t.written.Load() - t.received.Load() }
	err := process.Await(ctx, drainLimit, "the last responses and events", func(context.Context) (bool, string) {
		running := t.running.Load()
		// A watch that has ended has no more events, and has made the trial fail.
		return running == 0 && (missing() <= 0 || t.Failure.Load() != nil), fmt.Sprint(running, " requests, ", missing(), " events")
	})
	if missing() > 0 {
		t.aborted = true
	}
	return err
}

// counts is false for what was due during the warm-up.
func (t *Trial) counts(due time.Duration) bool { return int64(due) >= t.countsFrom.Load() }

func (t *Trial) updates(p part) *series {
	// A write of an earlier trial may have failed, and so never have had its events.
	for _, o := range p.created {
		for server := range o.awaited {
			o.awaited[server].Store(0)
		}
	}

	epoch := t.cluster.epoch
	return &series{every: p.every / time.Duration(p.count*t.Speed), send: func(number int, due time.Time) {
		// Objects do not take their turns in the order of their creation. The factor is a prime above any count.
		o := p.created[number%p.count*15_485_863%p.count]
		for server := range o.awaited {
			o.awaited[server].CompareAndSwap(0, int64(due.Sub(epoch)))
		}

		// The clock in the objects runs at the plan's speed, and no two kubelets agree on its microseconds.
		changed := epoch.Add(due.Sub(epoch)*time.Duration(t.Speed) + rand.N(time.Second))
		done := t.timed(&t.Writes, due)
		t.cluster.update(t.conns[o.number%apiServers], o, o.Value(changed), func(err error) {
			if err == nil {
				t.written.Add(1)
			}
			done(err)
		})
	}}
}

// lists reads all nodes in five minutes, a page at a time.
func (t *Trial) lists() *series {
	nodes := t.cluster.statuses
	sorted := slices.SortedFunc(slices.Values(nodes.created[:t.Nodes]), func(a, b *object) int { return bytes.Compare(a.Key, b.Key) })
	pages := (t.Nodes + pageKeys - 1) / pageKeys
	return &series{every: 5 * time.Minute / time.Duration(pages), send: func(number int, due time.Time) {
		t.read(number, due, &pb.RangeRequest{Key: sorted[number%pages*pageKeys].Key,
			RangeEnd: []byte(clientv3.GetPrefixRangeEnd(nodes.prefix)), Limit: pageKeys})
	}}
}

func (t *Trial) revisionRequests() *series {
	return &series{every: time.Second / (10 * apiServers), send: func(number int, due time.Time) {
		t.read(number, due, &pb.RangeRequest{Key: []byte(t.cluster.leases.prefix), Limit: 1})
	}}
}

func (t *Trial) read(number int, due time.Time, request *pb.RangeRequest) {
	send(t.conns[number%apiServers], pb.KV_Range_FullMethodName, request, nil, t.timed(&t.Reads, due))
}

func (t *Trial) compactions(every time.Duration) *series {
	var before int64
	var unreported Latencies
	return &series{every: every, send: func(_ int, due time.Time) {
		if before > t.cluster.compacted {
			t.cluster.compacted = before
			send(t.conns[0], pb.KV_Compact_FullMethodName, &pb.CompactionRequest{Revision: before}, nil, t.timed(&unreported, due))
		}
		before = t.cluster.revision.Load()
	}}
}

// reports logs each second in which something was slow, so that a delay can be matched with the logs of the servers.
func (t *Trial) reports() *series {
	var writesBefore, eventsBefore, readsBefore int64
	return &series{every: time.Second, send: func(number int, _ time.Time) {
		writes, events, reads := t.Writes.slow.Load(), t.Events.slow.Load(), t.Reads.slow.Load()
		t.trace.add(writes)
		if writes > writesBefore || events > eventsBefore || reads > readsBefore {
			log.Printf("    second %d: %d writes, %d events and %d reads took %v or more", number-int(t.WarmUp.Seconds()),
				writes-writesBefore, events-eventsBefore, reads-readsBefore, Limit)
		}
		writesBefore, eventsBefore, readsBefore = writes, events, reads
	}}
}

// timed counts a request as running, and returns what ends it. A failure counts even during the warm-up.
func (t *Trial) timed(into *Latencies, due time.Time) func(error) {
	t.running.Add(1)
	return func(err error) {
		if err != nil {
			t.Failure.Store(&err)
			into.addFailure()
		} else if t.counts(due.Sub(t.cluster.epoch)) {
			into.add(time.Since(due))
		}
		t.running.Add(-1)
	}
}

// watch opens the watches of all API servers, and waits until they are created.
func (t *Trial) watch(ctx context.Context) error {
	var resources []*resource
	for _, p := range t.cluster.parts(t.Size) {
		resources = append(resources, p.resource)
	}
	for i := range idleWatches {
		resources = append(resources, &resource{prefix: fmt.Sprintf("/registry/idle-%d/", i)})
	}

	var created atomic.Int64
	for server, conn := range t.conns {
		for _, r := range resources {
			create := &pb.WatchCreateRequest{Key: []byte(r.prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(r.prefix)),
				StartRevision: t.cluster.revision.Load() + 1, PrevKv: true, ProgressNotify: true}
			isCreated := false
			conn.Send(&light.Call{Method: pb.Watch_Watch_FullMethodName, Stream: true,
				Request: &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}},
				OnMessage: func(response []byte) {
					if !isCreated {
						isCreated = true
						created.Add(1)
					}
					t.countEvents(server, r, response)
				},
				// Missing events show a watch that has ended too early.
				OnEnd: func(error) {}})
		}
		conn.Flush()
	}
	return process.Await(ctx, time.Minute, "the watches", func(context.Context) (bool, string) {
		return created.Load() == int64(apiServers*len(resources)), fmt.Sprint(created.Load(), " are created")
	})
}

// countEvents times the events that an API server has got in a response, without decoding it.
func (t *Trial) countEvents(server int, r *resource, response []byte) {
	const eventsOfResponse, kvOfEvent, keyOfKV = 11, 2, 1
	now := time.Since(t.cluster.epoch)
	eachField(response, eventsOfResponse, func(event []byte) {
		eachField(event, kvOfEvent, func(kv []byte) {
			eachField(kv, keyOfKV, func(key []byte) {
				if o := r.byKey[string(key)]; o != nil {
					t.countEvent(time.Duration(o.awaited[server].Swap(0)), now)
				}
			})
		})
	})
}

func (t *Trial) countEvent(due, now time.Duration) {
	switch {
	case due == 0:
		// The write was sent while the event of the one before it was still missing, so the store is a whole period behind.
		t.Events.addFailure()
	case t.counts(due):
		t.Events.add(now - due)
	}
	t.received.Add(1)
}

// eachField passes on the bytes of the fields with a number. It stops at anything malformed.
func eachField(message []byte, wanted protowire.Number, take func([]byte)) {
	for len(message) > 0 {
		number, kind, tag := protowire.ConsumeTag(message)
		if tag < 0 {
			return
		}
		length := protowire.ConsumeFieldValue(number, kind, message[tag:])
		if length < 0 {
			return
		}
		if number == wanted && kind == protowire.BytesType {
			field, _ := protowire.ConsumeBytes(message[tag:])
			take(field)
		}
		message = message[tag+length:]
	}
}
