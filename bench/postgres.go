package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/procfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// OnPostgres is the area bench-postgres: three members on PostgreSQL, three of etcd, and kine and an account on three hosts
// on the same PostgreSQL. Clients that insert a row and commit measure the database's own limit. A single client
// connects to the leader.
func OnPostgres(ctx context.Context) error {
	nodes := flag.Int("nodes", 3, "nodes of PostgreSQL: three with synchronous standbys, or one alone")
	o := Parse(3, 5*time.Second, map[string]string{"nodes": "1"})
	database, err := startDatabase(ctx, *nodes)
	if err != nil {
		return err
	}
	defer database.Stop()
	p := &onPostgres{Options: o, database: database}
	_, err = Benchmark[*System]{Options: o, Targets: []string{"INSERT", "etcd", "kine", "account", "meridian"}, Suites: []suite{
		{Targets: []string{"INSERT"}, Start: p.startInserts, Scenarios: puts},
		{Targets: []string{"etcd"}, Start: p.startEtcd, Scenarios: requests},
		{Targets: []string{"kine"}, Start: p.startKine, Scenarios: requests},
		{Targets: []string{"account"}, Start: p.startAccount, Scenarios: requests},
		{Targets: []string{"meridian"}, Start: p.startMeridian, Scenarios: requests},
	}, Goals: []Goal{
		{"put, 1 client", "p50", "INSERT", 1.3},
		{"linearizable get, 1 client", "p50", "etcd", 1},
		{"linearizable get, 256 clients", "throughput", "etcd", 2},
		{"put, 256 clients", "throughput", "etcd", 3},
		{"put, 256 clients", "throughput", "kine", 10},
		{"kube-apiserver's update, 256 clients", "throughput", "etcd", 2},
		{"kube-apiserver's update, 256 clients", "throughput", "kine", 10},
	}, GoalsOf: map[string][]Goal{
		"account": {{"linearizable get, 1 client", "throughput", "etcd", 1.5}},
	}}.Run(ctx)
	return err
}

// startDatabase starts a primary with streaming standbys, so many servers in all. They have no failover manager, whose
// own processes would take the cores from what is measured.
func startDatabase(ctx context.Context, servers int) (*postgres.Replicas, error) {
	settings := map[string]string{
		"max_connections": "600",
		// The standbys have no slots, and one may fall behind during an upload.
		"wal_keep_size": "512MB",
		// The database spreads its checkpoints, as it does by default.
		"checkpoint_completion_target": "0.9",
		// Otherwise the kernel collects the pages of an upload, and commits wait when it writes them all at once.
		"backend_flush_after": "256kB",
		// A new server has no segments of its log to reuse, and commits would wait while it fills each with zeros.
		"wal_init_zero": "off",
	}
	var names []string
	for i := range servers {
		names = append(names, fmt.Sprint("n", i+1))
	}

	database, err := postgres.StartReplicas(ctx, postgres.ReplicaOptions{Names: names, TempDir: os.TempDir(), Settings: settings})
	if err != nil {
		return nil, fmt.Errorf("PostgreSQL: %w", err)
	}
	return database, nil
}

// withDatabase starts a target with a PostgreSQL of its own, which ends with it.
func withDatabase(ctx context.Context, o Options, servers int, start func(*onPostgres) (*System, error)) (*System, error) {
	database, err := startDatabase(ctx, servers)
	if err != nil {
		return nil, err
	}
	s, err := start(&onPostgres{Options: o, database: database})
	if err != nil {
		database.Stop()
		return nil, err
	}
	s.alsoStop(database.Stop)
	return s, nil
}

// onPostgres starts targets on one PostgreSQL, each time in a new database.
type onPostgres struct {
	Options
	database *postgres.Replicas
	created  int
}

// create is a step that makes a database.
func (p *onPostgres) create(ctx context.Context) (name, url string) {
	p.created++
	name = fmt.Sprintf("bench_%d", p.created)
	return name, must.Get(p.database.Create(ctx, name))
}

const databaseLog = "database's log"

// counts are of all processes of PostgreSQL's servers, and of the primary's write-ahead log.
func (p *onPostgres) counts(ctx context.Context) ([]Figure, error) {
	var cpu time.Duration
	for _, pid := range p.database.PIDs() {
		// A backend that ends goes over into the account of its parent.
		usage := process.UsageOf(pid)
		cpu += usage.CPU + usage.Children
	}
	logged, err := p.database.Logged(ctx)
	return []Figure{{"database CPU", "µs", float64(cpu.Microseconds())}, {databaseLog, "B", float64(logged)}}, err
}

// memory is the proportional set size of all servers, in which their shared buffers count once.
func (p *onPostgres) memory(context.Context) []Figure {
	var bytes int64
	for _, pid := range p.database.PIDs() {
		// A backend may have ended.
		if proc, err := procfs.NewProc(pid); err == nil {
			rollup, _ := proc.ProcSMapsRollup()
			bytes += int64(rollup.Pss)
		}
	}
	return []Figure{megabytes("database memory", bytes)}
}

// measure adds the database to a target's figures.
func (p *onPostgres) measure(s *System) { s.storage, s.stored = p.counts, p.memory }

func (p *onPostgres) startInserts(ctx context.Context, _ string) (s *System, err error) {
	defer must.Return(&err)
	_, url := p.create(ctx)
	config := must.Get(pgxpool.ParseConfig(url))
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
	name, url := p.create(ctx)
	s = must.Get(p.startCluster(ctx, cluster.Options{Binary: p.Binary(target), Journal: url, Token: name,
		Args: []string{quota(64)}}))
	p.measure(s)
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
	name, _ := p.create(ctx)
	at := address(fmt.Sprintf("127.0.0.1:%d", must.Get(process.FreePorts(1))[0]))
	running := must.Get(process.Start(process.Spec{Binary: options.Tool("kine-sqlite"), Dir: p.database.Dir, Args: []string{
		fmt.Sprintf("--endpoint=postgres://%s@%s/%s?sslmode=disable", postgres.User, p.database.Primary.Address, name),
		"--listen-address=" + string(at), "--metrics-bind-address=0",
		// By default it keeps two connections, and makes a new one for every request beyond.
		"--datastore-max-idle-connections=256", "--datastore-max-open-connections=256"}}))
	s = &System{Options: p.Options, servers: []Dialer{at}, endpoints: []string{string(at)}, stop: running.Kill,
		processes: func() []*process.Process { return []*process.Process{running} }}
	p.measure(s)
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
