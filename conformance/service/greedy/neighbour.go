package greedy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	neighbourKey   = "quiet"
	neighbourPause = 200 * time.Millisecond
	// newcomerEvery is the number of visits after which the neighbour also connects anew and logs in.
	newcomerEvery = 5
	visitLimit    = 30 * time.Second
)

// neighbour is a quiet tenant with the default floor. It uses bare gRPC, because etcd's client would hide errors by retrying.
type neighbour struct {
	endpoint string
	config   *tls.Config
	// written is the revision of its last acknowledged write.
	written int64
	visits  int
	slowest time.Duration
}

func (n *neighbour) moveIn(ctx context.Context) {
	conn := must.Get(hosts.Dial(n.endpoint, n.config))
	defer conn.Close()
	must.Do(enableAuthentication(ctx, conn))
}

// beside uses the account for as long as a step takes, and returns the errors of both.
func (n *neighbour) beside(ctx context.Context, step func()) error {
	ended, verdict := make(chan struct{}), make(chan error)
	go func() { verdict <- must.Try(func() { n.live(ctx, ended) }) }()
	failure := must.Try(step)
	close(ended)

	if err := <-verdict; err != nil {
		return errors.Join(failure, fmt.Errorf("the quiet neighbour: %w", err))
	}
	return failure
}

// live visits the account at least once, and ends at the first error.
func (n *neighbour) live(ctx context.Context, ended <-chan struct{}) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// The limit ends the streams too, which a deadline for each call would not.
	overdue := time.AfterFunc(visitLimit, func() { cancel(fmt.Errorf("no answer in %v", visitLimit)) })
	defer overdue.Stop()

	err := must.Try(func() {
		conn := must.Get(hosts.Dial(n.endpoint, n.config))
		defer conn.Close()
		events := must.Get(pb.NewWatchClient(conn).Watch(ctx))
		must.Do(watch(events, []byte(neighbourKey)))

		for {
			overdue.Reset(visitLimit)
			began := time.Now()
			n.visit(ctx, conn, events)
			n.slowest = max(n.slowest, time.Since(began))

			select {
			case <-ended:
				return
			default:
				process.Pause(ctx, neighbourPause)
			}
		}
	})
	must.Do(errors.Join(err, context.Cause(ctx)))
}

// visit reads the last write, makes another and waits for its event.
func (n *neighbour) visit(ctx context.Context, conn *grpc.ClientConn, events pb.Watch_WatchClient) {
	kv := pb.NewKVClient(conn)
	got := must.Get(kv.Range(ctx, &pb.RangeRequest{Key: []byte(neighbourKey)}))
	if n.written != 0 && (len(got.Kvs) != 1 || got.Kvs[0].ModRevision != n.written) {
		must.Do(fmt.Errorf("its write at revision %d is read as %v", n.written, got.Kvs))
	}

	n.written = must.Get(kv.Put(ctx, &pb.PutRequest{Key: []byte(neighbourKey), Value: []byte("value")})).Header.Revision
	seen := must.Get(events.Recv())
	if len(seen.Events) != 1 || seen.Events[0].Kv.ModRevision != n.written {
		must.Do(fmt.Errorf("its watch expected revision %d, and got %v", n.written, seen))
	}

	if n.visits++; n.visits%newcomerEvery == 0 {
		n.arrive(ctx)
	}
}

// arrive does what a new client does, and so needs a little of all that the greedy tenants take.
func (n *neighbour) arrive(ctx context.Context) {
	conn := must.Get(hosts.Dial(n.endpoint, n.config))
	defer conn.Close()
	must.Get(pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: root, Password: password}))
	must.Do(watch(must.Get(pb.NewWatchClient(conn).Watch(ctx)), []byte(neighbourKey)))

	leases := pb.NewLeaseClient(conn)
	lease := must.Get(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseTTL})).ID
	renewals := must.Get(leases.LeaseKeepAlive(ctx))
	must.Do(renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease}))
	must.Get(renewals.Recv())
	must.Get(leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: lease}))
}
