package service

import (
	"context"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	neighbours = 5
	// Each neighbour begins a request at this interval, whether or not the last one was answered.
	requestEvery = 20 * time.Millisecond
	renewEvery   = 200 * time.Millisecond
	// renewLimit is the time-out of a renewal in Kubernetes' leader election.
	renewLimit = 5 * time.Second
)

// experience is what the neighbours have seen.
type experience struct {
	mu                 sync.Mutex
	requests, renewals []time.Duration
	// errors include the renewals that came too late.
	errors float64
}

// contest is the neighbours without and with a flood.
type contest struct {
	quiet, flooded *experience
	flood          floodResult
}

// fair floods one account of a host, and one prefix of a single etcd, and measures the other tenants of each.
func (b *bench) fair() {
	var meridian, etcd contest
	var alone floodResult
	var delay float64
	b.scope(func() {
		service := b.startService(b.startDatabase().Journal, 1)
		configs := b.createAccounts(service, 1+neighbours)
		endpoint := service.Hosts[0].Endpoint
		order := floodOrder{Endpoint: endpoint, Credentials: b.saveCredentials(service, accountName(0)), Lasts: b.lasts / 2}

		flooder := b.connect(configs[:1], toAll(endpoint))[0]
		b.fill(flooder)
		alone = b.runFlood(order)
		meridian = b.hold(order, flooder, b.connect(configs[1:], toAll(endpoint)))
		delay = must.Get(service.Admin().Metric(b.ctx, "meridian_account_delay_seconds_total", accountName(0)))
	})
	b.scope(func() {
		server := b.newEtcd()
		must.Do(server.Restart())
		clients := b.connect(plaintext(1+neighbours), toAll(server.Endpoint))
		b.fill(clients[0])
		etcd = b.hold(floodOrder{Endpoint: server.Endpoint}, clients[0], clients[1:])
	})

	both := func(figure, unit string, target goal, of func(contest) float64) {
		b.report(row{figure, unit, of(meridian), of(etcd), target})
	}
	both("neighbours without a flood: p99", "ms", goal{}, func(c contest) float64 { return quantile(c.quiet.requests, 0.99) })
	both("neighbours of a flood: p50", "ms", goal{}, func(c contest) float64 { return quantile(c.flooded.requests, 0.5) })
	both("neighbours of a flood: p99", "ms", ofEtcd(0.1), func(c contest) float64 { return quantile(c.flooded.requests, 0.99) })
	both("all tenants: slowest renewal of a leader's Lease", "ms", atMost(milliseconds(renewLimit)),
		func(c contest) float64 { return quantile(c.flooded.renewals, 1) })
	both("all tenants: errors", "", atMost(0), func(c contest) float64 { return c.flooded.errors + float64(c.flood.Errors) })
	both("the flood: writes", "/s", goal{}, func(c contest) float64 { return c.flood.Writes })
	both("the flood: lists of 5 MB", "/s", goal{}, func(c contest) float64 { return c.flood.Lists })
	b.report(row{"the flood: the sum of its waits, by the metric", "s", delay, none, above(0)})
	b.report(row{"the flood alone on its host: writes", "/s", alone.Writes, none, goal{}})
	b.report(row{"the flood alone on its host: lists of 5 MB", "/s", alone.Lists, none, goal{}})
}

func (b *bench) fill(flooder *clientv3.Client) {
	inParallel(floodKeys, 64, func(i int) { must.Do(b.put(flooder, floodKey(i))) })
}

// hold measures the neighbours, and then again from the first moment of a flood. The flooding tenant has a leader election too.
func (b *bench) hold(order floodOrder, flooder *clientv3.Client, clients []*clientv3.Client) (c contest) {
	c.quiet = b.experienceDuring(flooder, clients, func() { process.Pause(b.ctx, b.lasts/2) })
	order.Lasts = 2 * b.lasts
	c.flooded = b.experienceDuring(flooder, clients, func() { c.flood = b.runFlood(order) })
	return c
}

func (b *bench) experienceDuring(flooder *clientv3.Client, clients []*clientv3.Client, step func()) *experience {
	e := &experience{}
	var pending sync.WaitGroup
	defer pending.Wait()
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()

	// every begins a request at each interval, and notes its time.
	every := func(interval, offset, limit time.Duration, times *[]time.Duration, request func(context.Context, int) error) {
		pending.Go(func() {
			due := time.Now().Add(offset)
			for number := 0; ; number++ {
				if process.Pause(ctx, time.Until(due)); ctx.Err() != nil {
					return
				}
				due = due.Add(interval)
				pending.Go(func() { e.time(b.ctx, limit, times, func(ctx context.Context) error { return request(ctx, number) }) })
			}
		})
	}

	for tenant, client := range append([]*clientv3.Client{flooder}, clients...) {
		offset := requestEvery * time.Duration(tenant) / neighbours
		lease := fmt.Sprintf("/tenant-%d/leases/kube-system/kube-scheduler", tenant)
		every(renewEvery, offset, renewLimit, &e.renewals, func(ctx context.Context, _ int) error { return update(ctx, client, lease) })
		if client == flooder {
			continue
		}
		every(requestEvery, offset, requestLimit, &e.requests, func(ctx context.Context, number int) error {
			key := fmt.Sprintf("/tenant-%d/pods/default/pod-%d", tenant, number/2%100)
			if number%2 == 0 {
				return update(ctx, client, key)
			}
			_, err := client.Get(ctx, key)
			return err
		})
	}
	step()
	return e
}

func (e *experience) time(ctx context.Context, limit time.Duration, times *[]time.Duration, request func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	err := request(ctx)
	took := time.Since(began)

	e.mu.Lock()
	defer e.mu.Unlock()
	*times = append(*times, took)
	if err != nil {
		e.errors++
	}
}

// update has the form of kube-apiserver's, with a condition that always holds.
func update(ctx context.Context, client *clientv3.Client, key string) error {
	holds := clientv3.Compare(clientv3.ModRevision(key), ">", -1)
	_, err := client.Txn(ctx).If(holds).Then(clientv3.OpPut(key, value[:500])).Else(clientv3.OpGet(key)).Commit()
	return err
}
