package bench

import (
	"context"
	"fmt"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"conformance/harness/cluster"
	"conformance/harness/must"
)

// renewLeases keeps 256 leases alive, each on a stream of its own.
func renewLeases(ctx context.Context, s *System) []Figure {
	const ttl = 600
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	leases := make([]struct {
		id     int64
		stream pb.Lease_LeaseKeepAliveClient
	}, 256)
	return s.measure(ctx, len(leases), func(_ context.Context, r Request) error {
		lease := &leases[r.Client]
		if lease.stream == nil {
			client := pb.NewLeaseClient(r.Conn)
			granted, err := client.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: ttl})
			if err != nil {
				return err
			}
			lease.id = granted.ID
			if lease.stream, err = client.LeaseKeepAlive(ctx); err != nil {
				return err
			}
		}
		if err := lease.stream.Send(&pb.LeaseKeepAliveRequest{ID: lease.id}); err != nil {
			return err
		}
		reply, err := lease.stream.Recv()
		if err == nil && reply.TTL != ttl {
			err = fmt.Errorf("lease %x has a TTL of %d", lease.id, reply.TTL)
		}
		return err
	})
}

// Every event goes to a thousand watchers. At this many puts a second, nothing queues.
const (
	watchStreams      = 100
	watchersPerStream = 10
	watchedPuts       = 50
)

// watch measures from the sending of a put to its event at each watcher of the key.
func watch(ctx context.Context, s *System) []Figure {
	conns := must.Get(Connect(watchStreams, s.servers))
	defer conns.Close()
	key := []byte("/registry/watched")
	sent := make([]time.Time, max(1, int(s.Each.Seconds()*watchedPuts)))
	latencies := make([][]time.Duration, watchStreams)
	receiving, streams := errgroup.WithContext(ctx)
	for i := range watchStreams {
		stream := must.Get(openWatchers(streams, conns[i%len(conns)], key))
		receiving.Go(func() (err error) {
			latencies[i], err = receive(stream, sent)
			return err
		})
	}
	var result Result
	costs := s.cost(ctx, "event", func() float64 {
		for n := range sent {
			sent[n] = time.Now()
			must.Get(pb.NewKVClient(conns[0]).Put(ctx, &pb.PutRequest{Key: key, Value: []byte(strconv.Itoa(n))}))
			time.Sleep(time.Second / watchedPuts)
		}
		must.Do(receiving.Wait())
		result = NewResult(0, latencies...)
		return float64(len(result.Latencies))
	})
	return append(result.Figures(), costs...)
}

// openWatchers opens a stream and waits until its watchers stand.
func openWatchers(ctx context.Context, conn *grpc.ClientConn, key []byte) (pb.Watch_WatchClient, error) {
	create := &pb.WatchCreateRequest{Key: key}
	stream, err := cluster.Watch(ctx, conn, create)
	for n := 1; err == nil && n < watchersPerStream; n++ {
		err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	}
	for created := 0; err == nil && created < watchersPerStream; created++ {
		_, err = stream.Recv()
	}
	return stream, err
}

// receive returns the latency of each event. Every watcher must get every event once and in order.
func receive(stream pb.Watch_WatchClient, sent []time.Time) (latencies []time.Duration, err error) {
	next := map[int64]int{}
	for len(latencies) < watchersPerStream*len(sent) {
		reply, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		for _, event := range reply.Events {
			n := next[reply.WatchId]
			if string(event.Kv.Value) != strconv.Itoa(n) {
				return nil, fmt.Errorf("event %d of a watcher is that of put %s", n, event.Kv.Value)
			}
			latencies = append(latencies, time.Since(sent[n]))
			next[reply.WatchId]++
		}
	}
	return latencies, nil
}
