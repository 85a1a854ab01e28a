// Package storm measures what the well-behaved tenants of a service get while all else goes wrong.
//
// Three hosts on PostgreSQL run under caps that the kernel enforces. They have accounts of mixed sizes, some of them under real
// kube-apiservers, beside greedy tenants, and one fault after another strikes a host. The figure is the share of the well-behaved
// tenants' requests that succeed within 5 s, at the first call and with retries. The run fails if the second share misses the goal,
// if an acknowledged write is lost, or if the kernel ends a host.
//
// The first share has the same goal for the calls that did not enter at the struck host. A run that fails keeps the hosts' logs, and
// beside them failed-requests.jsonl, with every request whose first call has failed. KEEP_FILES=1 keeps those of any run.
package storm

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
	"conformance/service/greedy"
	"conformance/service/sick"
)

const (
	// settleLimit is that of every wait for a condition.
	settleLimit = 30 * time.Second
	// apiServerRate is the requests a second to each API server.
	apiServerRate = 2
	// atOnce is how many accounts are set up or verified at a time.
	atOnce = 8
)

// settings are the flags.
type settings struct {
	options.Common
	duration, faultLength, faultPause time.Duration
	accounts, apiServers              int
	greedy, greedyFloor               int
	limit                             options.Size
	rate, goal                        float64
	faults                            []sick.Fault
	isGreedyApart, areLookupsApart    bool
}

func parse() (s settings, err error) {
	all := append(slices.Clone(sick.Faults), sick.Restart)
	s.limit = 256 * options.MiB
	flag.Var(&s.limit, "memory-limit", "each host's; the kernel's cap is 1.25 times that")
	flag.DurationVar(&s.duration, "duration", 20*time.Minute, "how long requests are issued")
	flag.IntVar(&s.accounts, "accounts", 200, "how many well-behaved accounts, with those of the API servers")
	flag.IntVar(&s.apiServers, "api-servers", 2, "how many of them are under a kube-apiserver")
	flag.Float64Var(&s.rate, "rate", 100, "requests a second of all etcd clients together")
	flag.IntVar(&s.greedy, "greedy", 2, "how many greedy accounts there are besides")
	flag.IntVar(&s.greedyFloor, "greedy-floor", 100, "their throughput.floor; the others have the default")
	flag.BoolVar(&s.isGreedyApart, "greedy-apart", false, "give each greedy tenant a process of its own, apart from the proxies of the hosts")
	flag.BoolVar(&s.areLookupsApart, "lookups-apart", false, "let a proxy pass bytes while it finds out which connections a partition cuts")
	flag.DurationVar(&s.faultLength, "fault-length", 25*time.Second, "how long a fault lasts")
	flag.DurationVar(&s.faultPause, "fault-pause", 20*time.Second, "the least time between two faults")
	flag.Float64Var(&s.goal, "goal", 99.99, "the percentage that must succeed with retries, and at the first call away from the struck host")
	faults := flag.String("faults", "", "draw only these, with commas between them: "+options.Names(all))
	s.Common = options.Parse(map[string]string{"duration": "1m", "accounts": "20", "api-servers": "1", "rate": "50", "greedy": "1",
		"fault-length": "12s", "fault-pause": "8s", "goal": "90"})

	if s.apiServers < 0 || s.accounts <= s.apiServers || s.rate*s.duration.Seconds() < 1 {
		return s, errors.New("-accounts must be above -api-servers, and -rate and -duration must give at least one request")
	}
	s.faults, err = options.Choose(all, *faults)
	return s, err
}

// run is one storm.
type run struct {
	settings
	service       *sick.Service
	tenants       []*tenant
	servers       []*apiServer
	greedyTenants []greedyTenant

	// clients is the schedule of the tenants, and kubernetes that of the API servers' clients.
	clients, kubernetes schedule
	injector            injector
	stalls              stalls
}

// Main is the area storm: as root, with mounts of its own.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	if os.Getenv(apartVariable) != "" {
		runAsChild(ctx)
	}
	r := &run{settings: must.Get(parse())}
	must.Do(cluster.OwnNamespaces())
	r.tenants = drawTenants(r.random("sizes"), r.accounts-r.apiServers)
	must.Do(checkFit(r.settings, r.tenants))

	var caps []*process.Cap
	for range sick.HostCount {
		memory := must.Get(process.NewCap(int64(greedy.CapOf(r.limit))))
		defer func() { err = errors.Join(err, memory.Remove()) }()
		caps = append(caps, memory)
	}
	database := must.Get(hosts.StartDatabase(ctx, process.TempDir()))
	defer database.Stop()

	// Each account holds a few MiB of its host's disk in reserve.
	disk := 16*r.limit + options.Size(r.accounts)*16*options.MiB
	r.service = must.Get(sick.StartService(ctx, sick.ServiceOptions{Binary: r.Meridian, Database: database, Caps: caps,
		Dir: must.Get(process.DiskDir()), Disk: disk,
		Args: []string{"--memory-limit=" + r.limit.String(), "--watch-progress-notify-interval=5s"}}))
	defer func() { err = errors.Join(r.service.KeepIfFailed(err), r.service.Remove()) }()
	// A step that fails must have set err by then.
	defer must.Return(&err)
	if r.areLookupsApart {
		r.service.LookUpApart()
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() {
		for _, server := range r.servers {
			server.Process.Kill()
		}
	}()
	r.populate(ctx)

	fmt.Printf("%s the storm begins: seed %d, %v, %d accounts, --memory-limit %v\n", clock(), r.Seed, r.duration, r.accounts, r.limit)
	before := must.Get(r.unavailable(ctx))
	stormed := r.storm(ctx)
	verified := r.verify(ctx)
	return errors.Join(stormed, verified, r.report(), r.compareRecords(ctx, before))
}

// random is a source of its own for each purpose, so that the draws of one do not depend on the timing of another.
func (r *run) random(purpose string) *rand.Rand { return randomFor(r.Seed, purpose) }

func randomFor(seed uint64, purpose string) *rand.Rand {
	var bytes [32]byte
	copy(bytes[:], fmt.Sprint(seed, purpose))
	return rand.New(rand.NewChaCha8(bytes))
}

// populate creates the accounts, and waits until all their clients work.
func (r *run) populate(ctx context.Context) {
	fmt.Printf("%s the accounts are created\n", clock())
	service := r.service.Service
	must.Do(must.Each(r.tenants, atOnce, func(t *tenant) { t.start(ctx, service) }))
	r.clients = schedule{rate: r.rate, random: r.random("clients"), tally: newTally()}
	for _, t := range r.tenants {
		r.clients.users = append(r.clients.users, t)
	}

	r.kubernetes = schedule{rate: float64(apiServerRate * r.apiServers), random: r.random("kubernetes"), tally: newTally()}
	for i := range r.apiServers {
		server := launchAPIServer(ctx, service, fmt.Sprint("kubernetes-", i+1))
		r.servers, r.kubernetes.users = append(r.servers, server), append(r.kubernetes.users, server)
		must.Do(server.AwaitReady(ctx))
	}

	for i := range r.greedy {
		document := hosts.Document{Name: fmt.Sprint("greedy-", i+1), Quota: (4 * r.limit).String(),
			Throughput: hosts.Throughput{Floor: r.greedyFloor}}
		r.greedyTenants = append(r.greedyTenants, newGreedyTenant(ctx, service, document, r.Seed))
	}
	r.injector = injector{service: r.service, random: r.random("faults"), faults: r.faults, length: r.faultLength, pause: r.faultPause}
}

// storm runs the schedules, the faults and the greedy tenants side by side.
func (r *run) storm(ctx context.Context) error {
	// No deadline, because the greedy tenants would send it with their calls.
	trouble, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(r.duration, cancel).Stop()

	jobs := []func(){
		func() { r.clients.run(ctx, r.duration, r.injector.present) },
		func() { r.kubernetes.run(ctx, r.duration, r.injector.present) },
		func() { must.Do(r.injector.run(trouble)) },
		func() { r.stalls = probeStalls(trouble, r.service.AwaitProxies) },
	}
	for _, g := range r.greedyTenants {
		run := g.run
		if r.isGreedyApart {
			run = g.runApart
		}
		jobs = append(jobs, func() { run(trouble) })
	}
	return errors.Join(must.Each(jobs, len(jobs), func(job func()) { job() }), ctx.Err())
}

// verify checks what all users were told, while hosts that end are still started again.
func (r *run) verify(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil
	}
	users := slices.Concat(r.clients.users, r.kubernetes.users)
	// One limit for all, or a service that is down would be waited for by one account after the other.
	ctx, cancel := context.WithTimeout(ctx, process.Patient(settleLimit))
	defer cancel()
	jobs := []func(){
		func() {
			defer cancel()
			must.Do(must.Each(users, atOnce, func(u user) { must.Do(u.verify(ctx)) }))
			fmt.Println("no acknowledged write is lost, and no watch has missed an event")
		},
		func() {
			for ctx.Err() == nil {
				r.injector.tick(ctx)
			}
		},
	}
	return must.Each(jobs, len(jobs), func(job func()) { job() })
}
