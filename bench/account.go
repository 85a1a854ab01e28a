package bench

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// host is a host of a service, as the clients of one account reach it.
type host struct {
	endpoint string
	secure   *tls.Config
}

// Dial connects with the account's certificate.
func (h host) Dial() (*grpc.ClientConn, error) { return hosts.Dial(h.endpoint, h.secure) }

// startAccount runs three hosts, and one account with a replica on each.
func (p *onPostgres) startAccount(ctx context.Context, target string) (s *System, err error) {
	defer must.Return(&err)
	const count = 3
	_, url := p.create(ctx)
	service := must.Get(hosts.Start(ctx, hosts.Options{Binary: p.Binary(target), Dir: os.TempDir(),
		Journal: func(string) string { return url }}, count))

	s = &System{Options: p.Options, endpoints: service.Endpoints(), stop: service.Remove}
	p.measure(s)
	s.processes = func() (all []*process.Process) {
		for _, h := range service.Hosts {
			all = append(all, h.Process)
		}
		return all
	}

	// No limit of the account may be what is measured, and only its clients compact, as on the other targets.
	document := hosts.Document{Name: "bench", Copies: count, Quota: "64GiB", Throughput: hosts.Throughput{Floor: 1_000_000},
		Retention: hosts.Retention{History: "0s"}}
	err = must.Try(func() {
		s.secure = must.Get(service.Admin().Create(ctx, document))
		must.Do(process.Await(ctx, time.Minute, "the account on all hosts", func(ctx context.Context) (bool, string) {
			err := must.Try(func() { s.servers = leaderFirst(ctx, s.endpoints, s.secure) })
			return err == nil, fmt.Sprint(err)
		}, s.processes()...))
	})
	if err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// leaderFirst is a step that fails unless each host answers with a member of its own, and one of these leads.
func leaderFirst(ctx context.Context, endpoints []string, secure *tls.Config) []Dialer {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	var leaders, followers []Dialer
	members := map[uint64]bool{}
	for _, endpoint := range endpoints {
		h := host{endpoint, secure}
		conn := must.Get(h.Dial())
		defer conn.Close()
		status := must.Get(pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{}))

		members[status.Header.MemberId] = true
		if status.Leader == status.Header.MemberId {
			leaders = append(leaders, h)
		} else {
			followers = append(followers, h)
		}
	}
	if len(leaders) != 1 || len(members) != len(endpoints) {
		must.Do(fmt.Errorf("%d hosts answer with %d members, of which %d lead", len(endpoints), len(members), len(leaders)))
	}
	return append(leaders, followers...)
}
