package storm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
	"conformance/service/greedy"
)

const (
	// A greedy tenant grows, keeps what it has stored for a while, and deletes it. The times fit no fault's, so that each of the
	// three meets every fault.
	growLength = 35 * time.Second
	keepLength = 23 * time.Second
	waysAtOnce = 2
)

// greedyTenant is one in the storm. What it is told is not judged, because the faults strike it too.
type greedyTenant struct {
	greedy.Tenant
	deck *greedy.Deck
}

func newGreedyTenant(ctx context.Context, service *hosts.Service, document hosts.Document, random *rand.Rand) *greedyTenant {
	config := must.Get(service.Admin().Create(ctx, document))
	return &greedyTenant{greedy.Tenant{Name: document.Name, Endpoints: service.Endpoints(), Config: config}, greedy.NewDeck(random, greedy.Ways)}
}

// run goes on until ctx ends.
func (g *greedyTenant) run(ctx context.Context) {
	for ctx.Err() == nil {
		plan := g.deck.Deal(1, waysAtOnce)[0]
		fmt.Printf("%s %s grows by %v\n", clock(), g.Name, plan)
		report := fmt.Sprintf("%s was told\n", g.Name)
		for _, answers := range must.Get(g.Grow(ctx, plan, growLength)) {
			report += answers.String()
		}
		fmt.Print(clock(), " ", report)

		process.Pause(ctx, keepLength)
		if err := g.Empty(ctx); err != nil && ctx.Err() == nil {
			fmt.Printf("%s %v\n", clock(), err)
		}
	}
}
