package regions

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"conformance/harness/process"
)

// requestLimit is how long a client waits for an answer.
const requestLimit = 5 * time.Second

// background is clients that run beside a step.
type background struct {
	ctx     context.Context
	cancel  func()
	running sync.WaitGroup
}

// background has no clients yet. They end with stop, or with the stage.
func (s *stage) background() *background {
	b := &background{}
	b.ctx, b.cancel = context.WithCancel(s.ctx)
	s.atEnd(b.stop)
	return b
}

func (b *background) stop() {
	b.cancel()
	b.running.Wait()
}

// every begins a request at this interval on average, without waiting for the one before. So a request that is stuck does not hide
// that the next would be served.
func (b *background) every(interval time.Duration, request func(context.Context)) {
	b.running.Go(func() {
		for b.ctx.Err() == nil {
			b.running.Go(func() {
				ctx, cancel := context.WithTimeout(b.ctx, requestLimit)
				defer cancel()
				request(ctx)
			})
			process.Pause(b.ctx, interval/2+rand.N(interval))
		}
	})
}
