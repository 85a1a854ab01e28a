package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/cluster"
	"conformance/harness/process"
)

const (
	sharedKeys   = 4
	requestLimit = 5 * time.Second
	retryPause   = 5 * time.Millisecond
	cadence      = time.Millisecond
	late         = 10 * time.Millisecond
	probesOpen   = 600
	mixerPause   = 8 * time.Millisecond
	hashPause    = 50 * time.Millisecond
	pairs        = 4
)

// Load is the traffic of one episode: on every member clients that share a few keys, probes that measure, a watcher.
type Load struct {
	*Record
	session *Session
	// From is the revision at which the episode began.
	From int64
	// Unreadable is set while a member's disk fails every read. Requests that need a value from there may then say so.
	Unreadable atomic.Bool
	values     string
	conns      []*grpc.ClientConn
	// clients end first; watchers go on until they have seen all.
	clients, watchers         sync.WaitGroup
	stopClients, stopWatchers context.CancelFunc
}

// start begins the traffic; from is the revision at which the episode begins.
func (s *Session) start(parent context.Context, from int64) (*Load, error) {
	s.episode++
	l := &Load{Record: NewRecord(), session: s, From: from, values: fmt.Sprintf("%d.%d", s.Seed, s.episode)}
	var ctx, eyes context.Context
	ctx, l.stopClients = context.WithCancel(parent)
	eyes, l.stopWatchers = context.WithCancel(parent)
	var failed error
	number := 0
	// spawn starts a client that asks the given members.
	spawn := func(ctx context.Context, group *sync.WaitGroup, do func(context.Context, *client), members ...*cluster.Member) {
		number++
		c := &client{Load: l, number: number, members: members,
			random: rand.New(rand.NewPCG(s.Seed, uint64(s.episode*1000+number)))}
		for _, member := range members {
			conn, err := dial(member.ForClients())
			if err != nil {
				failed = errors.Join(failed, err)
				return
			}
			c.conns, l.conns = append(c.conns, conn), append(l.conns, conn)
		}
		c.next()
		group.Go(func() { do(ctx, c) })
	}
	for _, member := range s.Cluster.Members {
		spawn(eyes, &l.watchers, watch, member)
		for _, do := range []func(context.Context, *client){probeWrites, probeReads, probeSerializable} {
			spawn(ctx, &l.clients, do, member)
		}
		for range s.Mixers {
			spawn(ctx, &l.clients, mix, member)
		}
	}
	for _, do := range []func(context.Context, *client){s.leases.traffic, list, compact, writePairs, askHashes} {
		spawn(ctx, &l.clients, do, s.Cluster.Members...)
	}
	if failed != nil {
		l.finish()
		return nil, failed
	}
	return l, nil
}

// End stops the traffic and waits for the last answers; watchers go on.
func (l *Load) End() {
	l.stopClients()
	l.clients.Wait()
}

// finish ends the watchers too.
func (l *Load) finish() {
	l.End()
	l.stopWatchers()
	l.watchers.Wait()
	for _, conn := range l.conns {
		conn.Close()
	}
}

// dial opens a connection that reconnects at once, so that client backoff does not add to measured pauses.
func dial(endpoint string) (*grpc.ClientConn, error) {
	return grpc.NewClient(endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(limit),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<31-1)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: time.Second, Backoff: backoff.Config{
			BaseDelay: 10 * time.Millisecond, Multiplier: 1.2, MaxDelay: 50 * time.Millisecond}}))
}

// limit bounds a request, which outlives the end of the episode, so that few answers are thrown away.
func limit(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestLimit)
	defer cancel()
	return invoke(ctx, method, request, reply, conn, options...)
}

// client is one caller with connections of its own, one request at a time.
type client struct {
	*Load
	number int
	random *rand.Rand
	count  atomic.Int64
	// members are those that it asks, and conns the connections to them.
	members []*cluster.Member
	conns   []*grpc.ClientConn
	turn    int
	// through and conn are the member that it asks now.
	through string
	conn    *grpc.ClientConn
	kv      pb.KVClient
}

// next has the client ask the next of its members.
func (c *client) next() {
	i := c.turn % len(c.members)
	c.turn++
	c.through, c.conn, c.kv = c.members[i].Name, c.conns[i], pb.NewKVClient(c.conns[i])
}

// noSpace is etcd's error for a full disk. The outcome is known: the write did not happen.
const noSpace = "etcdserver: mvcc: database space exceeded"

func isNoSpace(err error) bool {
	return status.Code(err) == codes.ResourceExhausted && status.Convert(err).Message() == noSpace
}

// failed notes a write that ended in an error.
func (c *client) failed(ctx context.Context, o *operation, err error) {
	if isNoSpace(err) {
		c.refuse(o)
	}
	c.undecided(ctx, err)
}

// undecided notes an error that nothing explains; all others leave open whether the request took effect.
func (c *client) undecided(ctx context.Context, err error) {
	switch status.Code(err) {
	case codes.Unavailable, codes.Unknown, codes.DeadlineExceeded, codes.Canceled, codes.ResourceExhausted:
		process.Pause(ctx, retryPause)
	default:
		if !c.Unreadable.Load() || !isUnreadableValue(err) {
			c.fault("an answer that nothing explains, through %s: %v", c.through, err)
		}
	}
}

// deviceError is what a disk that is cut off gives for a read. Unlike a wrong checksum, it says nothing against the stored bytes.
const deviceError = "Input/output error"

// knownUnreadable is the refusal of a request that needs a value whose read has failed. The state machine gives it, and knows no cause.
const knownUnreadable = "is damaged or has not been fetched"

// isUnreadableValue is true of the errors that a value which cannot be read causes. A response that has begun is broken off.
func isUnreadableValue(err error) bool {
	if status.Code(err) == codes.DataLoss {
		return strings.Contains(err.Error(), deviceError) || strings.Contains(err.Error(), knownUnreadable)
	}
	return strings.Contains(err.Error(), "unexpected EOF")
}

func (c *client) operation(k kind, key string) *operation {
	return &operation{client: c.number, through: c.through, kind: k, key: key}
}

func (c *client) value() string {
	return fmt.Sprintf("%s.%d.%d", c.values, c.number, c.count.Add(1))
}

// Put puts a value of a length beside the load; its outcome is judged as that of any other put. Refused tells that the disk is
// full.
func (l *Load) Put(ctx context.Context, through *cluster.Member, key string, length int) (refused bool, err error) {
	conn, err := through.Dial()
	if err != nil {
		return false, err
	}
	defer conn.Close()
	o := &operation{through: through.Name, kind: put, key: key, value: fmt.Sprintf("%s.%d.", l.values, l.Now())}
	o.value += strings.Repeat(".", max(0, length-len(o.value)))
	l.begin(o)
	reply, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(o.value)})
	if isNoSpace(err) {
		l.refuse(o)
		return true, nil
	}
	if err == nil {
		l.answered(o, outcome{done: true, revision: reply.Header.Revision})
	}
	return false, err
}

// mix does everything that changes shared keys.
func mix(ctx context.Context, c *client) {
	for ctx.Err() == nil {
		key := fmt.Sprintf("shared/%d", c.random.IntN(sharedKeys))
		switch n := c.random.IntN(10); {
		case n < 3:
			c.put(ctx, c.operation(put, key))
		case n < 6:
			c.read(ctx, c.operation(get, key))
		case n < 9:
			c.swap(ctx, key)
		default:
			c.remove(ctx, key)
		}
		process.Pause(ctx, time.Duration(c.random.Int64N(int64(mixerPause))))
	}
}

// ask sends an operation's request and records the response.
func (c *client) ask(ctx context.Context, o *operation, send func() (outcome, error)) bool {
	c.begin(o)
	answer, err := send()
	if err != nil {
		c.failed(ctx, o, err)
		return false
	}
	c.answered(o, answer)
	return true
}

func (c *client) put(ctx context.Context, o *operation) bool {
	o.value = c.value()
	if o.probe {
		o.value += strings.Repeat(".", c.session.Padding)
	}
	return c.ask(ctx, o, func() (outcome, error) {
		reply, err := c.kv.Put(ctx, &pb.PutRequest{Key: []byte(o.key), Value: []byte(o.value)})
		return outcome{done: true, revision: reply.GetHeader().GetRevision()}, err
	})
}

func (c *client) read(ctx context.Context, o *operation) bool {
	return c.ask(ctx, o, func() (outcome, error) {
		reply, err := c.kv.Range(ctx, &pb.RangeRequest{Key: []byte(o.key), Serializable: o.kind == serializable})
		answer := outcome{revision: reply.GetHeader().GetRevision()}
		if len(reply.GetKvs()) > 0 {
			answer.shown = reply.Kvs[0]
		}
		return answer, err
	})
}

// swap reads a key and updates it with compare-and-swap.
func (c *client) swap(ctx context.Context, key string) {
	seen := c.operation(get, key)
	if !c.read(ctx, seen) {
		return
	}
	o := c.operation(swap, key)
	o.value, o.expected = c.value(), seen.shown.GetModRevision()
	c.txn(ctx, o, &pb.Compare{Key: []byte(key), Target: pb.Compare_MOD,
		TargetUnion: &pb.Compare_ModRevision{ModRevision: o.expected}})
}

// txn has the puts of an operation in one transaction.
func (c *client) txn(ctx context.Context, o *operation, compare ...*pb.Compare) {
	txn := &pb.TxnRequest{Compare: compare}
	for key, value := range o.puts() {
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}})
	}
	c.ask(ctx, o, func() (outcome, error) {
		reply, err := c.kv.Txn(ctx, txn)
		return outcome{done: reply.GetSucceeded(), revision: reply.GetHeader().GetRevision()}, err
	})
}

func (c *client) remove(ctx context.Context, key string) {
	c.ask(ctx, c.operation(remove, key), func() (outcome, error) {
		reply, err := c.kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte(key)})
		return outcome{done: reply.GetDeleted() > 0, revision: reply.GetHeader().GetRevision()}, err
	})
}

// writePairs puts two keys in one transaction, through one member after the other.
func writePairs(ctx context.Context, c *client) {
	for ; ctx.Err() == nil; c.next() {
		o := c.operation(pair, fmt.Sprintf("pair/%d", c.turn%pairs))
		o.value = c.value()
		c.txn(ctx, o)
		process.Pause(ctx, time.Duration(c.random.Int64N(int64(mixerPause))))
	}
}

// askHashes asks one member after the other for the hash of all it has at that moment.
func askHashes(ctx context.Context, c *client) {
	for ; ctx.Err() == nil; c.next() {
		reply, err := pb.NewMaintenanceClient(c.conn).HashKV(ctx, &pb.HashKVRequest{})
		if err != nil {
			c.undecided(ctx, err)
			continue
		}
		c.mu.Lock()
		c.highest = max(c.highest, reply.HashRevision)
		c.hashes = append(c.hashes, hash{c.through, reply.HashRevision, reply.CompactRevision, reply.Hash})
		c.mu.Unlock()
		process.Pause(ctx, hashPause)
	}
}

// probeWrites puts a key of its own.
func probeWrites(ctx context.Context, c *client) {
	c.probe(ctx, Writes, func() bool {
		o := c.operation(put, "probe/"+c.through)
		o.probe = true
		return c.put(ctx, o)
	})
}

func probeReads(ctx context.Context, c *client) { c.probeReads(ctx, Reads, get) }

func probeSerializable(ctx context.Context, c *client) {
	c.probeReads(ctx, SerializableReads, serializable)
}

func (c *client) probeReads(ctx context.Context, what string, k kind) {
	c.probe(ctx, what, func() bool {
		o := c.operation(k, fmt.Sprintf("shared/%d", c.count.Add(1)%sharedKeys))
		o.probe = true
		return c.read(ctx, o)
	})
}

// probe asks once a millisecond, or as soon as the last answer is there. When an answer is late the next request is sent
// beside it, so that one lost request does not hide that others are served again.
func (c *client) probe(ctx context.Context, what string, once func() bool) {
	open := make(chan struct{}, probesOpen)
	var group sync.WaitGroup
	defer group.Wait()
	for ctx.Err() == nil {
		next := time.Now().Add(cadence + c.session.Slack)
		open <- struct{}{}
		answered := make(chan struct{})
		group.Go(func() {
			if once() {
				c.Sign(what, c.through, c.Now())
			}
			<-open
			close(answered)
		})
		select {
		case <-answered:
		case <-time.After(late):
		}
		process.Pause(ctx, time.Until(next))
	}
}

// watch records every event since the episode's beginning, through one member, and goes on where it was whenever
// that member comes back.
func watch(ctx context.Context, c *client) {
	for ctx.Err() == nil {
		from := max(c.From, c.reached(c.through)) + 1
		err := c.watchFrom(ctx, from)
		c.mu.Lock()
		c.watchesEnded++
		c.mu.Unlock()
		if ctx.Err() == nil && err != nil {
			c.undecided(ctx, err)
		}
	}
}

func (c *client) watchFrom(ctx context.Context, from int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := cluster.OpenWatch(ctx, c.conn, from)
	if err != nil {
		return err
	}
	for {
		reply, err := stream.Recv()
		if err != nil {
			return err
		}
		if reply.Canceled {
			if !c.Unreadable.Load() || !strings.Contains(reply.CancelReason, deviceError) {
				c.fault("the watch from %d through %s was canceled: %v", from, c.through, reply)
			}
			process.Pause(ctx, 100*time.Millisecond)
			return nil
		}
		c.session.leases.observe(reply.Events, c.Record)
		revision := reply.Header.GetRevision()
		if reply.Created {
			revision = 0
		}
		c.saw(c.through, revision, reply.Events)
	}
}
