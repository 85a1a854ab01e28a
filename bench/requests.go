package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"conformance/harness/must"
	"conformance/harness/process"
)

// requests are the scenarios for every target, on 10,000 keys with values of 256 bytes.
var requests = []scenario{
	{Name: "fill", Setup: true, Run: fill},
	{Name: "put, 1 client", Run: loop(1, (*System).put)},
	{Name: "put, 256 clients", Run: loop(256, (*System).put)},
	{Name: "transaction of 4 puts, 256 clients", Not: kine, Run: loop(256, (*System).putFour)},
	{Name: "kube-apiserver's update, 256 clients", Run: loop(256, (*System).update)},
	{Name: "linearizable get, 1 client", Run: loop(1, get(false))},
	{Name: "linearizable get, 256 clients", Run: loop(256, get(false))},
	{Name: "serializable get, 256 clients", Not: kine, Run: loop(256, get(true))},
	{Name: "watch, 1,000 watchers", Not: kine, Run: watch},
	{Name: "idle", Run: idle},
}

// puts have their like in a storage system without any server before it.
var puts = requests[1:3]

// kine does not have all that etcd has.
var kine = []string{"kine"}

// loop has clients send one request after the other.
func loop(clients int, send send) run {
	return func(ctx context.Context, s *System) []Figure {
		return s.measure(ctx, clients, func(ctx context.Context, r Request) error { return send(s, ctx, r) })
	}
}

const namespaces = 50

// key has 73 bytes in the shape of Kubernetes' own.
func key(n int) []byte {
	return fmt.Appendf(nil, "/registry/pods/namespace-%03d/workload-7d4b9c6f5-%025d", n%namespaces, n)
}

// noise is text that hardly compresses.
var noise = func() []byte {
	text := make([]byte, 1<<20)
	for i := range text {
		text[i] = byte(32 + rand.IntN(90))
	}
	return text
}()

func randomBytes(size int) []byte {
	start := rand.IntN(len(noise) - size)
	return noise[start : start+size]
}

// value is one for a key, always of the same size.
func (s *System) value(n int) []byte { return randomBytes(s.least + n*7919%(s.most-s.least+1)) }

func (s *System) put(ctx context.Context, r Request) error {
	if s.bare != nil {
		return s.bare(ctx)
	}
	n := rand.IntN(s.keys)
	_, err := pb.NewKVClient(r.Conn).Put(ctx, &pb.PutRequest{Key: key(n), Value: s.value(n)})
	return err
}

func (s *System) putFour(ctx context.Context, r Request) error {
	n := rand.IntN(s.keys - 3)
	return s.putAll(ctx, r.Conn, n, n+1, n+2, n+3)
}

// putAll puts keys in one transaction.
func (s *System) putAll(ctx context.Context, conn *grpc.ClientConn, numbers ...int) error {
	txn := &pb.TxnRequest{}
	for _, n := range numbers {
		txn.Success = append(txn.Success, putOp(key(n), s.value(n)))
	}
	_, err := pb.NewKVClient(conn).Txn(ctx, txn)
	return err
}

func putOp(key, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}
}

func get(serializable bool) send {
	return func(s *System, ctx context.Context, r Request) error {
		key := key(rand.IntN(s.keys))
		reply, err := pb.NewKVClient(r.Conn).Range(ctx, &pb.RangeRequest{Key: key, Serializable: serializable})
		// A member that lags may show an old value, but every key was there long before.
		if err == nil && len(reply.Kvs) != 1 {
			err = fmt.Errorf("%s is not there", key)
		}
		return err
	}
}

// fill creates the keys by themselves, which is how kine wants it.
func fill(ctx context.Context, s *System) []Figure {
	s.keys, s.least, s.most = 10_000, 256, 256
	d := Drive{Clients: 64, Requests: s.keys}
	result := s.drive(ctx, d, func(s *System, ctx context.Context, r Request) error {
		return s.writeGuarded(ctx, r.Conn, key(r.Number), s.value(r.Number))
	})
	return []Figure{seconds("time", result.Took)}
}

// update changes one of sixteen keys that no other client changes. They are spread over the store.
func (s *System) update(ctx context.Context, r Request) error {
	const each = 16
	n := (r.Client*each + r.Number%each) * (s.keys / 256 / each)
	return s.writeGuarded(ctx, r.Conn, key(n), s.value(n))
}

// writeGuarded is kube-apiserver's way to write: a put if the key still has the revision that was seen last, and a get
// otherwise, after which it tries again.
func (s *System) writeGuarded(ctx context.Context, conn *grpc.ClientConn, key, value []byte) error {
	last, _ := s.revisions.LoadOrStore(string(key), int64(0))
	seen := last.(int64)
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}
	failed := errors.New("twenty conflicts in a row")
	for range 20 {
		unchanged := &pb.Compare{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: seen}}
		reply, err := pb.NewKVClient(conn).Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{unchanged},
			Success: []*pb.RequestOp{putOp(key, value)}, Failure: []*pb.RequestOp{get}})
		if status.Code(err) == codes.Unavailable {
			// A busy server may have done it all the same, which the next try finds out.
			failed = err
			continue
		}
		if err != nil {
			return err
		}
		if reply.Succeeded {
			s.revisions.Store(string(key), reply.Header.Revision)
			return nil
		}
		found := reply.Responses[0].GetResponseRange().GetKvs()
		if len(found) == 0 {
			return fmt.Errorf("%s was acknowledged and is lost", key)
		}
		seen = found[0].ModRevision
	}
	return failed
}

// unused is how many times longer than others the scenarios last in which little happens.
const unused = 4

// idle measures a target without clients.
func idle(ctx context.Context, s *System) []Figure {
	return s.cost(ctx, "s", func() float64 {
		process.Pause(ctx, unused*s.Each)
		must.Do(ctx.Err())
		return unused * s.Each.Seconds()
	})
}
