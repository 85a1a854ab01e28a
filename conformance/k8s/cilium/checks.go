package cilium

import (
	"context"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/must"
)

// check is what must hold after each step.
func (r *run) check() {
	r.checkStatus()
	r.checkHeartbeat()
	for _, a := range r.agents {
		r.publish(a)
	}
	r.checkLock()
	r.checkViews()
}

// checkStatus waits until each status checker has a quorum, and reaches exactly the members that run.
func (r *run) checkStatus() {
	running := 0
	for _, m := range r.cluster.Members {
		if m.Alive() {
			running++
		}
	}
	connected := fmt.Sprintf("Ok: etcd: %d/%d connected", running, len(r.cluster.Members))

	before := map[*agent]int{}
	for _, a := range r.agents {
		before[a] = a.state(r.ctx).Checks
	}
	r.await("a good status", func(ctx context.Context) {
		for _, a := range r.agents {
			s := a.state(ctx)
			// The first round that ends may have begun before the step.
			must.Do(expect(s.Checks >= before[a]+2, "%s has not checked again", a.Name))
			good := strings.HasPrefix(s.Status, connected) && strings.Contains(s.Status, "has-quorum=true")
			must.Do(expect(good && strings.Count(s.Status, "(Leader)") == 1, "%s reports %q", a.Name, s.Status))
		}
	})
}

// checkHeartbeat has each agent receive two heartbeats, because a watcher that lists again counts the old one too.
func (r *run) checkHeartbeat() {
	before := map[*agent]int{}
	for _, a := range r.agents {
		before[a] = a.state(r.ctx).Heartbeats
	}
	r.await("the heartbeat", func(ctx context.Context) {
		r.agents[0].post(ctx, "/heartbeat")
		for _, a := range r.agents {
			received := a.state(ctx).Heartbeats - before[a]
			must.Do(expect(received >= 2, "%s has received %d", a.Name, received))
		}
	})
}

// publish gives an agent's node a new value, and waits until the store has it.
func (r *run) publish(a *agent) {
	a.published = r.newValue()
	a.post(r.ctx, "/publish/"+a.published)
	r.awaitPublished(a)
}

// awaitPublished returns the lease of an agent's node, once that has its present value.
func (r *run) awaitPublished(a *agent) (lease clientv3.LeaseID) {
	r.await(a.Name+" to publish its node", func(ctx context.Context) {
		found := must.Get(r.store.Get(ctx, a.key())).Kvs
		must.Do(expect(len(found) == 1 && string(found[0].Value) == a.published && found[0].Lease != 0, "the store has %v", found))
		lease = clientv3.LeaseID(found[0].Lease)
	})
	return lease
}

// leases are those of the agents' nodes.
func (r *run) leases() map[string]clientv3.LeaseID {
	leases := map[string]clientv3.LeaseID{}
	for _, a := range r.agents {
		leases[a.Name] = r.awaitPublished(a)
	}
	return leases
}

// awaitRenewals waits until the time of each of these leases has risen.
func (r *run) awaitRenewals(leases map[string]clientv3.LeaseID) {
	last, renewed := map[string]int64{}, map[string]bool{}
	r.await("the leases to be renewed", func(ctx context.Context) {
		for name, lease := range leases {
			left := must.Get(r.store.TimeToLive(ctx, lease)).TTL
			if before, seen := last[name]; seen && left > before {
				renewed[name] = true
			}
			last[name] = left
		}
		must.Do(expect(len(renewed) == len(leases), "their seconds are %v, and only %v have risen", last, renewed))
	})
}

func (r *run) checkViews() {
	r.await("the views to equal the store", func(ctx context.Context) {
		stored := r.contents(ctx, statePrefix)
		for _, a := range r.agents {
			must.Do(compare("the view of "+a.Name, a.state(ctx).View, stored))
		}
	})
}

func (r *run) contents(ctx context.Context, prefix string) map[string]string {
	contents := map[string]string{}
	for _, kv := range must.Get(r.store.Get(ctx, prefix, clientv3.WithPrefix())).Kvs {
		contents[string(kv.Key)] = string(kv.Value)
	}
	return contents
}

// compare names one difference. No value is empty.
func compare(what string, got, want map[string]string) error {
	for _, keys := range []map[string]string{got, want} {
		for key := range keys {
			if got[key] != want[key] {
				return fmt.Errorf("in %s, %s is %q instead of %q", what, key, got[key], want[key])
			}
		}
	}
	return nil
}
