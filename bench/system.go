package bench

import (
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// System is a target that runs: one server, or a cluster with the storage behind it.
type System struct {
	Options
	target string
	// servers are where clients connect, the leader first.
	servers []Dialer
	// endpoints are host:port of the same.
	endpoints []string
	// secure is what clients need for an account; otherwise nil.
	secure *tls.Config
	// members is nil unless the servers are a cluster.
	members *cluster.Cluster
	// server is the only one, which scenarios may restart; nil if there are several.
	server *cluster.Server
	// processes are the target's own, without its database.
	processes func() []*process.Process
	// storage returns the counters of the servers' database; nil for local storage.
	storage func(context.Context) ([]Figure, error)
	// stored is a step that returns how much the storage holds, on disk or in memory; nil if that is not known.
	stored func(context.Context) []Figure
	// bare writes to the storage as a put would, if there are no servers.
	bare func(context.Context) error
	// keys is how many there are, with values of least to most bytes.
	keys, least, most int
	// revisions are the newest that update has seen, by key.
	revisions sync.Map
	// token is that of the user who makes the requests, if authentication is on.
	token string
	// largest is the most disk that a guard has seen the data take.
	largest atomic.Int64
	stop    func()
}

// Stop ends the target and removes its data.
func (s *System) Stop() { s.stop() }

// alsoStop has Stop end something more, after the servers.
func (s *System) alsoStop(more func()) {
	servers := s.stop
	s.stop = func() {
		servers()
		more()
	}
}

type (
	suite    = Suite[*System]
	scenario = Scenario[*System]
	run      = func(context.Context, *System) []Figure
	starter  = func(ctx context.Context, target string) (*System, error)
)

// Both are the targets of most benchmarks.
var Both = []string{"etcd", "meridian"}

// Binary is the server of a target. A target that is a path names another build of Meridian.
func (o Options) Binary(target string) string {
	if target == "etcd" {
		return options.Tool("etcd")
	}
	if filepath.IsAbs(target) {
		return target
	}
	return o.Meridian
}

// startServer runs etcd or Meridian alone, with the same flags and data on a disk. With an authority, clients need its
// certificate.
func (o Options) startServer(target string, authority *pki.Authority, args ...string) (s *System, err error) {
	defer must.Return(&err)
	server := cluster.ServerOptions{Binary: o.Binary(target), Args: args, Cores: o.cores}
	if authority != nil {
		server.Secure = must.Get(authority.Client("client"))
		server.Args = append(args, authority.ServerFlags("server")...)
	}
	server.Dir = must.Get(os.MkdirTemp("", "bench-"))
	running, err := cluster.StartServer(server)
	if err != nil {
		os.RemoveAll(server.Dir)
		return nil, err
	}
	return &System{Options: o, target: target, servers: []Dialer{running}, endpoints: []string{running.Endpoint},
		server: running, stop: running.Remove,
		processes: func() []*process.Process { return []*process.Process{running.Process()} }}, nil
}

// startCluster runs members with their data on a disk, three unless it says otherwise.
func (o Options) startCluster(ctx context.Context, members cluster.Options) (s *System, err error) {
	defer must.Return(&err)
	members.Dir, members.Direct = must.Get(os.MkdirTemp("", "bench-")), o.direct
	members.Args = append([]string{quota(8)}, members.Args...)
	running := must.Get(cluster.Start(members))
	s = &System{Options: o, members: running, endpoints: running.Endpoints(), stop: func() { _ = running.Stop() }, processes: func() (all []*process.Process) {
		for _, member := range running.Members {
			all = append(all, member.Process())
		}
		return all
	}}
	leader, err := running.Leader(ctx)
	if err != nil {
		s.Stop()
		return nil, err
	}
	s.servers = []Dialer{leader}
	for _, other := range running.Others(leader) {
		s.servers = append(s.servers, other)
	}
	if len(running.Members) == 1 {
		s.server = leader.Server
	}
	return s, nil
}

// used returns the target's CPU time and its database's counters since the start.
func (s *System) used(ctx context.Context) []Figure {
	var all []Figure
	if s.processes != nil {
		var cpu time.Duration
		for _, p := range s.processes() {
			cpu += p.Usage().CPU
		}
		all = append(all, Figure{"server CPU", "µs", float64(cpu.Microseconds())})
	}
	if s.storage != nil {
		all = append(all, must.Get(s.storage(ctx))...)
	}
	return all
}

// cost is the target's resource use per request, event or second.
func (s *System) cost(ctx context.Context, unit string, do func() (count float64)) []Figure {
	before := s.used(ctx)
	count := do()
	after := s.used(ctx)
	for i := range after {
		after[i].Unit += "/" + unit
		after[i].Value = (after[i].Value - before[i].Value) / count
	}
	return after
}

// send sends one request and waits for the response.
type send = func(*System, context.Context, Request) error

// drive sends requests on connections of its own.
func (s *System) drive(ctx context.Context, d Drive, send send) Result {
	conns := must.Get(Connect(d.Clients, s.servers))
	defer conns.Close()
	return must.Get(d.Run(ctx, conns, func(ctx context.Context, r Request) error { return send(s, ctx, r) }))
}

// warmUp is how long requests are sent before they are measured.
const warmUp = time.Second

// measure runs closed-loop clients, and returns their figures and the cost per request.
func (s *System) measure(ctx context.Context, clients int, send func(context.Context, Request) error) []Figure {
	conns := must.Get(Connect(clients, s.servers))
	defer conns.Close()
	must.Get(Drive{Clients: clients, Lasts: warmUp}.Run(ctx, conns, send))
	var result Result
	costs := s.cost(ctx, "request", func() float64 {
		result = must.Get(Drive{Clients: clients, Lasts: s.Each}.Run(ctx, conns, send))
		return float64(len(result.Latencies))
	})
	throughput := Figure{"throughput", "/s", float64(len(result.Latencies)) / result.Took.Seconds()}
	return slices.Concat([]Figure{throughput}, result.Figures(), costs)
}

// putBeside puts while something happens.
func (s *System) putBeside(ctx context.Context, puts Drive, happen func(context.Context)) (result Result) {
	done := make(chan struct{})
	puts.Until = done
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		defer close(done)
		return must.Try(func() { happen(ctx) })
	})
	group.Go(func() error {
		return must.Try(func() { result = s.drive(ctx, puts, (*System).put) })
	})
	must.Do(group.Wait())
	return result
}

// settle waits up to limit for background work, such as a checkpoint or a compaction.
func (s *System) settle(ctx context.Context, limit time.Duration) {
	for begin, idle := time.Now(), 0; idle < 2 && time.Since(begin) < limit && ctx.Err() == nil; idle++ {
		before := s.server.Usage().CPU
		process.Pause(ctx, 500*time.Millisecond)
		if s.server.Usage().CPU-before > 30*time.Millisecond {
			idle = -1
		}
	}
}

// memory is that of a server at rest.
func (s *System) memory(ctx context.Context) []Figure {
	s.settle(ctx, 30*time.Second)
	usage := s.server.Usage()
	return []Figure{megabytes("memory", usage.Resident), megabytes("memory without pages of files", usage.Anonymous)}
}

func megabytes(name string, bytes int64) Figure { return Figure{name, "MB", float64(bytes) / 1e6} }

func seconds(name string, took time.Duration) Figure { return Figure{name, "s", took.Seconds()} }

// restart stops the server and starts it on its data, up to the response to a linearizable get.
func restart(ctx context.Context, s *System) []Figure {
	must.Do(s.server.Stop())
	begin := time.Now()
	must.Do(s.server.Restart())
	return append([]Figure{seconds("time", time.Since(begin))}, s.memory(ctx)...)
}
