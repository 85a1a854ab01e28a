package service

import (
	"crypto/tls"
	"fmt"
	"slices"
	"time"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	// The databases of a large service. All are in one server here.
	databases = 10
	// hostsAtOnce start together, and appliedAtOnce accounts are declared in one request.
	hostsAtOnce   = 4
	appliedAtOnce = 500
)

// scale runs a large service on one machine, to find what grows with its hosts and its accounts. It has a quarter of the hosts, half
// of them and all in turn. Its accounts are idle, and the part cost measures busy ones.
func (b *bench) scale() {
	database := b.startDatabase(fmt.Sprint("max_connections=", 200+10*databases*b.hosts))
	var names []string
	for i := 1; i < databases; i++ {
		names = append(names, fmt.Sprint("backend", i))
	}
	service := b.startService(inOneRole(database), 1, b.declareBackends(b.createDatabases(database, names...)), "--memory-limit=4GiB")

	documents := make([]hosts.Document, b.accounts)
	for i := range documents {
		documents[i].Name = accountName(i)
	}
	for part := range slices.Chunk(documents, appliedAtOnce) {
		must.Do(service.Admin().ApplyAll(b.ctx, part))
	}

	for _, count := range []int{b.hosts / 4, b.hosts / 2, b.hosts} {
		for len(service.Hosts) < count {
			for range min(hostsAtOnce, count-len(service.Hosts)) {
				must.Get(service.Add())
			}
			must.Do(service.StartAll(b.ctx))
		}
		b.scope(func() { b.measureScale(service, database, names[0]) })
	}
}

func (b *bench) measureScale(service *hosts.Service, database *hosts.Database, named string) {
	count := float64(len(service.Hosts))
	report := func(figure, unit string, value float64) {
		b.report(row{fmt.Sprintf("%.0f hosts: %s", count, figure), unit, value, none, goal{}})
	}

	process.Pause(b.ctx, b.lasts)
	ofAll, ofDatabases := ofHosts(service).meterCPU(), b.ofDatabase(database).meterCPU()
	process.Pause(b.ctx, b.lasts)
	report("CPU of an idle host", "ms/s", ofAll()/count)
	report("CPU of all databases for it", "ms/s", ofDatabases()/count)
	report("its memory", "MiB", ofHosts(service).mebibytes()/count)
	report("its connections to the catalogue's database", "", float64(must.Get(database.Connections(b.ctx, "meridian")))/count)
	report("its connections to another", "", float64(must.Get(database.Connections(b.ctx, named)))/count)

	var changes, firstPuts []time.Duration
	for i := range b.creations {
		name := accountName(len(service.Hosts)*b.creations%b.accounts/2 + i)
		began := time.Now()
		must.Do(service.Admin().Apply(b.ctx, hosts.Document{Name: name, Quota: fmt.Sprint(len(service.Hosts), "GiB")}))
		changes = append(changes, time.Since(began))

		config := must.Get(must.Get(service.Admin().Issue(b.ctx, name)).Config())
		began = time.Now()
		must.Do(b.put(b.connect([]*tls.Config{config}, toOne(service.Endpoints()...))[0], "key"))
		firstPuts = append(firstPuts, time.Since(began))
	}
	report("change of an account, median", "ms", quantile(changes, 0.5))
	report("first put to a new account, median", "ms", quantile(firstPuts, 0.5))
}
