package bench

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"conformance/harness/must"
	"conformance/harness/process"
)

// Core is the area bench-core: the puts and gets of a server that has one core. The client is h2load on another, which
// repeats one request on many streams and is light enough not to be the limit.
func Core(ctx context.Context) error {
	streams := flag.Int("streams", 32, "the streams on each of the 8 connections")
	o := Parse(3, 5*time.Second, nil)
	o.cores = "0"
	start := func(_ context.Context, target string) (*System, error) {
		return o.startServer(target, nil, quota(8))
	}
	put := &pb.PutRequest{Key: key(0), Value: randomBytes(256)}
	_, err := Benchmark[*System]{Options: o, Targets: Both, Suites: []suite{{Start: start, Scenarios: []scenario{
		{Name: "fill", Setup: true, Run: fill},
		{Name: "linearizable get", Run: byH2load(pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: key(0)}, *streams)},
		{Name: "put", Run: byH2load(pb.KV_Put_FullMethodName, put, *streams)},
	}}}, Goals: []Goal{{"put", "throughput", "etcd", 10}, {"linearizable get", "throughput", "etcd", 15}}}.Run(ctx)
	return err
}

var h2loadTotals = regexp.MustCompile(`(?s)(\d+) succeeded, (\d+) failed.*\((\d+)\) data`)

// byH2load sends one request again and again.
func byH2load(method string, request proto.Message, streams int) run {
	return func(ctx context.Context, s *System) []Figure {
		message := must.Get(proto.Marshal(request))
		body := filepath.Join(s.server.Dir, "request")
		must.Do(os.WriteFile(body, append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...), 0o644))

		var calls float64
		costs := s.cost(ctx, "request", func() float64 {
			output := must.Get(process.Run(ctx, "taskset", "-c", "1", "h2load", "-c", "8", "-m", strconv.Itoa(streams),
				"-D", fmt.Sprint(s.Each.Milliseconds(), "ms"), "-d", body, "-H", "content-type: application/grpc", "-H", "te: trailers",
				"http://"+s.server.Endpoint+method))
			calls = answered(output)
			return calls
		})
		return append([]Figure{{"throughput", "/s", calls / s.Each.Seconds()}}, costs...)
	}
}

// answered is the number of calls in h2load's output. It does not look at gRPC's status, but a failed call has no message.
func answered(output string) float64 {
	const shortestResponse = 20
	totals := h2loadTotals.FindStringSubmatch(output)
	if totals == nil {
		must.Do(fmt.Errorf("h2load has printed no totals: %s", output))
	}
	calls, bytes := must.Get(strconv.ParseFloat(totals[1], 64)), must.Get(strconv.ParseFloat(totals[3], 64))
	if totals[2] != "0" || calls == 0 || bytes < calls*shortestResponse {
		must.Do(fmt.Errorf("calls have failed: %s", output))
	}
	return calls
}
