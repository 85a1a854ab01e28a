// Package balancer runs deploy/haproxy/haproxy.cfg with a real HAProxy in front of three hosts on PostgreSQL.
//
// A client whose entrance freezes must be served again. It sends no pings, so only the balancer can free it. And the balancer must
// close no connection when a host loses its database, when all do, or when all stall together. Two controls take a setting out of
// the file, and must see the harm that it prevents.
package balancer

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"log"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	hostCount = 3
	// waitLimit is that of anything that must happen.
	waitLimit = 30 * time.Second
)

// run is a service with one account. Each part puts an HAProxy of its own in front of it.
type run struct {
	ctx     context.Context
	service *hosts.Service
	config  *tls.Config
	// metrics has host:port of each host's probes, and toDatabase its way to PostgreSQL.
	metrics    map[string]string
	toDatabase map[string]*cluster.Proxy
}

type part struct {
	name  string
	check func()
}

func (p part) String() string { return p.name }

// Main is the area balancer: as root, with a network of its own, so that an address left over in the file leads nowhere.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	r := &run{ctx: ctx, metrics: map[string]string{}, toDatabase: map[string]*cluster.Proxy{}}
	only := flag.String("parts", "", "run only these, with commas between them: "+options.Names(r.parts()))
	common := options.Parse(nil)
	parts := must.Get(options.Choose(r.parts(), *only))
	must.Do(cluster.OwnNamespaces())

	database := must.Get(hosts.StartDatabase(ctx, process.TempDir()))
	defer database.Stop()
	r.service = must.Get(hosts.New(hosts.Options{Binary: common.Meridian, Journal: func(host string) string {
		r.toDatabase[host] = must.Get(cluster.NewProxy(database.Address()))
		return hosts.JournalAt(r.toDatabase[host].Address(), host)
	}}))
	defer r.service.Remove()

	for _, port := range must.Get(process.FreePorts(hostCount)) {
		address := fmt.Sprint("127.0.0.1:", port)
		h := must.Get(r.service.Add("--listen-metrics-urls=http://" + address))
		defer r.toDatabase[h.Name].Close()
		r.metrics[h.Name] = address
	}
	must.Do(r.service.StartAll(ctx))
	r.config = must.Get(r.service.Admin().Create(ctx, hosts.Document{Name: "tenant"}))

	for _, p := range parts {
		log.Print(p.name)
		if err := must.Try(p.check); err != nil {
			return r.service.KeepIfFailed(fmt.Errorf("%s: %w", p.name, err))
		}
	}
	return nil
}

func (r *run) parts() []part {
	return []part{
		{"frozen-entrance", func() { r.try(shippedFile, (*trial).expectRescue) }},
		{"frozen-entrance-control", func() { r.try(r.without("on-marked-down shutdown-sessions"), (*trial).expectNoRescue) }},
		{"database-outage", func() { r.expectNoCut((*trial).loseDatabase) }},
		{"all-stall", func() { r.expectNoCut((*trial).stallAll) }},
		{"all-stall-control", func() { r.try(r.without("another_is_steady"), (*trial).expectAllCut) }},
	}
}

// expectNoCut fails if the balancer closes a host's connections in each of several trials. A wrong file does so every time, whereas
// a busy machine may now and then really stall a single host.
func (r *run) expectNoCut(fault func(*trial)) {
	const trials = 4
	for range trials {
		var cuts int
		r.try(shippedFile, func(t *trial) {
			before := t.cuts()
			fault(t)
			t.awaitHealthy()
			t.awaitServed()
			cuts = t.cuts() - before
		})

		log.Printf("  the balancer has closed a host's connections %d times", cuts)
		if cuts == 0 {
			return
		}
	}
	must.Do(fmt.Errorf("the balancer has closed connections in all %d trials", trials))
}
