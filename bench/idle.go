package bench

import (
	"context"
	"flag"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"conformance/harness/cluster"
	"conformance/harness/must"
)

// Idle is the area bench-idle: the memory that streams and connections take on which nothing happens.
func Idle(ctx context.Context) error {
	connections := flag.Int("connections", 100, "connections with 1,000 streams each; a hundred times as many have none")
	o := Parse(1, 5*time.Second, map[string]string{"connections": "5"})
	start := func(_ context.Context, target string) (*System, error) { return o.startServer(target, nil) }
	// A server that has given memory back to the system would need less for the next kind, so each kind has a server of
	// its own.
	_, err := Benchmark[*System]{Options: o, Targets: Both, Suites: []suite{
		{Name: "watch streams", Start: start, Scenarios: idleMemory(*connections, 1000, openWatch)},
		{Name: "keep-alive streams", Start: start, Scenarios: idleMemory(*connections, 1000, openKeepAlive)},
		{Name: "connections", Start: start, Scenarios: idleMemory(*connections*100, 1, connect)},
	}}.Run(ctx)
	return err
}

// idleMemory opens something on every connection so many times, and gives the memory that the server needs for each.
func idleMemory(connections, times int, open func(context.Context, *grpc.ClientConn) error) []scenario {
	return []scenario{{Name: fmt.Sprint(connections * times), Run: func(ctx context.Context, s *System) []Figure {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		before := s.server.Usage().Anonymous
		var opening errgroup.Group
		opening.SetLimit(16)
		for range connections {
			opening.Go(func() error {
				conn, err := s.server.Dial()
				if err != nil {
					return err
				}
				context.AfterFunc(ctx, func() { conn.Close() })
				for range times {
					if err := open(ctx, conn); err != nil {
						return err
					}
				}
				return nil
			})
		}
		must.Do(opening.Wait())
		bytes := float64(s.server.Usage().Anonymous-before) / float64(connections*times)
		return []Figure{{"memory of each", "KiB", bytes / 1024}}
	}}}
}

func openWatch(ctx context.Context, conn *grpc.ClientConn) error {
	stream, err := cluster.Watch(ctx, conn, &pb.WatchCreateRequest{Key: []byte("idle")})
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

// openKeepAlive renews a nonexistent lease once. The stream and its memory remain.
func openKeepAlive(ctx context.Context, conn *grpc.ClientConn) error {
	stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
	if err == nil {
		err = stream.Send(&pb.LeaseKeepAliveRequest{ID: 1})
	}
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

func connect(ctx context.Context, conn *grpc.ClientConn) error {
	conn.Connect()
	for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
		if !conn.WaitForStateChange(ctx, state) {
			return ctx.Err()
		}
	}
	return nil
}
