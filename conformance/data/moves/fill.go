package moves

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"conformance/harness/must"
)

const (
	firstID   = 0x10000
	bigValue  = 200_000
	bigValues = 20
)

func keyOf(n int) []byte {
	return fmt.Appendf(nil, "/registry/kind-%02d/namespace-%03d/object-%08d", n%17, n%211, n)
}

func valueOf(random *rand.Rand) []byte {
	v := make([]byte, random.IntN(100))
	for i := range v {
		v[i] = byte(random.Uint32())
	}
	return v
}

// spread calls do for every number below n, from several callers at once.
func spread(n int, do func(int) error) {
	var group errgroup.Group
	group.SetLimit(8)
	for i := range n {
		group.Go(func() error { return do(i) })
	}
	must.Do(group.Wait())
}

func put(key, value []byte, lease int64) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value, Lease: lease}}}
}

func remove(key, end []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key, RangeEnd: end}}}
}

func (s *side) txn(ops ...*pb.RequestOp) error {
	_, err := s.Txn(s.ctx(), &pb.TxnRequest{Success: ops})
	return err
}

// fill simulates an aged store. It creates all keys, then overwrites, deletes and recreates them, with leases and a compaction
// halfway.
func (s *side) fill(keys int, seed uint64) {
	const perTxn = 100
	spread((keys+perTxn-1)/perTxn, func(batch int) error {
		random := rand.New(rand.NewPCG(seed, uint64(batch)))
		var ops []*pb.RequestOp
		for n := batch * perTxn; n < min(keys, (batch+1)*perTxn); n++ {
			ops = append(ops, put(keyOf(n), valueOf(random), 0))
		}
		return s.txn(ops...)
	})
	leases := max(keys/1000, 10)
	spread(leases, func(n int) error {
		_, err := s.LeaseGrant(s.ctx(), &pb.LeaseGrantRequest{ID: int64(firstID + n), TTL: int64(100_000 + n)})
		return err
	})
	s.change(keys, leases, seed+1)
	// Compact the older half of the changes.
	now := must.Get(s.Range(s.ctx(), &pb.RangeRequest{Key: []byte("x"), CountOnly: true})).Header.Revision
	must.Get(s.Compact(s.ctx(), &pb.CompactionRequest{Revision: now - int64(keys/20), Physical: true}))
	s.change(keys, leases, seed+2)
	s.corners()
}

// change makes a tenth of the keys' number of transactions of four changes, each to another key;
// every fifth is a single request, so that revisions with and without companions mix.
func (s *side) change(keys, leases int, seed uint64) {
	spread(keys/10, func(batch int) error {
		random := rand.New(rand.NewPCG(seed, uint64(batch)))
		op := func(n int) *pb.RequestOp {
			switch random.IntN(10) {
			case 0, 1, 2:
				return remove(keyOf(n), nil)
			case 3:
				return put(keyOf(n), valueOf(random), int64(firstID+random.IntN(leases)))
			default:
				return put(keyOf(n), valueOf(random), 0)
			}
		}
		if batch%5 > 0 {
			// Each key is of another quarter, since a transaction may put a key only once.
			quarter := keys / 4
			return s.txn(op(random.IntN(quarter)), op(quarter+random.IntN(quarter)), op(2*quarter+random.IntN(quarter)),
				op(3*quarter+random.IntN(quarter)))
		}
		one := op(random.IntN(keys))
		var err error
		if put := one.GetRequestPut(); put != nil {
			_, err = s.Put(s.ctx(), put)
		} else {
			_, err = s.DeleteRange(s.ctx(), one.GetRequestDeleteRange())
		}
		return err
	})
}

// corners writes edge cases: large values, binary keys, a range deletion, a key that is put and deleted, a revoked lease with
// keys.
func (s *side) corners() {
	for n := range bigValues {
		must.Do(s.txn(put(fmt.Appendf(nil, "big/%d", n), bytes.Repeat([]byte{byte(n)}, bigValue), 0),
			put([]byte{0, byte(n)}, nil, 0), put([]byte{0xff, 0xff, byte(n)}, []byte{0}, firstID),
			put(fmt.Appendf(nil, "range/%d", n), nil, 0)))
	}
	must.Do(s.txn(remove([]byte("range/"), []byte("range0")), put([]byte("short"), nil, 0)))
	must.Do(s.txn(remove([]byte("short"), nil)))
	must.Do(s.txn(put([]byte("short"), []byte("again"), firstID+1)))
	must.Do(s.txn(put([]byte("with the lease"), nil, firstID+2)))
	must.Get(s.LeaseRevoke(s.ctx(), &pb.LeaseRevokeRequest{ID: firstID + 2}))
}

// nextWrites puts a new key and an existing one, and returns their revisions. It is the last step of a stage.
func (s *side) nextWrites(old []byte) (all string) {
	for _, key := range [][]byte{[]byte("a key of its own"), old} {
		reply := must.Get(s.Put(s.ctx(), &pb.PutRequest{Key: key, Value: []byte("v"), PrevKv: true}))
		read := must.Get(s.Range(s.ctx(), &pb.RangeRequest{Key: key}))
		all += fmt.Sprintf("%d, before %s; %s; ", reply.Header.Revision, line(reply.PrevKv), line(read.Kvs[0]))
	}
	return all
}

// acknowledged is a write whose success a client has seen.
type acknowledged struct {
	key, value string
	revision   int64
}

// deleted is the value of a key that is not there.
const deleted = "deleted"

// writeUntilKilled kills the server during concurrent puts and deletes, and returns the acknowledged ones.
func (s *side) writeUntilKilled() []acknowledged {
	var all [16][]acknowledged
	var group sync.WaitGroup
	for me := range all {
		group.Go(func() {
			for n := 0; ; n++ {
				done := acknowledged{key: fmt.Sprintf("killed/%d/%d", me, n%50), value: fmt.Sprintf("%d.%d", me, n)}
				if n%50 == 49 {
					// This key is always there: the range before it was put in this round.
					done.key, done.value = fmt.Sprintf("killed/%d/0", me), deleted
					reply, err := s.DeleteRange(s.ctx(), &pb.DeleteRangeRequest{Key: []byte(done.key)})
					if err != nil {
						return
					}
					done.revision = reply.Header.Revision
				} else {
					reply, err := s.Put(s.ctx(), &pb.PutRequest{Key: []byte(done.key), Value: []byte(done.value)})
					if err != nil {
						return
					}
					done.revision = reply.Header.Revision
				}
				all[me] = append(all[me], done)
			}
		})
	}
	time.Sleep(3 * time.Second)
	s.Server.Kill()
	group.Wait()
	s.conn.Close()
	return slices.Concat(all[:]...)
}
