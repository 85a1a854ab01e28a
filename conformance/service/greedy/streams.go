package greedy

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
)

// These ways open calls and do not end them. The limits bound the judge's own memory.
const (
	mostStreams = 100_000
	mostWaiting = 30_000
	mostUnread  = 4000
)

// watch adds a watcher to a stream.
func watch(stream pb.Watch_WatchClient, key []byte) error {
	// If this fails, the stream has ended, and receiving tells why.
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}}})
	response, err := stream.Recv()
	if err == nil && response.Canceled {
		return fmt.Errorf("%w: %s", errWatcherRefused, response.CancelReason)
	}
	return err
}

func watchStreams(ctx context.Context, g *growth) {
	g.upTo(ctx, 64, mostStreams, func(n int) error {
		stream, err := pb.NewWatchClient(g.conn).Watch(ctx)
		if err != nil {
			return err
		}
		return watch(stream, g.key(n, 0))
	})
}

// watchers adds them to a few streams, which the workers pass around.
func watchers(ctx context.Context, g *growth) {
	const streams = 32
	idle, length := make(chan pb.Watch_WatchClient, streams), g.between(0, 32*kiB)
	g.repeat(ctx, streams, func(n int) (err error) {
		var stream pb.Watch_WatchClient
		select {
		case stream = <-idle:
		default:
			if stream, err = pb.NewWatchClient(g.conn).Watch(ctx); err != nil {
				return err
			}
		}

		err = watch(stream, g.key(n, length))
		if stream.Context().Err() == nil {
			idle <- stream
		}
		return err
	})
}

func keepAlives(ctx context.Context, g *growth) {
	lease := g.lease(ctx)
	g.upTo(ctx, 64, mostStreams, func(int) error {
		stream, err := pb.NewLeaseClient(g.conn).LeaseKeepAlive(ctx)
		if err != nil {
			return err
		}
		// If this fails, the stream has ended, and receiving tells why.
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: lease})
		return errorOf(stream.Recv())
	})
}

func locks(ctx context.Context, g *growth) {
	name, holder, waiter := g.key(0, g.between(0, 8*kiB)), g.lease(ctx), g.lease(ctx)
	g.prepare(ctx, func() error {
		return errorOf(v3lockpb.NewLockClient(g.conn).Lock(ctx, &v3lockpb.LockRequest{Name: name, Lease: holder}))
	})
	g.abandon(ctx, mostWaiting, v3lockpb.Lock_Lock_FullMethodName, &v3lockpb.LockRequest{Name: name, Lease: waiter}, readAll)
}

// elect makes an election that has a leader, and returns its name.
func (g *growth) elect(ctx context.Context) []byte {
	request := &v3electionpb.CampaignRequest{Name: g.key(0, 0), Lease: g.lease(ctx)}
	g.prepare(ctx, func() error { return errorOf(v3electionpb.NewElectionClient(g.conn).Campaign(ctx, request)) })
	return request.Name
}

func campaigns(ctx context.Context, g *growth) {
	request := &v3electionpb.CampaignRequest{Name: g.elect(ctx), Lease: g.lease(ctx), Value: g.noise[:g.between(0, 8*kiB)]}
	g.abandon(ctx, mostWaiting, v3electionpb.Election_Campaign_FullMethodName, request, readAll)
}

func observers(ctx context.Context, g *growth) {
	g.abandon(ctx, mostWaiting, v3electionpb.Election_Observe_FullMethodName, &v3electionpb.LeaderRequest{Name: g.elect(ctx)}, readAll)
}

// stock writes a few megabytes to read, and replaces them during the flood, so that each unread response has a revision of its own.
func (g *growth) stock(ctx context.Context) {
	const batches = 8
	write := func(n int) error { return g.transact(ctx, g.puts(n%batches, maxOperations, 4*kiB)) }
	g.upTo(ctx, 1, batches, write)
	g.awaitFlood(ctx)
	g.background.Go(func() { g.repeat(ctx, 1, write) })
}

func unreadRanges(ctx context.Context, g *growth) {
	key, end := g.ownRange()
	request := &pb.RangeRequest{Key: key, RangeEnd: end}
	if g.random.IntN(2) == 0 {
		request.SortTarget, request.SortOrder = pb.RangeRequest_VALUE, pb.RangeRequest_DESCEND
	}
	g.stock(ctx)
	g.abandon(ctx, mostUnread, pb.KV_Range_FullMethodName, request, readNothing)
}

func unreadSnapshots(ctx context.Context, g *growth) {
	g.stock(ctx)
	g.abandon(ctx, mostUnread, pb.Maintenance_Snapshot_FullMethodName, &pb.SnapshotRequest{}, readNothing)
}

// readAll drops the responses of a call, and returns its end.
func readAll(call grpc.ClientStream) error {
	for {
		if err := call.RecvMsg(&emptypb.Empty{}); err != nil {
			return err
		}
	}
}

// readNothing returns the error of a call that is refused, which gRPC does without headers. It leaves any other call alone.
func readNothing(call grpc.ClientStream) error {
	if headers, _ := call.Header(); headers != nil {
		return nil
	}
	return readAll(call)
}
