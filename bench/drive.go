package bench

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"conformance/harness/process"
)

// Drive says how requests follow one another: each client sends the next when the last was answered, or, with a rate,
// requests are due at fixed moments. With a rate a latency counts from the moment at which the request was due, so that
// a pause of the server shows in all requests that were due in it.
type Drive struct {
	Clients int
	// Requests and Lasts are how many there are, and for how long; without limit if zero.
	Requests int
	Lasts    time.Duration
	// Rate is requests a second.
	Rate float64
	// Until ends the drive when it is closed.
	Until <-chan struct{}
}

// Request is the number of a client, that of the request among those of all clients, and the client's connection.
type Request struct {
	Client, Number int
	Conn           *grpc.ClientConn
}

// Run sends the requests. The first error ends the drive.
func (d Drive) Run(ctx context.Context, conns Conns, send func(context.Context, Request) error) (Result, error) {
	var next atomic.Int64
	latencies := make([][]time.Duration, d.Clients)
	begin := time.Now()
	group, running := errgroup.WithContext(ctx)
	for client := range d.Clients {
		request := Request{Client: client}
		if len(conns) > 0 {
			request.Conn = conns[client%len(conns)]
		}
		group.Go(func() error {
			for {
				request.Number = int(next.Add(1)) - 1
				due, ok := d.await(running, begin, request.Number)
				if !ok {
					return nil
				}
				if err := send(running, request); err != nil {
					return err
				}
				latencies[client] = append(latencies[client], time.Since(due))
			}
		})
	}
	err := group.Wait()
	return NewResult(time.Since(begin), latencies...), cmp.Or(err, ctx.Err())
}

// await waits until a request is due. It is false if the drive ends before.
func (d Drive) await(ctx context.Context, begin time.Time, number int) (due time.Time, ok bool) {
	due = time.Now()
	if d.Rate > 0 {
		due = begin.Add(time.Duration(float64(number) / d.Rate * float64(time.Second)))
	}
	if d.Requests > 0 && number >= d.Requests || d.Lasts > 0 && due.Sub(begin) >= d.Lasts {
		return due, false
	}
	process.Pause(ctx, time.Until(due))
	select {
	case <-ctx.Done():
		return due, false
	case <-d.Until:
		return due, false
	default:
		return due, true
	}
}

// Result is how long a drive took, and the latencies of its requests in order of size.
type Result struct {
	Took      time.Duration
	Latencies []time.Duration
}

// NewResult puts the latencies of several clients together.
func NewResult(took time.Duration, latencies ...[]time.Duration) Result {
	return Result{took, slices.Sorted(slices.Values(slices.Concat(latencies...)))}
}

// Percentile is in milliseconds; zero if nothing was measured.
func (r Result) Percentile(p int) float64 {
	if len(r.Latencies) == 0 {
		return 0
	}
	return float64(r.Latencies[(len(r.Latencies)-1)*p/100].Microseconds()) / 1000
}

// Figures are the usual percentiles.
func (r Result) Figures() []Figure {
	return []Figure{{"p50", "ms", r.Percentile(50)}, {"p99", "ms", r.Percentile(99)}}
}

// Conns are the connections of a drive's clients.
type Conns []*grpc.ClientConn

// Dialer is a server that clients can connect to.
type Dialer interface {
	Dial() (*grpc.ClientConn, error)
}

// Connect opens connections by turns to each server: one for sixteen clients, as etcd's own benchmark has it, but one
// at least to each server that has a client. Without servers there are none.
func Connect(clients int, servers []Dialer) (Conns, error) {
	if len(servers) == 0 {
		return nil, nil
	}
	var conns Conns
	for i := range max((clients+15)/16, min(clients, len(servers))) {
		conn, err := servers[i%len(servers)].Dial()
		if err != nil {
			conns.Close()
			return nil, err
		}
		conns = append(conns, conn)
	}
	return conns, nil
}

// Close closes all of them.
func (c Conns) Close() {
	for _, conn := range c {
		conn.Close()
	}
}
