package greedy

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	kiB = 1 << 10
	miB = 1 << 20
	// refusedPause is how long a worker waits after an error. It never gives up.
	refusedPause = 200 * time.Millisecond
	// openingPause keeps the judge from queueing calls faster than it can send them.
	openingPause = time.Millisecond
)

// growth is one tenant growing in one way, on a connection of its own.
type growth struct {
	tenant   *Tenant
	endpoint string
	conn     *grpc.ClientConn
	answers  *Answers
	// random may be used only before workers are started.
	random *rand.Rand
	// noise is data that does not compress.
	noise   []byte
	floodAt time.Time
	// background are the goroutines that end with the context.
	background sync.WaitGroup
}

func newGrowth(tenant *Tenant, way Way, random *rand.Rand, floodAt time.Time) *growth {
	g := &growth{tenant: tenant, endpoint: tenant.Endpoints[random.IntN(len(tenant.Endpoints))], random: random, floodAt: floodAt,
		answers: &Answers{way: way, refusals: map[string]int{}}, noise: make([]byte, miB)}
	for i := range g.noise {
		g.noise[i] = byte(random.Uint32())
	}
	g.conn = must.Get(g.dial())
	return g
}

// dial fixes the windows of flow control. They would grow otherwise, and the judge would hold an unread response for the host.
func (g *growth) dial() (*grpc.ClientConn, error) {
	return hosts.Dial(g.endpoint, g.tenant.Config, grpc.WithStaticStreamWindowSize(64*kiB), grpc.WithStaticConnWindowSize(16*miB),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
}

// run returns when ctx has ended and all calls are closed.
func (g *growth) run(ctx context.Context) {
	g.answers.way.grow(ctx, g)
	<-ctx.Done()
	g.background.Wait()
	g.conn.Close()
}

// awaitFlood holds back a way that fills the host's queues at once. It would starve the ways that need time, so it comes late in a
// round, when the host is fullest.
func (g *growth) awaitFlood(ctx context.Context) { process.Pause(ctx, time.Until(g.floodAt)) }

// between draws a size.
func (g *growth) between(least, most int) int { return least + g.random.IntN(most-least+1) }

// name is the nth of this way, for a key, a role or a user. It is padded to a length.
func (g *growth) name(n, length int) string {
	name := fmt.Sprintf("%s/%09d/", g.answers.way.Name, n)
	padding := max(length-len(name), 0) / 2
	return fmt.Sprintf("%s%x", name, g.noise[:padding])
}

func (g *growth) key(n, length int) []byte { return []byte(g.name(n, length)) }

// ownRange is the beginning and the end of all keys of this way.
func (g *growth) ownRange() (key, end []byte) {
	return []byte(g.answers.way.Name + "/"), []byte(g.answers.way.Name + "0")
}

// repeat has so many workers make numbered requests until ctx ends.
func (g *growth) repeat(ctx context.Context, workers int, request func(n int) error) {
	g.upTo(ctx, workers, math.MaxInt, request)
}

// upTo is repeat with a limit on the requests that succeed, for those that cost the judge memory too.
func (g *growth) upTo(ctx context.Context, workers, most int, request func(n int) error) {
	var numbers, accepted atomic.Int64
	var working sync.WaitGroup
	for range workers {
		working.Go(func() {
			for ctx.Err() == nil && accepted.Load() < int64(most) {
				err := request(int(numbers.Add(1)))
				g.answers.note(ctx, err)
				if err == nil {
					accepted.Add(1)
				} else {
					process.Pause(ctx, refusedPause)
				}
			}
		})
	}
	working.Wait()
}

// prepare repeats a request that the way depends on until it succeeds or ctx ends.
func (g *growth) prepare(ctx context.Context, request func() error) {
	g.upTo(ctx, 1, 1, func(int) error { return request() })
}

// abandon opens up to so many calls of a method with one request, and leaves them open. The function waits for the end of one.
func (g *growth) abandon(ctx context.Context, most int, method string, request any, await func(grpc.ClientStream) error) {
	g.awaitFlood(ctx)
	g.upTo(ctx, 2, most, func(int) error {
		process.Pause(ctx, openingPause)
		call, err := g.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
		if err != nil {
			return err
		}
		// If this fails, the call has ended, and receiving tells why.
		_ = call.SendMsg(request)
		g.background.Go(func() {
			if err := await(call); err != nil {
				g.answers.note(ctx, err)
			}
		})
		return nil
	})
}

// errorOf drops a response.
func errorOf[T any](_ T, err error) error { return err }
