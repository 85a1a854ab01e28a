package light

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// echo answers a range with its key, repeated to fill many frames.
type echo struct{ pb.UnimplementedKVServer }

func (echo) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if len(r.Key) == 0 {
		return nil, status.Error(codes.InvalidArgument, "no key")
	}
	return &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Value: []byte(strings.Repeat(string(r.Key), 10))}}}, nil
}

func TestCallsBeyondTheServersLimitsGetTheirOwnResponses(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterKVServer(server, echo{})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	conn, err := Dial(listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	var ended sync.WaitGroup
	for n := range 200 {
		key := strings.Repeat(string(rune('a'+n%26)), n*50)
		var response pb.RangeResponse
		ended.Add(1)
		conn.Send(&Call{Method: pb.KV_Range_FullMethodName, Request: &pb.RangeRequest{Key: []byte(key)},
			OnMessage: func(message []byte) { _ = proto.Unmarshal(message, &response) },
			OnEnd: func(err error) {
				defer ended.Done()
				if key == "" {
					if err == nil || err.Error() != "status 3: no key" {
						t.Errorf("an empty key gives %v", err)
					}
				} else if err != nil || len(response.Kvs) != 1 || string(response.Kvs[0].Value) != strings.Repeat(key, 10) {
					t.Errorf("call %d has another response: %v", n, err)
				}
			}})
	}
	conn.Flush()
	ended.Wait()
}
