package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/process"
)

const (
	shortTTL = 4 * time.Second
	// keptTTL is more than any pause of a healthy cluster, so that a kept lease always lives.
	keptTTL   = 40 * time.Second
	renewal   = 500 * time.Millisecond
	endLimit  = 60 * time.Second
	grantEach = 1500 * time.Millisecond
)

// lease is one of the run, kept alive or left to end. It has one key, named after it.
type lease struct {
	id   int64
	ttl  time.Duration
	kept bool
	// renewed is when the newest answered grant or renewal was sent: it cannot end sooner than ttl after that.
	renewed time.Time
	gone    bool
}

// leases are all of the run.
type leases struct {
	mu   sync.Mutex
	all  map[string]*lease
	next int64
}

func leaseKey(id int64) string { return fmt.Sprintf("lease/%d", id) }

// traffic grants leases through one member after the other and renews those that are kept.
func (s *leases) traffic(ctx context.Context, c *client) {
	s.grant(ctx, c, keptTTL)
	for ; ctx.Err() == nil; c.next() {
		s.grant(ctx, c, shortTTL)
		for began := time.Now(); ctx.Err() == nil && time.Since(began) < grantEach; {
			s.renew(c)
			process.Pause(ctx, renewal)
		}
	}
}

func (s *leases) grant(ctx context.Context, c *client, ttl time.Duration) {
	s.mu.Lock()
	s.next++
	one := &lease{id: s.next, ttl: ttl, kept: ttl == keptTTL, renewed: time.Now()}
	s.mu.Unlock()
	request := &pb.LeaseGrantRequest{ID: one.id, TTL: int64(one.ttl / time.Second)}
	if _, err := pb.NewLeaseClient(c.conn).LeaseGrant(ctx, request); err != nil {
		return
	}
	s.mu.Lock()
	s.all[leaseKey(one.id)] = one
	s.mu.Unlock()
	o := c.operation(put, leaseKey(one.id))
	o.value, o.probe = fmt.Sprintf("%s.lease.%d", c.values, one.id), true
	c.begin(o)
	// The lease may have ended meanwhile, which is no fault.
	reply, err := c.kv.Put(ctx, &pb.PutRequest{Key: []byte(o.key), Value: []byte(o.value), Lease: one.id})
	if err == nil {
		c.answered(o, outcome{done: true, revision: reply.Header.Revision})
	}
}

func (s *leases) renew(c *client) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	stream, err := pb.NewLeaseClient(c.conn).LeaseKeepAlive(ctx)
	if err != nil {
		return
	}
	for _, one := range s.live(true) {
		sent := time.Now()
		if stream.Send(&pb.LeaseKeepAliveRequest{ID: one.id}) != nil {
			return
		}
		reply, err := stream.Recv()
		if err != nil {
			return
		}
		s.mu.Lock()
		if reply.TTL > 0 {
			one.renewed = sent
		} else if !one.gone && time.Since(one.renewed) < one.ttl {
			c.fault("lease %d is said to be gone %v after its renewal", one.id, time.Since(one.renewed))
		}
		s.mu.Unlock()
	}
}

func (s *leases) live(kept bool) []*lease {
	s.mu.Lock()
	defer s.mu.Unlock()
	var live []*lease
	for _, one := range s.all {
		if one.kept == kept && !one.gone {
			live = append(live, one)
		}
	}
	return live
}

// observe checks that no lease's key is deleted before its time.
func (s *leases) observe(events []*mvccpb.Event, r *Record) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, event := range events {
		one := s.all[string(event.Kv.Key)]
		if one == nil || event.Type != mvccpb.DELETE || one.gone {
			continue
		}
		one.gone = true
		if left := one.ttl - now.Sub(one.renewed); left > 0 {
			r.fault("lease %d (kept: %v) ended %v early, at revision %d", one.id, one.kept, left, event.Kv.ModRevision)
		}
	}
}

// awaitEnds waits, after the load, until all unrenewed leases have expired.
func (s *leases) awaitEnds(ctx context.Context, conn *grpc.ClientConn) error {
	return process.Await(ctx, endLimit, "unrenewed leases to expire", func(ctx context.Context) (bool, string) {
		open := 0
		for _, one := range s.live(false) {
			reply, err := pb.NewLeaseClient(conn).LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: one.id})
			if err != nil {
				return false, fmt.Sprintf("lease %d: %v", one.id, err)
			}
			if reply.TTL >= 0 {
				open++
				continue
			}
			s.mu.Lock()
			one.gone = true
			s.mu.Unlock()
		}
		return open == 0, fmt.Sprintf("%d are open", open)
	})
}
