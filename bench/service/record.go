package service

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	// faultTime is how long a fault lasts.
	faultTime = 15 * time.Second
	// recordDelay is enough for every host to add what it has seen to the catalogue.
	recordDelay = 13 * time.Second
)

// record compares an account's service record with the outage that a client has had, under one fault after another.
func (b *bench) record() {
	database := b.startDatabase()
	service := b.startService(database.Journal, 3)
	config := b.createAccounts(service, 1)[0]
	home := service.Named(must.Get(service.Admin().Show(b.ctx, accountName(0))).Placement[0])
	entrance := service.Hosts[0]
	if entrance == home {
		entrance = service.Hosts[1]
	}

	// The client connects anew after each failure, so that it measures the service and not its own back-off.
	serves := func(context.Context) (bool, string) {
		client := must.Get(hosts.Connect([]string{entrance.Endpoint}, config))
		defer client.Close()
		return b.putsSoon(client), ""
	}
	freeze := func(pids ...int) func() {
		signal(syscall.SIGSTOP, pids)
		return func() { signal(syscall.SIGCONT, pids) }
	}
	faults := []struct {
		name string
		// slack is how many seconds the two may differ. Hosts that are killed have noted their uptime up to 10 s earlier.
		slack float64
		begin func() (end func())
	}{
		{"its host is frozen", 2, func() func() { return freeze(home.Process.PID()) }},
		{"its database is frozen", 2, func() func() { return freeze(b.ofDatabase(database)...) }},
		{"all hosts are killed", 10, func() func() {
			for _, host := range service.Hosts {
				host.Process.Kill()
			}
			return func() { must.Do(service.StartAll(b.ctx)) }
		}},
	}

	recorded := func() time.Duration {
		process.Pause(b.ctx, recordDelay)
		return must.Get(entrance.Admin.Unavailable(b.ctx, accountName(0)))
	}
	b.measurePauses(b.connect([]*tls.Config{config}, toAll(entrance.Endpoint))[0])
	before := recorded()
	for _, fault := range faults {
		end := fault.begin()
		began := time.Now()
		var measured time.Duration
		inParallel(2, 2, func(role int) {
			if role == 0 {
				process.Pause(b.ctx, faultTime)
				end()
				return
			}
			must.Do(process.Await(b.ctx, requestLimit, "the account to serve", serves))
			measured = time.Since(began)
		})

		after := recorded()
		b.report(row{fmt.Sprintf("%s: outage of a client", fault.name), "s", measured.Seconds(), none, goal{}})
		b.report(row{fmt.Sprintf("%s: outage in the record", fault.name), "s", (after - before).Seconds(), none,
			goal{"± " + number(fault.slack), func(r row) bool { return math.Abs(r.meridian-measured.Seconds()) <= fault.slack }}})
		before = after
	}
}

func (b *bench) putsSoon(client *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(b.ctx, calm)
	defer cancel()
	_, err := client.Put(ctx, "key", value)
	return err == nil
}

// signal ignores a process that has ended, as a backend of PostgreSQL may have.
func signal(number syscall.Signal, pids []int) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, number)
	}
}
