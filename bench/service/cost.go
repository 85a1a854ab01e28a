package service

import (
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/backends/cosmos"
	"conformance/backends/objectstore"
	"conformance/harness/must"
	"conformance/harness/process"
)

// A busy account does about what the control plane of a hundred nodes does: ten writes and ten linearizable reads a second, with a
// watch that sees the writes.
const (
	busyEvery    = 100 * time.Millisecond
	busyAccounts = 10
)

// backend is where a service keeps its journals, and what is paid for there.
type backend struct {
	journal func(host string) string
	meters  []meter
}

// meter is a counter whose growth is a cost.
type meter struct {
	name, unit string
	read       func() float64
}

func (b *bench) startBackend(name string) backend {
	switch name {
	case "file":
		return backend{}
	case "postgres":
		database := b.startDatabase()
		commits := func() float64 { return float64(must.Get(database.Commits(b.ctx))) }
		return backend{database.Journal, []meter{{"commits", "/s", commits}}}
	case "cosmos":
		account := must.Get(cosmos.Start(cosmos.Options{Delay: 5 * time.Millisecond}, b.tempDir()))
		b.atEnd(account.Stop)
		must.Do(account.Init(b.ctx, b.binary))
		units := func() float64 {
			// Requests for metadata have a budget of their own.
			_, all := cosmos.Sum(account.Counts(), "")
			_, metadata := cosmos.Sum(account.Counts(), "metadata")
			return all - metadata
		}
		return backend{func(string) string { return account.Journal("") }, []meter{{"request units", "RU/s", units}}}
	case "bucket":
		bucket := must.Get(objectstore.Start(objectstore.SeaweedFS, b.tempDir()))
		b.atEnd(bucket.Stop)
		bucket.SetFaults(objectstore.Faults{Delay: 20 * time.Millisecond})
		return backend{func(string) string { return bucket.URL("service") }, []meter{
			{"PUT requests", "/s", func() float64 { return float64(bucket.Writes.Load()) }},
			{"GET requests", "/s", func() float64 { return float64(bucket.Reads.Load()) }}}}
	}
	must.Do(fmt.Errorf("there is no backend %q", name))
	return backend{}
}

// cost measures one host on each backend: empty, with idle accounts, and with some of them busy. The cost of an account is the
// difference from the stage before, divided by their number.
func (b *bench) cost() {
	for _, name := range b.backends {
		b.scope(func() { b.costOn(name) })
	}
}

func (b *bench) costOn(name string) {
	backend := b.startBackend(name)
	service := b.startService(backend.journal, 1)
	host := service.Hosts[0].Process
	meters := append([]meter{{"CPU", "ms/s", func() float64 { return milliseconds(host.Usage().CPU) }}}, backend.meters...)
	lasts := b.lasts / 2
	wait := func() { process.Pause(b.ctx, lasts) }

	empty, emptyMemory := rates(meters, wait), ofHosts(service).mebibytes()

	clients := b.connect(b.createAccounts(service, b.busy), toOne(service.Endpoints()...))
	for _, client := range clients {
		b.watch(client)
	}
	b.awaitQuiet()
	idle, idleMemory := rates(meters, wait), ofHosts(service).mebibytes()

	working := clients[:min(busyAccounts, len(clients))]
	busy := rates(meters, func() { b.keepBusy(working, lasts) })

	count := float64(len(clients))
	b.report(row{name + ", an empty host: memory", "MiB", emptyMemory, none, goal{}})
	b.report(row{name + ", an idle account: memory", "MiB", (idleMemory - emptyMemory) / count, none, goal{}})
	for i, m := range meters {
		b.report(row{name + ", an empty host: " + m.name, m.unit, empty[i], none, goal{}})
		b.report(row{name + ", an idle account: " + m.name, m.unit, (idle[i] - empty[i]) / count, none, goal{}})
		b.report(row{name + ", a busy account: " + m.name, m.unit, (busy[i] - idle[i]) / float64(len(working)), none, goal{}})
	}
}

// rates are the growth of each meter in a second, during a step.
func rates(meters []meter, step func()) []float64 {
	growth := make([]float64, len(meters))
	for i, m := range meters {
		growth[i] = -m.read()
	}
	began := time.Now()
	step()
	for i, m := range meters {
		growth[i] = (growth[i] + m.read()) / time.Since(began).Seconds()
	}
	return growth
}

// keepBusy begins each request on time, however slow the backend is. It spreads the accounts over the interval, so that they share no
// more than independent ones would.
func (b *bench) keepBusy(clients []*clientv3.Client, lasts time.Duration) {
	began := time.Now()
	gap := busyEvery / time.Duration(len(clients))
	rounds := int(lasts / gap)
	inParallel(rounds, rounds, func(round int) {
		client, due := clients[round%len(clients)], gap*time.Duration(round)
		process.Pause(b.ctx, due-time.Since(began))
		must.Do(b.put(client, "key"))
		process.Pause(b.ctx, due+busyEvery/2-time.Since(began))
		must.Do(b.get(client, "key"))
	})
}
