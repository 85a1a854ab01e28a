package sick

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	// warmUp is for how long a caller is served before the fault, so that its account counts as in use.
	warmUp = 3 * time.Second
	// etcdFreezes is how often etcd's leader is frozen. Its election time-out is random, so the median counts.
	etcdFreezes = 3
)

// failoverGoal is what a caller at a healthy host may notice. A negative value is not asserted.
type failoverGoal struct {
	// mostFailures counts failed calls and ended watches.
	mostFailures int
	// mostRatio is that of its longest pause to etcd's.
	mostRatio float64
}

func (g failoverGoal) check(seen disruption, ratio float64) (err error) {
	if g.mostFailures >= 0 && seen.failedCalls+seen.endedWatches > g.mostFailures {
		err = fmt.Errorf("%d calls failed and %d watches ended, and the goal is %d", seen.failedCalls, seen.endedWatches, g.mostFailures)
	}
	if g.mostRatio >= 0 && ratio > g.mostRatio {
		err = errors.Join(err, fmt.Errorf("the pause is %.2f times etcd's, and the goal is %v", ratio, g.mostRatio))
	}
	return err
}

// failover has a fault strike the host that leads an account with default settings, whose only client enters at another host.
func (r *run) failover(fault Fault) {
	if r.etcdPause == 0 {
		r.etcdPause = r.measureEtcd()
	}

	must.Get(r.service.Settle(r.ctx, nil))
	name := r.createAccounts("failover-"+fault.Name, 1)[0]
	victim := r.placedAt(name)
	entrance := (victim + 1 + r.random.IntN(HostCount-1)) % HostCount
	target := Target{Victim: r.service.Machines[victim], Other: r.service.Machines[entrance]}
	leader := r.service.Hosts[victim]
	healthy := slices.Delete(slices.Clone(r.service.Hosts), victim, victim+1)

	c := startCaller(r.ctx, target.Other.Endpoint, r.configs[name])
	defer c.close()
	r.awaitSteady(c, warmUp)
	must.Do(process.Await(r.ctx, callLimit, leader.Name+" to lead "+name, func(context.Context) (bool, string) { return r.leads(leader, name), "" }))
	members := must.Get(leader.Admin.Show(r.ctx, name)).Hosts()
	fmt.Printf("  strikes %s; the client enters at %s; the account has members on %v\n", leader.Name, target.Other.Name, members)

	c.reset()
	must.Do(fault.Begin(target))
	defer func() { must.Do(fault.End(target)) }()

	// A host without its disk serves on for a while, so successes mean nothing until another host leads.
	struck := time.Now()
	var replaced time.Time
	for time.Since(struck) < r.limit+r.calm && (replaced.IsZero() || !c.isSteady(replaced, r.calm)) {
		must.Do(errors.Join(r.ctx.Err(), fault.Renew(target)))
		r.revive()
		process.Pause(r.ctx, probeInterval)
		if replaced.IsZero() && slices.ContainsFunc(healthy, func(h *hosts.Host) bool { return r.leads(h, name) }) {
			replaced = time.Now()
		}
	}

	isServed := c.isSteady(struck, r.calm)
	seen := c.finish(r.ctx)
	if !isServed {
		seen.printCauses()
		must.Do(fmt.Errorf("not served again within %v", r.limit))
	}

	ratio := seen.pause.Seconds() / r.etcdPause.Seconds()
	fmt.Printf("  %v, %.2f × etcd's\n", seen, ratio)
	seen.printCauses()
	if replaced.IsZero() {
		fmt.Println("  no other host has taken the lead")
	}
	must.Do(r.goal.check(seen, ratio))
}

// measureEtcd returns the pause of a caller at a follower of three etcds with default settings, whose leader freezes.
func (r *run) measureEtcd() time.Duration {
	etcds := must.Get(cluster.Start(cluster.Options{Binary: options.Tool("etcd")}))
	defer etcds.Stop()

	var pauses []time.Duration
	for range etcdFreezes {
		seen := r.freezeLeader(etcds)
		fmt.Printf("  etcd with a frozen leader: %v\n", seen)
		pauses = append(pauses, seen.pause)
	}
	slices.Sort(pauses)
	return pauses[len(pauses)/2]
}

func (r *run) freezeLeader(etcds *cluster.Cluster) disruption {
	for _, m := range etcds.Members {
		must.Do(m.AwaitReady())
	}
	leader := must.Get(etcds.Leader(r.ctx))
	c := startCaller(r.ctx, etcds.Others(leader)[0].Endpoint, nil)
	defer c.close()
	r.awaitSteady(c, time.Second)

	c.reset()
	must.Do(leader.Pause())
	defer func() { must.Do(leader.Resume()) }()
	r.awaitSteady(c, time.Second)
	return c.finish(r.ctx)
}

func (r *run) awaitSteady(c *caller, calm time.Duration) {
	began := time.Now()
	must.Do(process.Await(r.ctx, startLimit, "calls to succeed steadily", func(context.Context) (bool, string) { return c.isSteady(began, calm), "" }))
}

// placedAt is the index of the host to which an account belongs.
func (r *run) placedAt(name string) int {
	placement := must.Get(r.service.Admin().Show(r.ctx, name)).Placement
	if len(placement) == 0 {
		must.Do(fmt.Errorf("%s is placed on no host", name))
	}
	return slices.Index(r.service.Hosts, r.service.Named(placement[0]))
}

// leads is false for a host that has no member of the account, or does not answer.
func (r *run) leads(h *hosts.Host, name string) bool {
	ctx, cancel := context.WithTimeout(r.ctx, attemptLimit)
	defer cancel()
	value, err := h.Admin.Metric(ctx, "meridian_account_is_leader", name)
	return err == nil && value == 1
}
