package service

import (
	"fmt"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// quietAfter is the time that servers are given to finish what their start has left them to do.
const quietAfter = 10 * time.Second

func (b *bench) awaitQuiet() { process.Pause(b.ctx, min(quietAfter, b.lasts)) }

// idle opens empty accounts, each with a connection to one of the hosts and a watch. Two in three connections are forwarded.
func (b *bench) idle() {
	var hostsCPU, databaseCPU, etcdCPU, memory, etcdMemory float64
	var connections int
	b.scope(func() {
		database := b.startDatabase()
		service := b.startService(database.Journal, 3)
		before := ofHosts(service).mebibytes()
		for _, client := range b.connect(b.createAccounts(service, b.open), toOne(service.Endpoints()...)) {
			b.watch(client)
		}
		b.awaitQuiet()

		ofService, ofDatabase := ofHosts(service).meterCPU(), b.ofDatabase(database).meterCPU()
		process.Pause(b.ctx, b.lasts)
		hostsCPU, databaseCPU = ofService(), ofDatabase()
		memory = (ofHosts(service).mebibytes() - before) / float64(b.open)
		connections = must.Get(database.MostConnections(b.ctx))
	})
	b.scope(func() {
		etcds := b.startEtcds()
		b.watch(b.connect(plaintext(1), toOne(etcds.Endpoints()...))[0])
		b.awaitQuiet()

		meter := ofEtcds(etcds).meterCPU()
		process.Pause(b.ctx, b.lasts)
		etcdCPU, etcdMemory = meter(), ofEtcds(etcds).mebibytes()
	})

	open := fmt.Sprintf("%d open accounts: ", b.open)
	b.report(row{open + "connections of a host to PostgreSQL", "", float64(connections), none, atMost(16)})
	b.report(row{open + "memory of one, or of three etcds", "MiB", memory, etcdMemory, atMost(1)})
	b.report(row{open + "idle CPU of three hosts, or of three etcds", "ms/s", hostsCPU, etcdCPU, ofEtcd(1)})
	b.report(row{open + "the same with PostgreSQL's", "ms/s", hostsCPU + databaseCPU, etcdCPU, goal{}})
}

// commits gives each account one client that writes without a break, so no entry has two writes.
func (b *bench) commits() {
	var appends, commits int64
	var rate, etcdRate float64
	var connections int
	b.scope(func() {
		database := b.startDatabase()
		service := b.startService(database.Journal, 3)
		clients := b.connect(b.createAccounts(service, b.busy), toOne(service.Endpoints()...))

		appends, commits = -b.slots(clients), -must.Get(database.Commits(b.ctx))
		rate = b.writeFlatOut(clients)
		appends += b.slots(clients)
		commits += must.Get(database.Commits(b.ctx))
		connections = must.Get(database.MostConnections(b.ctx))
	})
	b.scope(func() { etcdRate = b.writeFlatOut(b.connect(plaintext(b.busy), toOne(b.startEtcds().Endpoints()...))) })

	busy := fmt.Sprintf("%d busy accounts: ", b.busy)
	b.report(row{busy + "appends in a commit of PostgreSQL", "", float64(appends) / float64(commits), none, above(1)})
	b.report(row{busy + "connections of a host to PostgreSQL", "", float64(connections), none, atMost(16)})
	b.report(row{busy + "writes, or those of one cluster of etcd", "/s", rate, etcdRate, goal{}})
}

// slots is the number of entries in the journals of the clients' accounts.
func (b *bench) slots(clients []*clientv3.Client) (sum int64) {
	for _, client := range clients {
		sum += int64(must.Get(pb.NewMaintenanceClient(client.ActiveConnection()).Status(b.ctx, &pb.StatusRequest{})).RaftIndex)
	}
	return sum
}

// writeFlatOut returns the writes a second of all clients.
func (b *bench) writeFlatOut(clients []*clientv3.Client) float64 {
	var writes atomic.Int64
	began := time.Now()
	inParallel(len(clients), len(clients), func(i int) {
		for time.Since(began) < b.lasts {
			must.Do(b.put(clients[i], fmt.Sprint("key-", i)))
			writes.Add(1)
		}
	})
	return float64(writes.Load()) / time.Since(began).Seconds()
}

// create times an account from its declaration, with its credentials and the connection, to its first write; and a single etcd from
// the start of its process to its first write.
func (b *bench) create() {
	var meridian, etcd []time.Duration
	b.scope(func() {
		service := b.startService(b.startDatabase().Journal, 3)
		for number := range b.creations {
			began := time.Now()
			config := must.Get(service.Admin().Create(b.ctx, hosts.Document{Name: accountName(number)}))
			client := must.Get(hosts.Connect(toOne(service.Endpoints()...)(number), config))
			b.atEnd(func() { client.Close() })
			must.Do(b.put(client, "first"))
			meridian = append(meridian, time.Since(began))
		}
	})
	for range b.creations {
		b.scope(func() {
			server := b.newEtcd()
			began := time.Now()
			// This polls. A client that came too early would wait a second before it tried again.
			must.Do(server.Restart())
			client := must.Get(hosts.Connect([]string{server.Endpoint}, nil))
			defer client.Close()
			must.Do(b.put(client, "first"))
			etcd = append(etcd, time.Since(began))
		})
	}

	b.report(row{fmt.Sprintf("creation until the first write, median of %d", b.creations), "ms", quantile(meridian, 0.5),
		quantile(etcd, 0.5), ofEtcd(0.2)})
	b.report(row{"creation until the first write, fastest", "ms", quantile(meridian, 0), quantile(etcd, 0), goal{}})
}
