package service

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
	"conformance/harness/wan"
)

const (
	home, far = "home", "far"
	// storedKeys are what the far region has to copy.
	storedKeys = 5000
	// writePause leaves the processors to both regions, which would have their own.
	writePause = 2 * time.Millisecond
	// statusPause keeps the benchmark's own questions from slowing down the host that it measures.
	statusPause = 250 * time.Millisecond
)

// regions adds a far region to an account and removes it, while a client in each region writes, reads and watches.
func (b *bench) regions() {
	network := wan.New(b.roundTrip)
	b.atEnd(network.Close)
	service := b.startRegions(network)
	homeHost, farHost := service.Hosts[0], service.Hosts[1]
	yieldProcessors(farHost)
	document := hosts.Document{Name: accountName(0), Regions: []string{home}}
	config := must.Get(service.Admin().Create(b.ctx, document))
	clients := b.connect([]*tls.Config{config, config}, toOne(service.Endpoints()...))
	inParallel(storedKeys, 32, func(i int) { must.Do(b.put(clients[0], fmt.Sprint("stored/", i))) })

	// A change is over when the far client's connection has arrived at the host that is to serve it.
	change := func(server *hosts.Host, regions ...string) time.Duration {
		began := time.Now()
		document.Regions = regions
		must.Do(homeHost.Admin.Apply(b.ctx, document))
		must.Do(process.Await(b.ctx, time.Minute, "the far client to move", func(ctx context.Context) (bool, string) {
			process.Pause(ctx, statusPause)
			status, err := homeHost.Admin.Show(ctx, document.Name)
			return err == nil && status.IsSettled() && status.Members[server.Name].Connections > 0, fmt.Sprint(status, err)
		}))
		return time.Since(began)
	}

	atHome, farAway := b.startTraffic(clients[0]), b.startTraffic(clients[1])
	var alone, changing, together, additions []time.Duration
	for range b.changes {
		alone = append(alone, atHome.during(func() { process.Pause(b.ctx, b.lasts/2) })...)
		changing = append(changing, atHome.during(func() { additions = append(additions, change(farHost, home, far)) })...)
		together = append(together, atHome.during(func() { process.Pause(b.ctx, b.lasts/2) })...)
		changing = append(changing, atHome.during(func() { change(homeHost, home) })...)
	}
	farAway.during(func() {})

	b.report(row{fmt.Sprintf("adding a region %v away until it serves, median", b.roundTrip), "ms", quantile(additions, 0.5), none, goal{}})
	b.report(row{"failed requests and ended watches while regions change", "", atHome.errors() + farAway.errors(), none, atMost(0)})
	b.report(row{"changes of the leader meanwhile", "", atHome.epochs() - 1, none, atMost(0)})
	b.report(row{"write at home without the far region, mean", "ms", mean(alone), none, goal{}})
	b.report(row{"slower while that is added or removed", "%", 100 * (mean(changing)/mean(alone) - 1), none, atMost(5)})
	b.report(row{"slower while that serves", "%", 100 * (mean(together)/mean(alone) - 1), none, atMost(5)})
	b.report(row{"longest write at home while it is added or removed", "ms", quantile(changing, 1), none, goal{}})

	change(farHost, home, far)
	b.cutOff(network, atHome, farAway, clients[1])
}

// cutOff has the far region lose all packets for a while, in which it must still answer serializable reads.
func (b *bench) cutOff(network *wan.Network, atHome, farAway *traffic, farClient *clientv3.Client) {
	epochs, errors := atHome.epochs(), atHome.errors()
	var healing time.Duration
	writes := atHome.during(func() {
		network.Cut(far, wan.BlackHole)
		for end := time.Now().Add(b.lasts); time.Now().Before(end); process.Pause(b.ctx, calm) {
			ctx, cancel := context.WithTimeout(b.ctx, b.lasts)
			_, err := farClient.Get(ctx, "key", clientv3.WithSerializable())
			cancel()
			must.Do(err)
		}

		network.Heal(far)
		healed := time.Now()
		farAway.during(func() {})
		healing = time.Since(healed)
		process.Pause(b.ctx, b.lasts/2)
	})

	b.report(row{fmt.Sprintf("longest write at home while it is cut off for %v and heals", b.lasts), "ms", quantile(writes, 1), none, goal{}})
	b.report(row{"failed requests, ended watches and changes of the leader at home", "", atHome.errors() - errors + atHome.epochs() - epochs,
		none, atMost(0)})
	b.report(row{"healing until the far client writes again", "ms", milliseconds(healing), none, goal{}})
}

// startRegions starts a host beside the database, and then one far from both.
func (b *bench) startRegions(network *wan.Network) *hosts.Service {
	database := b.startDatabase()
	service := must.Get(hosts.New(hosts.Options{Binary: b.binary, Dir: os.TempDir(),
		Journal: func(host string) string {
			if host == "h1" {
				return database.Journal(host)
			}
			return hosts.JournalAt(must.Get(network.Route(far, home, database.Address())), host)
		},
		// With one host in each region, whoever calls a host is in the other.
		Advertise: func(_, listener string) string { return must.Get(network.Route(far, home, listener)) },
	}))
	b.atEnd(service.Remove)
	for _, region := range []string{home, far} {
		must.Do(must.Get(service.Add("--region=" + region)).Start(b.ctx))
	}
	return service
}

// yieldProcessors lets a host run only when nothing else wants to. A far host would have its own machine, so the
// time that it takes from the processors of this one is not a cost of the region.
func yieldProcessors(host *hosts.Host) {
	must.Do(exec.Command("chrt", "--all-tasks", "--idle", "--pid", "0", fmt.Sprint(host.Process.PID())).Run())
}

// traffic is a client that watches, and writes and reads in turn.
type traffic struct {
	bench         *bench
	watchHasEnded func() bool

	mu     sync.Mutex
	writes []time.Duration
	failed int
	terms  map[uint64]bool
}

func (b *bench) startTraffic(client *clientv3.Client) *traffic {
	t := &traffic{bench: b, watchHasEnded: b.watch(client).Load, terms: map[uint64]bool{}}
	ctx, cancel := context.WithCancel(b.ctx)
	b.atEnd(cancel)
	go func() {
		for ; ctx.Err() == nil; process.Pause(ctx, writePause) {
			t.writeAndRead(ctx, client)
		}
	}()
	return t
}

func (t *traffic) writeAndRead(ctx context.Context, client *clientv3.Client) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	began := time.Now()
	put, err := client.Put(ctx, "key", value)
	took := time.Since(began)
	if err == nil {
		_, err = client.Get(ctx, "key")
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.failed++
		return
	}
	t.writes = append(t.writes, took)
	t.terms[put.Header.RaftTerm] = true
}

// during gives the times of the writes in a step. It waits for the one that is on its way at the end, which may be the longest.
func (t *traffic) during(step func()) []time.Duration {
	first := len(t.times())
	step()
	last := len(t.times())
	must.Do(process.Await(t.bench.ctx, requestLimit, "writes to go on", func(context.Context) (bool, string) {
		return len(t.times()) > last, ""
	}))
	return t.times()[first : last+1]
}

func (t *traffic) times() []time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.writes
}

// errors are the failed requests, and one more if the watch has ended.
func (t *traffic) errors() float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.watchHasEnded() {
		return float64(t.failed + 1)
	}
	return float64(t.failed)
}

// epochs is the number of those in which it has written.
func (t *traffic) epochs() float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return float64(len(t.terms))
}

// mean is in milliseconds. Unlike the median, it shows a rare pause.
func mean(times []time.Duration) float64 {
	var sum time.Duration
	for _, each := range times {
		sum += each
	}
	return milliseconds(sum) / float64(len(times))
}
