package differential

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// Lock and Election calls can block indefinitely, so each has a time limit, and a time-out on both sides counts as a response.
// The judge then waits until the server has removed the key that the call queued.
const (
	serviceLimit  = 400
	serviceQuiet  = 100 * time.Millisecond
	serviceSettle = 3 * time.Second
	observeMethod = "/v3electionpb.Election/Observe"
)

// serviceKinds are calls of the Lock and the Election service. Few names and leases make them meet.
var serviceKinds = []kind{
	{3, func(g *generator) Step {
		return limited(ask(&v3lockpb.LockRequest{Name: g.name(), Lease: g.sessionLease()}))
	}},
	{2, func(g *generator) Step {
		return limited(ask(&v3lockpb.UnlockRequest{Key: pick(g, g.pair.lockKey, g.pair.lockKey, g.key())}))
	}},
	{2, func(g *generator) Step {
		return limited(ask(&v3electionpb.CampaignRequest{Name: g.name(), Lease: g.sessionLease(), Value: g.value()}))
	}},
	{1, func(g *generator) Step {
		return limited(ask(&v3electionpb.ProclaimRequest{Leader: g.leaderKey(), Value: g.value()}))
	}},
	{1, func(g *generator) Step { return limited(ask(&v3electionpb.ResignRequest{Leader: g.leaderKey()})) }},
	{1, func(g *generator) Step {
		step := limited(ask(&v3electionpb.LeaderRequest{Name: g.name()}))
		step.Method = pick(g, step.Method, step.Method, observeMethod)
		return step
	}},
}

func limited(step Step) Step {
	step.Limit = serviceLimit
	return step
}

func (g *generator) name() []byte { return []byte(pick(g, "L", "L", "L", "E", "E", "E", "b", "")) }

func (g *generator) sessionLease() int64 { return pick[int64](g, 1, 2, 3, 4, 5, 6, 77, -6) }

// leaderKey is mostly the one that was won last.
func (g *generator) leaderKey() *v3electionpb.LeaderKey {
	if g.pair.leader != nil && g.chance(80) {
		return g.pair.leader
	}
	if g.chance(30) {
		return nil
	}
	return &v3electionpb.LeaderKey{Name: []byte("E"), Key: pick(g, []byte("E/1"), nil, g.key()),
		Rev: g.nearby(), Lease: g.leaseID()}
}

// settleService waits until both sides have removed the key of a timed-out call.
func (p *Pair) settleService(step Step) {
	p.dirty = true
	var last [2]int64
	for start, since := time.Now(), time.Now(); time.Since(start) < serviceSettle; {
		now := [2]int64{p.sides[0].revisionNow(), p.sides[1].revisionNow()}
		if now != last {
			last, since = now, time.Now()
		} else if time.Since(since) >= serviceQuiet && (now[0] == now[1] || p.takeBack(step, now)) {
			break
		}
		time.Sleep(5 * time.Millisecond)
	}
	p.revision = max(p.revision, last[0], last[1])
}

// takeBack deletes the key that a canceled call left in etcd, and reports whether it did. With authentication on, etcd's own
// cleanup has no user and is refused; Meridian's runs as the caller.
func (p *Pair) takeBack(step Step, now [2]int64) bool {
	request, queues := step.Request.(interface {
		GetName() []byte
		GetLease() int64
	})
	if !queues || p.sides[0].tokens[rootCaller] == "" || now[0]+1 != now[1] {
		return false
	}
	remove := ask(&pb.DeleteRangeRequest{Key: fmt.Appendf(nil, "%s/%x", request.GetName(), request.GetLease())})
	remove.As = rootCaller
	p.sides[0].ask(remove)
	p.allowed["a queued call is taken back in its caller's name"]++
	return p.sides[0].revisionNow() == now[1]
}

// revisionNow asks AuthStatus, which tells it to everyone.
func (s *Side) revisionNow() int64 {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	response, err := pb.NewAuthClient(s.members[0].conn).AuthStatus(ctx, &pb.AuthStatusRequest{})
	if err != nil {
		return 0
	}
	return response.GetHeader().GetRevision()
}
