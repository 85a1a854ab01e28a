package greedy

import (
	"context"
	"crypto/tls"
	"math/rand/v2"
	"sync"
	"time"

	"conformance/harness/must"
)

// Tenant is a greedy client of one account.
type Tenant struct {
	Name      string
	Endpoints []string
	Config    *tls.Config
}

// Grow follows all ways of a plan for a time. It then closes its calls and connections, and leaves what it has stored.
func (t *Tenant) Grow(ctx context.Context, plan Plan, length time.Duration) (told []*Answers, err error) {
	defer must.Return(&err)
	// A deadline would be sent with each call, and let the host drop what a tenant without one makes it keep.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(length, cancel).Stop()
	floodAt := time.Now().Add(length * 2 / 3)

	var growing sync.WaitGroup
	for i, way := range plan.ways {
		g := newGrowth(t, way, rand.New(rand.NewPCG(plan.seed, uint64(i))), floodAt)
		told = append(told, g.answers)
		growing.Go(func() { g.run(ctx) })
	}
	growing.Wait()
	return told, nil
}
