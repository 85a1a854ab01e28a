package nodes

import (
	"context"
	"encoding/binary"
	"fmt"
	"log"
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

// Trial is the load of some nodes for some time, and what has come of it.
type Trial struct {
	Nodes int
	// Lasted is less than was planned if the p99 was certain to be over the limit.
	Lasted time.Duration
	// Writes are the renewals and status reports, Events their events at all API servers, and Reads the pages of lists and
	// the requests for the revision.
	Writes, Events, Reads Latencies
	// Failure is the last error of a request, if there was one.
	Failure atomic.Pointer[error]

	cluster *Cluster
	conns   []*light.Conn
	// running are the requests without a response, and written the writes that have succeeded.
	running, written atomic.Int64
	aborted          bool
}

// Holds is true if the p99 of writes, events and reads is below the limit.
func (t *Trial) Holds() bool {
	within := func(l *Latencies) bool { return !l.tooSlowFor(l.Count()) }
	return !t.aborted && within(&t.Writes) && within(&t.Events) && within(&t.Reads)
}

func (t *Trial) String() string {
	text := fmt.Sprintf("%d nodes for %v: p99 of writes %.1f ms, of events %.1f ms, of reads %.1f ms", t.Nodes,
		t.Lasted.Round(time.Second), t.Writes.Percentile(99), t.Events.Percentile(99), t.Reads.Percentile(99))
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

// Try runs the load of the first count nodes, which Grow has created. History is compacted after each third of the time,
// up to the third before, so that a trial has a whole compaction however short it is.
func (c *Cluster) Try(ctx context.Context, count int, length time.Duration) (*Trial, error) {
	conns, err := c.connect()
	if err != nil {
		return nil, err
	}
	defer closeAll(conns)
	t := &Trial{Nodes: count, cluster: c, conns: conns}
	if err := t.watch(ctx); err != nil {
		return nil, err
	}

	pages := (count + pageKeys - 1) / pageKeys
	all := []*series{
		t.updates(c.leases),
		t.updates(c.statuses),
		{every: 5 * time.Minute / time.Duration(pages), send: func(number int, due time.Time) {
			t.read(number, due, &pb.RangeRequest{Key: c.statuses.key(number % pages * pageKeys),
				RangeEnd: []byte(clientv3.GetPrefixRangeEnd(c.statuses.prefix)), Limit: pageKeys})
		}},
		{every: time.Second / (10 * apiServers), send: func(number int, due time.Time) {
			t.read(number, due, &pb.RangeRequest{Key: []byte(c.leases.prefix), Limit: 1})
		}},
		t.compactions(length / 3),
		t.reports(),
	}
	t.run(ctx, all, length)

	err = process.Await(ctx, drainLimit, "the last responses and events", func(context.Context) (bool, string) {
		running, missing := t.running.Load(), apiServers*t.written.Load()-t.Events.Count()
		// A watch that has ended has no more events, and has made the trial fail.
		return running == 0 && (missing <= 0 || t.Failure.Load() != nil), fmt.Sprint(running, " requests, ", missing, " events")
	})
	if t.Events.Count() < apiServers*t.written.Load() {
		t.aborted = true
	}
	return t, err
}

// run sends what is due until the time is over, or the result is certain.
func (t *Trial) run(ctx context.Context, all []*series, length time.Duration) {
	planned := int64(length/all[0].every + length/all[1].every)
	begin := time.Now()
	for t.Lasted < length && !t.aborted && ctx.Err() == nil {
		time.Sleep(tick)
		t.Lasted = min(time.Since(begin), length)
		for _, s := range all {
			for ; time.Duration(s.sent)*s.every < t.Lasted; s.sent++ {
				s.send(s.sent, begin.Add(time.Duration(s.sent)*s.every))
			}
		}
		for _, conn := range t.conns {
			conn.Flush()
		}

		// Requests without a response count too, as far as they are late already.
		late := t.running.Load() - int64(2*Limit/all[0].every)
		t.aborted = t.Writes.slow.Load()+max(late, 0) > planned/100 || t.Events.tooSlowFor(apiServers*planned)
	}
}

func (t *Trial) updates(r *resource) *series {
	return &series{every: r.every / time.Duration(t.Nodes), send: func(number int, due time.Time) {
		// Nodes do not take their turns in the order of their names. The factor is a prime above any count.
		node := number % t.Nodes * 15_485_863 % t.Nodes
		done := t.timed(&t.Writes, due)
		t.cluster.update(t.conns[node%apiServers], r, node, due, func(err error) {
			if err == nil {
				t.written.Add(1)
			}
			done(err)
		})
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

// reports logs each second in which requests were slow, so that a delay can be matched with the logs of the servers.
func (t *Trial) reports() *series {
	var writesBefore, readsBefore int64
	return &series{every: time.Second, send: func(second int, _ time.Time) {
		writes, reads := t.Writes.slow.Load(), t.Reads.slow.Load()
		if writes > writesBefore || reads > readsBefore {
			log.Printf("    second %d: %d writes and %d reads took %v or more", second, writes-writesBefore, reads-readsBefore, Limit)
		}
		writesBefore, readsBefore = writes, reads
	}}
}

// timed counts a request as running, and returns what ends it.
func (t *Trial) timed(into *Latencies, due time.Time) func(error) {
	t.running.Add(1)
	return func(err error) {
		if err == nil {
			into.add(time.Since(due))
		} else {
			t.Failure.Store(&err)
			into.addFailure()
		}
		t.running.Add(-1)
	}
}

// watch opens the watches of all API servers, and waits until they are created.
func (t *Trial) watch(ctx context.Context) error {
	prefixes := []string{t.cluster.leases.prefix, t.cluster.statuses.prefix}
	for i := range idleWatches {
		prefixes = append(prefixes, fmt.Sprintf("/registry/idle-%d/", i))
	}

	var created atomic.Int64
	for _, conn := range t.conns {
		for _, prefix := range prefixes {
			create := &pb.WatchCreateRequest{Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix)),
				StartRevision: t.cluster.revision.Load() + 1, PrevKv: true, ProgressNotify: true}
			isCreated := false
			conn.Send(&light.Call{Method: pb.Watch_Watch_FullMethodName, Stream: true,
				Request: &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}},
				OnMessage: func(response []byte) {
					if !isCreated {
						isCreated = true
						created.Add(1)
					}
					t.countEvents(response)
				},
				// Missing events show a watch that has ended too early.
				OnEnd: func(error) {}})
		}
		conn.Flush()
	}
	return process.Await(ctx, time.Minute, "the watches", func(context.Context) (bool, string) {
		return created.Load() == int64(apiServers*len(prefixes)), fmt.Sprint(created.Load(), " are created")
	})
}

// countEvents times the events of a response without decoding it.
func (t *Trial) countEvents(response []byte) {
	const eventsOfResponse, kvOfEvent, valueOfKV = 11, 2, 5
	now := time.Since(t.cluster.epoch)
	eachField(response, eventsOfResponse, func(event []byte) {
		eachField(event, kvOfEvent, func(kv []byte) {
			eachField(kv, valueOfKV, func(value []byte) {
				t.Events.add(now - time.Duration(binary.LittleEndian.Uint64(value)))
			})
		})
	})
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
