package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"conformance/harness/must"
)

// probeRate is how many small requests of each kind are due in a second.
const probeRate = 100

// expensiveRequests measures how long small requests take while two clients repeat a request that costs much.
func expensiveRequests(keys int) []scenario {
	everything := []byte{0}
	list := &pb.RangeRequest{Key: everything, RangeEnd: everything}
	sorted := &pb.RangeRequest{Key: everything, RangeEnd: everything, Limit: 1,
		SortTarget: pb.RangeRequest_VALUE, SortOrder: pb.RangeRequest_DESCEND}
	conditions := slices.Repeat([]*pb.Compare{{Key: everything, RangeEnd: everything, Target: pb.Compare_VALUE,
		Result: pb.Compare_NOT_EQUAL, TargetUnion: &pb.Compare_Value{Value: []byte("x")}}}, 8)
	write := []*pb.RequestOp{putOp([]byte("/marker"), []byte("set"))}
	lists := slices.Repeat([]*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: list}}}, 4)

	return []scenario{
		{Name: "load", Setup: true, Run: func(ctx context.Context, s *System) []Figure {
			s.least, s.most = 512, 512
			s.load(ctx, keys)
			s.settle(ctx, 30*time.Second)
			return nil
		}},
		{Name: "list", Run: probeBeside(pb.KV_Range_FullMethodName, list)},
		{Name: "sort by value", Run: probeBeside(pb.KV_Range_FullMethodName, sorted)},
		{Name: "8 conditions", Run: probeBeside(pb.KV_Txn_FullMethodName, &pb.TxnRequest{Compare: conditions})},
		{Name: "8 conditions and a put",
			Run: probeBeside(pb.KV_Txn_FullMethodName, &pb.TxnRequest{Compare: conditions, Success: write})},
		{Name: "4 lists and a put",
			Run: probeBeside(pb.KV_Txn_FullMethodName, &pb.TxnRequest{Success: slices.Concat(lists, write)})},
		{Name: "hash", Run: probeBeside(pb.Maintenance_HashKV_FullMethodName, &pb.HashKVRequest{})},
		{Name: "put of 1 MiB", Run: probeBeside(pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte("/large"), Value: noise})},
	}
}

// probe is a small request that must not wait for an expensive one.
type probe struct {
	name string
	send func(context.Context) error
}

// probeBeside repeats a request, and reports the p99 of each probe meanwhile.
func probeBeside(method string, request any) run {
	return func(ctx context.Context, s *System) []Figure {
		conns := Conns{must.Get(s.server.Dial()), must.Get(s.server.Dial())}
		defer conns.Close()
		busy, other := conns[0], conns[1]
		group, ctx := errgroup.WithContext(ctx)
		probes := []probe{
			{"/livez", s.probeLiveness},
			{"keep-alive on the same connection", renewal(ctx, busy)},
			{"get on the same connection", s.probeGet(busy)},
			{"get on another", s.probeGet(other)},
		}

		var expensive Result
		group.Go(func() (err error) {
			expensive, err = Drive{Clients: 2, Lasts: s.Each}.Run(ctx, nil, func(ctx context.Context, _ Request) error {
				return unlessTimedOut(busy.Invoke(ctx, method, request, new(int), grpc.ForceCodecV2(opaque{})))
			})
			return err
		})
		figures := make([]Figure, len(probes))
		for i, probe := range probes {
			group.Go(func() error {
				drive := Drive{Clients: 1, Lasts: s.Each, Rate: probeRate}
				result, err := drive.Run(ctx, nil, func(ctx context.Context, _ Request) error {
					return unlessTimedOut(probe.send(ctx))
				})
				figures[i] = Figure{probe.name + ", p99", "ms", result.Percentile(99)}
				return err
			})
		}
		must.Do(group.Wait())
		return append(figures, Figure{"the request itself, p50", "ms", expensive.Percentile(50)})
	}
}

// unlessTimedOut drops the error of a server that gave up waiting. The time until then counts as the latency.
func unlessTimedOut(err error) error {
	if status.Convert(err).Message() == "etcdserver: request timed out" {
		return nil
	}
	return err
}

func (s *System) probeLiveness(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.server.Endpoint+"/livez", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err = io.Copy(io.Discard, response.Body); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("/livez answers %s", response.Status)
	}
	return err
}

func (s *System) probeGet(conn *grpc.ClientConn) func(context.Context) error {
	return func(ctx context.Context) error { return get(false)(s, ctx, Request{Conn: conn}) }
}

// renewal grants a lease, and returns a function that renews it.
func renewal(ctx context.Context, conn *grpc.ClientConn) func(context.Context) error {
	client := pb.NewLeaseClient(conn)
	lease := must.Get(client.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 600}))
	stream := must.Get(client.LeaseKeepAlive(ctx))
	return func(context.Context) error {
		if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID}); err != nil {
			return err
		}
		reply, err := stream.Recv()
		if err == nil && reply.TTL <= 0 {
			err = errors.New("the lease has expired")
		}
		return err
	}
}
