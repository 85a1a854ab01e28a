package service

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// The flood comes from a process of its own. Otherwise the neighbours' times would include its garbage collection and the queue of
// its goroutines, and would say little about the server.

// floodVariable holds the order for that process, in JSON.
const floodVariable = "JUDGE_FLOOD"

// The flood: every client asks again as soon as it is answered.
const (
	floodKeys     = 5000
	floodWriters  = 128
	floodListers  = 8
	floodWatchers = 100
)

var floodStart, floodEnd = []byte("/flood/"), []byte("/flood0")

type floodOrder struct {
	Endpoint string
	// Credentials is the directory of an account's, or empty for etcd.
	Credentials string
	Lasts       time.Duration
}

// floodResult is what the flood has got done, in a second, and its failed requests in all.
type floodResult struct {
	Writes, Lists, WatchResponses float64
	Errors                        int64
}

func floodKey(number int) string { return fmt.Sprintf("%s%05d", floodStart, number%floodKeys) }

// runFlood returns when the flood has ended.
func (b *bench) runFlood(order floodOrder) (result floodResult) {
	command := process.Command(b.ctx, must.Get(os.Executable()), os.Args[1], "-quick")
	command.Env = append(command.Env, floodVariable+"="+string(must.Get(json.Marshal(order))))
	command.Stderr = os.Stderr
	output := must.Get(command.StdoutPipe())
	must.Do(command.Start())
	must.Do(json.NewDecoder(output).Decode(&result))
	must.Do(command.Wait())
	return result
}

// flood is the main function of that process. It leaves responses undecoded, to spend as little of the machine as it can.
func flood(ctx context.Context, text string) (err error) {
	defer must.Return(&err)
	var order floodOrder
	must.Do(json.Unmarshal([]byte(text), &order))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var writes, lists, responses, failures, next atomic.Int64
	repeat := func(clients int, done *atomic.Int64, request func(*grpc.ClientConn) error) {
		conn := order.dial()
		for range clients {
			go func() {
				for ctx.Err() == nil {
					if request(conn) == nil {
						done.Add(1)
					} else {
						failures.Add(1)
					}
				}
			}()
		}
	}

	repeat(floodWatchers, new(atomic.Int64), func(conn *grpc.ClientConn) error { return watchFlood(ctx, conn, &responses) })
	repeat(floodWriters, &writes, func(conn *grpc.ClientConn) error {
		put := &pb.PutRequest{Key: []byte(floodKey(int(next.Add(1)))), Value: []byte(value)}
		return conn.Invoke(ctx, pb.KV_Put_FullMethodName, put, &emptypb.Empty{})
	})
	repeat(floodListers, &lists, func(conn *grpc.ClientConn) error {
		list := &pb.RangeRequest{Key: floodStart, RangeEnd: floodEnd}
		return conn.Invoke(ctx, pb.KV_Range_FullMethodName, list, &emptypb.Empty{}, anySize)
	})

	process.Pause(ctx, order.Lasts)
	rate := func(count *atomic.Int64) float64 { return float64(count.Load()) / order.Lasts.Seconds() }
	return json.NewEncoder(os.Stdout).Encode(floodResult{rate(&writes), rate(&lists), rate(&responses), failures.Load()})
}

var anySize = grpc.MaxCallRecvMsgSize(1<<31 - 1)

// watchFlood watches all of the flood's keys on a stream of its own, until that fails.
func watchFlood(ctx context.Context, conn *grpc.ClientConn, responses *atomic.Int64) error {
	stream, err := pb.NewWatchClient(conn).Watch(ctx, anySize)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: floodStart, RangeEnd: floodEnd}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	for err == nil {
		err = stream.RecvMsg(&emptypb.Empty{})
		responses.Add(1)
	}
	return err
}

func (o floodOrder) dial() *grpc.ClientConn {
	var config *tls.Config
	if o.Credentials != "" {
		read := func(name string) string { return string(must.Get(os.ReadFile(filepath.Join(o.Credentials, name)))) }
		config = must.Get(hosts.Credentials{CA: read("ca.crt"), Certificate: read("client.crt"), Key: read("client.key")}.Config())
	}
	return must.Get(hosts.Connect([]string{o.Endpoint}, config)).ActiveConnection()
}
