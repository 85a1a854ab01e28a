// Package greedy judges that no tenant can take its host down.
//
// One host runs under a cap of 1.25 times its --memory-limit, which the kernel enforces. In each round the seed draws a few tenants,
// each with some of the Ways to grow. The host must stay up, a quiet neighbour must see no error, and a greedy tenant may only be
// slowed or get etcd's own errors. Each must then be able to delete what it has made and to write again, and the host must come up
// under the same cap after kill -9.
package greedy

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"time"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// highFloor keeps the fair queue from holding the greedy tenants back, so that they reach their budgets soon.
const highFloor = 100_000

// run is one pass over one host.
type run struct {
	ctx       context.Context
	host      *hosts.Host
	neighbour *neighbour
	limit     options.Size
	// length is how long the tenants of a round grow.
	length time.Duration
}

// CapOf is the memory that a host with this --memory-limit may use.
func CapOf(limit options.Size) options.Size { return limit + limit/4 }

// Main is the area greedy.
func Main(ctx context.Context) (err error) {
	r := &run{ctx: ctx, limit: 256 * options.MiB}
	flag.Var(&r.limit, "memory-limit", "the host's; the kernel's cap is 1.25 times that")
	flag.DurationVar(&r.length, "grow", 45*time.Second, "how long the tenants of a round grow")
	rounds := flag.Int("rounds", 11, "how often tenants are drawn")
	tenants := flag.Int("tenants", 3, "how many greedy tenants a round has")
	atOnce := flag.Int("at-once", 4, "how many ways the tenants of a round have together")
	names := flag.String("ways", "", "draw only these, with commas between them: "+options.Names(Ways))
	common := options.Parse(map[string]string{"rounds": "2", "tenants": "5", "at-once": "11", "grow": "24s"})
	defer must.Return(&err)
	if *tenants < 1 {
		return errors.New("-tenants must be at least 1")
	}
	deck := NewDeck(rand.New(rand.NewPCG(common.Seed, 0)), must.Get(options.Choose(Ways, *names)))

	memory := must.Get(process.NewCap(int64(CapOf(r.limit))))
	defer func() { err = errors.Join(err, memory.Remove()) }()
	// Cheap password checks let a tenant collect tokens quickly.
	args := []string{"--memory-limit=" + r.limit.String(), "--bcrypt-cost=4"}
	service := must.Get(hosts.New(hosts.Options{Binary: common.Meridian, Dir: must.Get(process.DiskDir()), Args: args}))
	defer service.Remove()
	r.host = must.Get(service.Add())
	r.host.Cap = memory
	must.Do(r.host.Start(ctx))

	r.neighbour = &neighbour{endpoint: r.host.Endpoint, config: must.Get(r.host.Admin.Create(ctx, hosts.Document{Name: "quiet"}))}
	r.neighbour.moveIn(ctx)

	fmt.Printf("seed %d: a host with --memory-limit %v under a cap of %v\n", common.Seed, r.limit, CapOf(r.limit))
	var failures []error
	for number := 1; number <= *rounds && r.host.Process.Alive() && ctx.Err() == nil; number++ {
		if err := r.round(number, deck.Deal(*tenants, *atOnce)); err != nil {
			failures = append(failures, fmt.Errorf("round %d: %w", number, err))
		}
	}
	return errors.Join(errors.Join(failures...), ctx.Err())
}

// round goes on after a wrong answer, for as long as the host runs.
func (r *run) round(number int, plans []Plan) error {
	fmt.Printf("round %d\n", number)
	var players []*player
	for i, plan := range plans {
		document := hosts.Document{Name: fmt.Sprintf("greedy-%d-%d", number, i+1), Quota: (4 * r.limit).String(),
			Throughput: hosts.Throughput{Floor: highFloor}}
		config, err := r.host.Admin.Create(r.ctx, document)
		if err != nil {
			return err
		}
		players = append(players, &player{Tenant: Tenant{document.Name, []string{r.host.Endpoint}, config}, plan: plan})
	}

	grow := func() error { return r.step("the tenants grow", func() { r.grow(players) }) }
	empty := func() error { return r.step("they delete, and write again", func() { r.empty(players) }) }
	// A tenant must be able to delete without the help of a restart, and a host to start without the help of deletions.
	steps := []func() error{grow, empty, r.restart}
	if number%2 == 0 {
		steps = []func() error{grow, r.restart, empty}
	}

	var failures []error
	for _, step := range steps {
		if r.host.Process.Alive() && r.ctx.Err() == nil {
			failures = append(failures, step())
		}
	}
	return errors.Join(failures...)
}

// player is a tenant in one round.
type player struct {
	Tenant
	plan Plan
	told []*Answers
}

func (r *run) grow(players []*player) {
	must.Do(must.Each(players, len(players), func(p *player) { p.told = must.Get(p.Grow(r.whileHostRuns(), p.plan, r.length)) }))

	var failures []error
	for _, p := range players {
		fmt.Printf("  %s was told\n", p.Name)
		for _, answers := range p.told {
			fmt.Print(answers)
			failures = append(failures, answers.Verdict(p.plan))
		}
	}
	must.Do(errors.Join(failures...))
}

func (r *run) empty(players []*player) {
	must.Do(must.Each(players, len(players), func(p *player) { must.Do(p.Empty(r.whileHostRuns())) }))
}

func (r *run) restart() error {
	r.host.Process.Kill()
	if err := r.host.Start(r.ctx); err != nil {
		return errors.Join(r.death(), err)
	}
	return r.step("the host is up again after kill -9", func() {})
}

// step runs beside the neighbour. If the host ends, that is the only error, since it explains all others.
func (r *run) step(name string, do func()) error {
	began := time.Now()
	r.neighbour.slowest = 0
	err := r.neighbour.beside(r.ctx, do)
	fmt.Printf("  %s: %.1f s, peak of anonymous memory %v, the neighbour's slowest visit %.2f s\n", name, time.Since(began).Seconds(),
		options.Size(r.host.Cap.TakePeak()), r.neighbour.slowest.Seconds())

	if death := r.death(); death != nil {
		err = death
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// death says why the host has ended, and is nil if it runs.
func (r *run) death() error {
	if r.host.Cap.Kills() > 0 {
		// The kernel counts the kill before the process is gone.
		r.host.Process.Kill()
		return fmt.Errorf("the kernel has ended the host at its cap of %v", CapOf(r.limit))
	}
	if failure := r.host.Process.Failure(); failure != "" {
		return errors.New(failure)
	}
	return nil
}

// whileHostRuns ends with the present process of the host.
func (r *run) whileHostRuns() context.Context {
	ctx, cancel := context.WithCancel(r.ctx)
	ended := r.host.Process.Done()
	go func() {
		<-ended
		cancel()
	}()
	return ctx
}
