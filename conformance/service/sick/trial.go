package sick

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// clientKind is how a client reaches its store.
type clientKind string

const (
	// atHealthy has one endpoint, which is not the victim's.
	atHealthy clientKind = "at a healthy host"
	// everywhere has all three endpoints, and its watch is at the victim when the fault begins.
	everywhere clientKind = "with all endpoints"
)

var clientKinds = []clientKind{atHealthy, everywhere}

// side is the service or the plain cluster in one trial.
type side struct {
	Target
	machines []*Machine
	probes   map[clientKind][]*probe
	struck   time.Time
}

func newSide(machines []*Machine, victim, offset int) *side {
	return &side{Target: Target{machines[victim], machines[(victim+offset)%len(machines)]}, machines: machines,
		probes: map[clientKind][]*probe{}}
}

// addProbes starts one at each machine, for the store that the configuration opens.
func (s *side) addProbes(ctx context.Context, config *tls.Config) {
	var all []string
	for _, m := range s.machines {
		all = append(all, m.Endpoint)
	}
	for _, m := range s.machines {
		kind, endpoints := atHealthy, []string{m.Endpoint}
		if m == s.Victim {
			kind, endpoints = everywhere, all
		}
		s.probes[kind] = append(s.probes[kind], must.Get(startProbe(ctx, config, m.Endpoint, endpoints)))
	}
}

func (s *side) stopProbes() {
	for _, p := range slices.Concat(s.probes[atHealthy], s.probes[everywhere]) {
		p.stop()
	}
}

func (s *side) recovery(kind clientKind) recovery { return slowest(s.probes[kind], s.struck) }

// isDecided tells whether all clients are served steadily, or can no longer be within the limit.
func (s *side) isDecided(limit, calm time.Duration) bool {
	isSteady := s.recovery(atHealthy).steady >= calm && s.recovery(everywhere).steady >= calm
	return isSteady || time.Since(s.struck) > limit+calm
}

// trial has a fault strike the busiest host and the plain cluster's leader at the same moment, so that both recover under the same
// load of the machine.
func (r *run) trial(fault Fault) {
	offset := 1 + r.random.IntN(HostCount-1)
	service := newSide(r.service.Machines, r.busiest(), offset)
	plain := newSide(r.plain.machines, must.Get(r.plain.settle(r.ctx)), offset)
	defer service.stopProbes()
	defer plain.stopProbes()
	for _, name := range r.names {
		service.addProbes(r.ctx, r.configs[name])
	}
	plain.addProbes(r.ctx, nil)
	unused := r.createAccounts("after-"+fault.Name, unusedAccounts)

	fmt.Printf("  strikes %s and %s\n", service.Victim.Name, plain.Victim.Name)
	for _, s := range []*side{service, plain} {
		must.Do(fault.Begin(s.Target))
		s.struck = time.Now()
		defer func() { must.Do(fault.End(s.Target)) }()
	}
	for !service.isDecided(r.limit, r.calm) || !plain.isDecided(r.plainLimit, r.calm) {
		must.Do(errors.Join(r.ctx.Err(), fault.Renew(service.Target), fault.Renew(plain.Target)))
		r.revive()
		process.Pause(r.ctx, probeInterval)
	}

	var failures []error
	for _, kind := range clientKinds {
		c := comparison{service: service.recovery(kind), plain: plain.recovery(kind), calm: r.calm}
		fmt.Printf("  clients %-19s %v\n", kind+":", c)
		if err := r.judge(c, cmp.Or(fault.mostRatio, usualMostRatio)); err != nil {
			failures = append(failures, fmt.Errorf("clients %s: %w", kind, err))
		}
	}
	if len(failures) == 0 {
		failures = append(failures, r.useFirst(unused, service.Other))
	}
	must.Do(errors.Join(failures...))
}

func (r *run) judge(c comparison, mostRatio float64) error {
	if !c.counts(c.service) {
		return fmt.Errorf("not served again within %v; last: %w", r.limit, c.service.cause)
	}
	if ratio, remark := c.ratio(); r.assertsRatio && remark == "" && ratio > mostRatio {
		return fmt.Errorf("the service takes %.1f times as long as the plain cluster; last: %w", ratio, c.service.cause)
	}
	return nil
}

// useFirst has accounts loaded during the fault. A host may serve what it has in memory, and yet be unable to load anything.
func (r *run) useFirst(names []string, at *Machine) error {
	began := time.Now()
	err := must.Each(names, len(names), func(name string) {
		client := must.Get(hosts.ConnectWithPings([]string{at.Endpoint}, r.configs[name]))
		defer client.Close()
		if _, err := write(r.ctx, client, "first", r.limit); err != nil {
			must.Do(fmt.Errorf("%s, which was not loaded: %w", name, err))
		}
	})
	if err == nil {
		fmt.Printf("  accounts that were not loaded are served in %.1f s\n", time.Since(began).Seconds())
	}
	return err
}

// busiest is the index of the host that has the most of the probed accounts.
func (r *run) busiest() int {
	counts := make([]int, HostCount)
	for _, status := range must.Get(r.service.Settle(r.ctx, r.names)) {
		counts[slices.Index(r.service.Hosts, r.service.Named(status.Placement[0]))]++
	}
	return slices.Index(counts, slices.Max(counts))
}
