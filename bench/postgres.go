package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// OnPostgres is the area bench-postgres: three members on PostgreSQL, three of etcd, and kine on the same PostgreSQL. Clients
// that insert a row and commit measure the database's own limit.
func OnPostgres(ctx context.Context) error {
	nodes := flag.Int("nodes", 3, "nodes of PostgreSQL: three with synchronous standbys, or one alone")
	o := Parse(3, 5*time.Second, map[string]string{"nodes": "1"})
	database, err := postgres.Start(ctx, postgres.Options{TempDir: os.TempDir(), Nodes: *nodes, FastReads: true,
		Settings: map[string]string{"max_connections": "600"}})
	if err != nil {
		return fmt.Errorf("PostgreSQL: %w", err)
	}
	defer database.Stop()
	p := &onPostgres{Options: o, database: database}
	_, err = Benchmark[*System]{Options: o, Targets: []string{"INSERT", "etcd", "kine", "meridian"}, Suites: []suite{
		{Targets: []string{"INSERT"}, Start: p.startInserts, Scenarios: puts},
		{Targets: []string{"etcd"}, Start: p.startEtcd, Scenarios: requests},
		{Targets: []string{"kine"}, Start: p.startKine, Scenarios: requests},
		{Targets: []string{"meridian"}, Start: p.startMeridian, Scenarios: requests},
	}, Goals: []Goal{
		{"put, 1 client", "p50", "INSERT", 1.3},
		{"linearizable get, 1 client", "p50", "etcd", 1},
		{"linearizable get, 256 clients", "throughput", "etcd", 2},
		{"put, 256 clients", "throughput", "etcd", 3},
		{"put, 256 clients", "throughput", "kine", 10},
		{"kube-apiserver's update, 256 clients", "throughput", "etcd", 2},
		{"kube-apiserver's update, 256 clients", "throughput", "kine", 10},
	}}.Run(ctx)
	return err
}

// onPostgres starts targets on one PostgreSQL, each time in a new database.
type onPostgres struct {
	Options
	database *postgres.Database
	created  int
}

func (p *onPostgres) create(ctx context.Context) (name string, err error) {
	p.created++
	name = fmt.Sprintf("bench_%d", p.created)
	return name, p.database.Create(ctx, name)
}

// counts are of all processes of PostgreSQL's nodes, and of the primary's write-ahead log.
func (p *onPostgres) counts(ctx context.Context) ([]Figure, error) {
	var cpu time.Duration
	for _, node := range p.database.Nodes {
		for _, pid := range node.PIDs() {
			// A backend that ends goes over into the account of its parent.
			usage := process.UsageOf(pid)
			cpu += usage.CPU + usage.Children
		}
	}
	logged, err := p.database.Logged(ctx)
	return []Figure{{"database CPU", "µs", float64(cpu.Microseconds())}, {"database's log", "B", float64(logged)}}, err
}

func (p *onPostgres) startInserts(ctx context.Context, _ string) (s *System, err error) {
	defer must.Return(&err)
	config := must.Get(pgxpool.ParseConfig(p.database.URLOf(must.Get(p.create(ctx)))))
	config.MaxConns = 256
	pool := must.Get(pgxpool.NewWithConfig(ctx, config))
	must.Get(pool.Exec(ctx, "CREATE TABLE bare (slot BIGINT PRIMARY KEY, body BYTEA)"))
	var slot atomic.Int64
	insert := func(ctx context.Context) error {
		_, err := pool.Exec(ctx, "INSERT INTO bare VALUES ($1, $2)", slot.Add(1), randomBytes(256))
		return err
	}
	return &System{Options: p.Options, bare: insert, storage: p.counts, stop: pool.Close}, nil
}

func (p *onPostgres) startEtcd(ctx context.Context, _ string) (*System, error) {
	return p.startCluster(ctx, cluster.Options{Binary: options.Tool("etcd")})
}

func (p *onPostgres) startMeridian(ctx context.Context, target string) (s *System, err error) {
	defer must.Return(&err)
	name := must.Get(p.create(ctx))
	s = must.Get(p.startCluster(ctx, cluster.Options{Binary: p.Binary(target), Journal: p.database.URLOf(name), Token: name,
		Args: []string{quota(64)}}))
	s.storage = p.counts
	return s, nil
}

// address is host:port of a server that is not one of ours.
type address string

// Dial connects to it.
func (a address) Dial() (*grpc.ClientConn, error) {
	return grpc.NewClient(string(a), grpc.WithTransportCredentials(insecure.NewCredentials()))
}

// startKine gives kine the primary alone, since it knows no list of hosts.
func (p *onPostgres) startKine(ctx context.Context, _ string) (s *System, err error) {
	defer must.Return(&err)
	must.Get(process.Run(ctx, options.Root()+"/build-kine.sh"))
	name, primary := must.Get(p.create(ctx)), must.Get(p.database.Primary(ctx))
	at := address(fmt.Sprintf("127.0.0.1:%d", must.Get(process.FreePorts(1))[0]))
	running := must.Get(process.Start(process.Spec{Binary: options.Tool("kine-sqlite"), Dir: p.database.Dir, Args: []string{
		fmt.Sprintf("--endpoint=postgres://%s@127.0.0.1:%d/%s?sslmode=disable", postgres.User, primary.Port, name),
		"--listen-address=" + string(at), "--metrics-bind-address=0",
		// By default it keeps two connections, and makes a new one for every request beyond.
		"--datastore-max-idle-connections=256", "--datastore-max-open-connections=256"}}))
	s = &System{Options: p.Options, servers: []Dialer{at}, endpoints: []string{string(at)}, storage: p.counts, stop: running.Kill,
		processes: func() []*process.Process { return []*process.Process{running} }}
	err = process.Await(ctx, 30*time.Second, "kine to answer", func(ctx context.Context) (bool, string) {
		err := must.Try(func() { s.drive(ctx, Drive{Clients: 1, Requests: 1}, (*System).ready) })
		return err == nil, fmt.Sprint(err)
	}, running)
	if err != nil {
		s.Stop()
	}
	return s, err
}

func (s *System) ready(ctx context.Context, r Request) error {
	_, err := pb.NewKVClient(r.Conn).Range(ctx, &pb.RangeRequest{Key: []byte("/ready")})
	return err
}
