package bench

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"conformance/harness/must"
)

// largeStore measures what it costs to hold many keys, to list them, and to start with them.
func largeStore(keys int) []scenario {
	return []scenario{
		{Name: "load", Setup: true, Run: func(ctx context.Context, s *System) []Figure {
			s.least, s.most = 512, 512
			s.load(ctx, keys)
			return s.memory(ctx)
		}},
		{Name: "count all", Run: loop(1, listSome(&pb.RangeRequest{CountOnly: true}))},
		{Name: "list the first 500", Run: loop(1, listSome(&pb.RangeRequest{Limit: 500}))},
		{Name: "list all", Run: func(ctx context.Context, s *System) []Figure {
			before := s.server.Usage().Resident
			must.Do(s.server.Process().ForgetPeak())
			result := s.drive(ctx, Drive{Clients: 1, Requests: 3}, (*System).listAll)
			return []Figure{{"time", "s", result.Percentile(50) / 1000},
				megabytes("additional memory", s.server.Usage().PeakResident-before)}
		}},
		{Name: "put beside such lists", Run: func(ctx context.Context, s *System) []Figure {
			return s.putBeside(ctx, Drive{Clients: 4}, func(ctx context.Context) {
				s.drive(ctx, Drive{Clients: 1, Lasts: s.Each}, (*System).listAll)
			}).Figures()
		}},
		{Name: "restart", Run: restart},
	}
}

// load creates keys up to a number, 64 in a transaction.
func (s *System) load(ctx context.Context, keys int) {
	const each = 64
	first := s.keys
	s.keys = keys
	d := Drive{Clients: 64, Requests: (keys - first + each - 1) / each}
	s.drive(ctx, d, func(s *System, ctx context.Context, r Request) error {
		var numbers []int
		for n := first + r.Number*each; n < min(keys, first+(r.Number+1)*each); n++ {
			numbers = append(numbers, n)
		}
		return s.putAll(ctx, r.Conn, numbers...)
	})
}

// listSome asks for every key, but not to be shown all.
func listSome(limited *pb.RangeRequest) send {
	limited.Key, limited.RangeEnd = []byte{0}, []byte{0}
	return func(s *System, ctx context.Context, r Request) error {
		reply, err := pb.NewKVClient(r.Conn).Range(ctx, limited)
		if err == nil && reply.Count != int64(s.keys) {
			err = fmt.Errorf("%d keys are counted instead of %d", reply.Count, s.keys)
		}
		return err
	}
}

// listAll lists all keys in one response. It does not decode the response, to exclude the client's cost.
func (s *System) listAll(ctx context.Context, r Request) error {
	size, everything := 0, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	err := r.Conn.Invoke(ctx, pb.KV_Range_FullMethodName, everything, &size, grpc.ForceCodecV2(opaque{}))
	if err == nil && size < s.keys*(64+s.least) {
		err = fmt.Errorf("the list of %d keys has only %d bytes", s.keys, size)
	}
	return err
}

// opaque takes a response as its bytes and only counts them.
type opaque struct{}

func (opaque) Name() string { return "opaque" }

func (opaque) Marshal(v any) (mem.BufferSlice, error) { return encoding.GetCodecV2("proto").Marshal(v) }

func (opaque) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*int) = data.Len()
	return nil
}
