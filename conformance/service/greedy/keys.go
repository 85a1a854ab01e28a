package greedy

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// maxOperations is the default of --max-txn-ops.
const maxOperations = 128

func (g *growth) put(ctx context.Context, key []byte, valueSize int) error {
	return errorOf(pb.NewKVClient(g.conn).Put(ctx, &pb.PutRequest{Key: key, Value: g.noise[:valueSize]}))
}

// puts are those of the nth batch of new keys.
func (g *growth) puts(n, count, valueSize int) (operations []*pb.RequestOp) {
	for i := range count {
		put := &pb.PutRequest{Key: g.key(n*count+i, 0), Value: g.noise[:valueSize]}
		operations = append(operations, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	return operations
}

func (g *growth) transact(ctx context.Context, operations []*pb.RequestOp) error {
	return errorOf(pb.NewKVClient(g.conn).Txn(ctx, &pb.TxnRequest{Success: operations}))
}

func smallKeys(ctx context.Context, g *growth) {
	size := g.between(0, 32)
	g.repeat(ctx, 8, func(n int) error { return g.transact(ctx, g.puts(n, maxOperations, size)) })
}

func longKeys(ctx context.Context, g *growth) {
	length := g.between(16*kiB, 512*kiB)
	g.repeat(ctx, 8, func(n int) error { return g.put(ctx, g.key(n, length), 0) })
}

func largeValues(ctx context.Context, g *growth) {
	size := g.between(128*kiB, miB)
	g.repeat(ctx, 8, func(n int) error { return g.put(ctx, g.key(n, 0), size) })
}

// history writes the same keys again and again, and never compacts.
func history(ctx context.Context, g *growth) {
	operations := g.puts(0, maxOperations, g.between(0, 512))
	g.repeat(ctx, 8, func(int) error { return g.transact(ctx, operations) })
}

func largeRequests(ctx context.Context, g *growth) {
	size := g.between(128*kiB, 384*kiB)
	g.awaitFlood(ctx)
	g.repeat(ctx, 2000, func(n int) error { return g.put(ctx, g.key(n%16, 0), size) })
}

// transactions nests them, so that each has thousands of operations. Every second one writes, and the others read what was written.
func transactions(ctx context.Context, g *growth) {
	const width = maxOperations/2 - 1
	key, end := g.ownRange()
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key, RangeEnd: end, Limit: 4}}}
	var reads []*pb.RequestOp
	for range width {
		reads = append(reads, read)
	}

	size := g.between(0, 256)
	g.awaitFlood(ctx)
	g.repeat(ctx, 32, func(n int) error {
		var outer []*pb.RequestOp
		for i := range width {
			inner := &pb.TxnRequest{Success: reads}
			if n%2 == 1 {
				inner.Success = g.puts(n*width+i, width, size)
			}
			outer = append(outer, &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: inner}})
		}
		return g.transact(ctx, outer)
	})
}
