package sick

import (
	"context"
	"fmt"
	"slices"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// outageLength is well above the time after which a host that alone has lost the database gives up its accounts.
const outageLength = 12 * time.Second

// outage takes the database from all hosts. No account may move, neither meanwhile nor when it is back.
func (r *run) outage(how cluster.Cut) {
	clients := newSide(r.service.Machines, 0, 1)
	defer clients.stopProbes()
	for _, name := range r.names {
		clients.addProbes(r.ctx, r.configs[name])
	}
	before := must.Get(r.service.Settle(r.ctx, r.names))
	cutAll := func(how cluster.Cut) {
		for _, m := range r.service.Machines {
			m.cutDatabase(how)
		}
	}

	cutAll(how)
	defer cutAll(cluster.Through)
	for began := time.Now(); time.Since(began) < outageLength; {
		r.expectUnmoved(before)
	}

	cutAll(cluster.Through)
	clients.struck = time.Now()
	for !clients.isDecided(r.limit, r.calm) {
		r.expectUnmoved(before)
	}
	for _, kind := range clientKinds {
		recovered := clients.recovery(kind)
		if recovered.steady < r.calm {
			must.Do(fmt.Errorf("clients %s: not served within %v of the database's return; last: %w", kind, r.limit, recovered.cause))
		}
		fmt.Printf("  clients %-19s served %.1f s after the database's return\n", kind+":", recovered.took.Seconds())
	}
	must.Do(findMove(before, must.Get(r.service.Settle(r.ctx, r.names))))
}

// expectUnmoved asks every host once. One that cannot answer without the database tells nothing.
func (r *run) expectUnmoved(before []hosts.Status) {
	for _, h := range r.service.Hosts {
		if failure := h.Process.Failure(); failure != "" {
			must.Do(fmt.Errorf("a host must wait for the database, but %s", failure))
		}
		ctx, cancel := context.WithTimeout(r.ctx, time.Second)
		now, _ := h.Admin.List(ctx)
		cancel()
		must.Do(findMove(before, now))
	}
	process.Pause(r.ctx, probeInterval)
	must.Do(r.ctx.Err())
}

// findMove names an account that is placed or runs on a host on which it was not. One that is leaving does neither: a host
// removes the folder that an earlier fault has left behind as soon as it has the database again.
func findMove(before, now []hosts.Status) error {
	for _, was := range before {
		at := slices.IndexFunc(now, func(status hosts.Status) bool { return status.Name == was.Name })
		if at < 0 {
			continue
		}
		running := slices.DeleteFunc(now[at].Hosts(), func(host string) bool { return now[at].Members[host].State == "leaving" })
		for _, host := range slices.Concat(now[at].Placement, running) {
			if !slices.Contains(was.Placement, host) {
				return fmt.Errorf("%s has moved from %v to %s: %v", was.Name, was.Placement, host, now[at])
			}
		}
	}
	return nil
}
