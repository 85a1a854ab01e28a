package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"conformance/harness/must"
	"conformance/harness/pki"
)

// Speed is the area bench: the cost of requests on a small store, and of a large store. Mutual TLS, authentication, expensive
// requests, snapshots and restore are measured only when named.
func Speed(ctx context.Context) (err error) {
	defer must.Return(&err)
	keys := flag.Int("keys", 500_000, "keys in the large store; expensive requests cover a fifth, a snapshot has half as many, a restored one twice as many")
	o := Parse(3, 5*time.Second, map[string]string{"keys": "20000"})
	dir := must.Get(os.MkdirTemp("", "bench-"))
	defer os.RemoveAll(dir)
	authority := must.Get(pki.New(dir, "bench authority"))
	must.Do(authority.Issue("server", pki.Certificate{CommonName: "bench server"}))
	must.Do(authority.Issue("client", pki.Certificate{CommonName: "bench client"}))
	start := func(authority *pki.Authority) func(context.Context, string) (*System, error) {
		return func(_ context.Context, target string) (*System, error) {
			return o.startServer(target, authority, quota(8))
		}
	}
	// In a cluster of etcd, a follower makes a connection to the leader for every renewal.
	requests := append(slices.Clone(requests), scenario{Name: "lease renewal, 256 streams", Run: renewLeases})
	_, err = Benchmark[*System]{Options: o, Targets: Both, Goals: speedGoals, Suites: []suite{
		{Start: start(nil), Scenarios: requests},
		{Name: "large store", Start: start(nil), Scenarios: largeStore(*keys)},
		{Name: "tls", Apart: true, Start: start(authority), Scenarios: requests},
		{Name: "auth", Apart: true, Start: start(authority), Scenarios: authenticated(requests)},
		{Name: "expensive", Apart: true, Start: start(nil), Scenarios: expensiveRequests(*keys / 5)},
		{Name: "snapshot", Apart: true, Start: start(nil), Scenarios: snapshots(*keys / 2)},
		{Name: "restore", Apart: true, Start: start(nil), Scenarios: restores(o, *keys*2, dir)},
	}}.Run(ctx)
	return err
}

// speedGoals are those the project has set itself.
var speedGoals = []Goal{
	{"put, 1 client", "p50", "etcd", 1},
	{"put, 256 clients", "server CPU", "etcd", 1.0 / 3},
	{"linearizable get, 256 clients", "server CPU", "etcd", 1.0 / 3},
	{"lease renewal, 256 streams", "server CPU", "etcd", 1.0 / 3},
	{"watch, 1,000 watchers", "p99", "etcd", 1.0 / 2},
	{"large store: load", "memory", "etcd", 1},
	{"large store: count all", "p50", "etcd", 1.0 / 100},
	{"large store: list the first 500", "p50", "etcd", 1.0 / 100},
	{"large store: list all", "time", "etcd", 1.0 / 4},
	{"large store: list all", "additional memory", "etcd", 1.0 / 5},
	{"large store: put beside such lists", "p99", "etcd", 1.0 / 4},
	{"large store: restart", "time", "etcd", 1.0 / 2},
	{"large store: restart", "memory", "etcd", 1},
	{"tls: put, 256 clients", "server CPU", "etcd", 1.0 / 3},
	{"tls: linearizable get, 256 clients", "server CPU", "etcd", 1.0 / 3},
	{"restore: restore and start", "time", "etcd", 1.0 / 2},
}

// quota is the flag for so many GiB; 8 are the most that etcd's documentation recommends.
func quota(gib float64) string { return fmt.Sprintf("--quota-backend-bytes=%.0f", gib*(1<<30)) }

// authenticated has a user make the requests, with rights to every key.
func authenticated(requests []scenario) []scenario {
	all := []scenario{requests[0], {Name: "user", Setup: true, Run: addUser}}
	for _, one := range requests[1:] {
		run := one.Run
		one.Run = func(ctx context.Context, s *System) []Figure {
			return run(metadata.AppendToOutgoingContext(ctx, "token", s.token), s)
		}
		all = append(all, one)
	}
	return all
}

// addUser turns authentication on and logs the user in.
func addUser(ctx context.Context, s *System) []Figure {
	conn := must.Get(s.server.Dial())
	defer conn.Close()
	auth := pb.NewAuthClient(conn)
	everything := &authpb.Permission{PermType: authpb.READWRITE, Key: []byte{0}, RangeEnd: []byte{0}}
	for _, name := range []string{"root", "bench"} {
		must.Get(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}))
		must.Get(auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: everything}))
		must.Get(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: name}))
		must.Get(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
	}
	must.Get(auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	s.token = must.Get(auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: "bench", Password: "bench"})).Token
	return nil
}
