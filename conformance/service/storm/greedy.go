package storm

import (
	"context"
	"fmt"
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
	Name        string
	Endpoints   []string
	Credentials hosts.Credentials
	Seed        uint64
}

func newGreedyTenant(ctx context.Context, service *hosts.Service, document hosts.Document, seed uint64) greedyTenant {
	must.Do(service.Admin().Apply(ctx, document))
	return greedyTenant{document.Name, service.Endpoints(), must.Get(service.Admin().Issue(ctx, document.Name)), seed}
}

// run goes on until ctx ends.
func (g greedyTenant) run(ctx context.Context) {
	tenant := greedy.Tenant{Name: g.Name, Endpoints: g.Endpoints, Config: must.Get(g.Credentials.Config())}
	deck := greedy.NewDeck(randomFor(g.Seed, g.Name), greedy.Ways)
	for ctx.Err() == nil {
		plan := deck.Deal(1, waysAtOnce)[0]
		fmt.Printf("%s %s grows by %v\n", clock(), g.Name, plan)
		report := fmt.Sprintf("%s was told\n", g.Name)
		for _, answers := range must.Get(tenant.Grow(ctx, plan, growLength)) {
			report += answers.String()
		}
		fmt.Print(clock(), " ", report)

		process.Pause(ctx, keepLength)
		if err := tenant.Empty(ctx); err != nil && ctx.Err() == nil {
			fmt.Printf("%s %v\n", clock(), err)
		}
	}
}
