package service

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// A moving account has this many values, so that its copy takes longer than its pause may.
const movedValues = 20_000

// createDatabases makes a database of each name, and returns their addresses by name.
func (b *bench) createDatabases(database *hosts.Database, names ...string) map[string]string {
	journals := map[string]string{}
	for _, name := range names {
		journals[name] = must.Get(database.Create(b.ctx, name))
	}
	return journals
}

// declareBackends returns the flag that names these backends. Each takes accounts that name none.
func (b *bench) declareBackends(journals map[string]string) string {
	var text strings.Builder
	text.WriteString("default: {capacity: 1TB}\n")
	for name, journal := range journals {
		fmt.Fprintf(&text, "%s: {journal: %q, capacity: 1TB}\n", name, journal)
	}
	path := filepath.Join(b.tempDir(), "backends.yaml")
	must.Do(os.WriteFile(path, []byte(text.String()), 0o600))
	return "--backends=" + path
}

// inOneRole gives all hosts the same --journal, by which a named backend knows their service.
func inOneRole(database *hosts.Database) func(string) string {
	return func(string) string { return database.Journal("postgres") }
}

func (b *bench) load(client *clientv3.Client, values int) {
	inParallel(values, 64, func(i int) { must.Do(b.put(client, fmt.Sprint("key-", i))) })
}

// changeBackends measures what a client notices when its journal goes to another database. etcd has nothing of the kind.
func (b *bench) changeBackends() {
	b.scope(func() { b.moveAccount("postgres", movedValues, b.moves) })
	// Cosmos DB gets uploads and removals at the pace of background work, so more values or a third move would take many minutes.
	b.scope(func() { b.moveAccount("cosmos", movedValues/20, 2) })
	b.scope(b.moveService)
}

// moveAccount takes an account back and forth between PostgreSQL and a backend of the other kind.
func (b *bench) moveAccount(other string, values, moves int) {
	database := b.startDatabase()
	backends := []string{"east", "west"}
	journals := b.createDatabases(database, backends...)
	if other != "postgres" {
		// The account begins in the last of two backends that have equal room.
		journals["east"] = b.startBackend(other).journal("")
	}
	service := b.startService(inOneRole(database), 3, b.declareBackends(journals))
	client := b.connect(b.createAccounts(service, 1), toAll(service.Endpoints()...))[0]
	b.load(client, values)

	present := func() string { return must.Get(service.Admin().Show(b.ctx, accountName(0))).Backend }
	moved := b.measureMoves(client, moves, func(int) {
		target := backends[0]
		if present() == target {
			target = backends[1]
		}
		must.Do(service.Admin().Apply(b.ctx, hosts.Document{Name: accountName(0), Backend: target}))
		must.Do(process.Await(b.ctx, requestLimit, "the move", func(context.Context) (bool, string) { return present() == target, "" }))
	}, func() {})

	b.report(row{other + ": pause in a change of backend, median", "ms", quantile(moved.pauses, 0.5), none, goal{}})
	b.report(row{fmt.Sprintf("%s: the longest of %d", other, moves), "ms", quantile(moved.pauses, 1), none, atMost(1000)})
	b.report(row{other + ": failed requests and ended watches in those changes", "", moved.errors, none, atMost(0)})
}

// moveService takes a service from its files to PostgreSQL and on to a second database, while all its accounts are written to.
func (b *bench) moveService() {
	database := b.startDatabase()
	service := b.startService(nil, 1, fmt.Sprint("--listen-peer-urls=https://127.0.0.1:", must.Get(process.FreePorts(1))[0]))
	clients := b.connect(b.createAccounts(service, busyAccounts), toAll(service.Endpoints()...))
	b.load(clients[0], movedValues)

	var writers []*pauses
	for _, client := range clients {
		writers = append(writers, b.measurePauses(client))
	}
	for _, name := range []string{"first", "second"} {
		must.Do(service.Move(b.ctx, must.Get(database.Create(b.ctx, name))))
	}

	var longest time.Duration
	var failed int
	for _, p := range writers {
		p.awaitWrite(b.ctx)
		p.mu.Lock()
		longest, failed = max(longest, p.longest), failed+p.failed
		p.mu.Unlock()
	}
	b.report(row{"longest pause of any account in two moves of its service", "ms", milliseconds(longest), none, atMost(1000)})
	b.report(row{"failed requests in those moves", "", float64(failed), none, atMost(0)})
}
