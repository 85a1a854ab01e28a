package balancer

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	key      = "key"
	putLimit = 5 * time.Second
)

// trial is one HAProxy, and one client with an open watch that knows no other endpoint.
type trial struct {
	*run
	balancer *haproxy
	client   *clientv3.Client
	// watched is the revision of the last event.
	watched atomic.Int64
}

// try runs a check once the client is served through a balancer with that file, and thaws all hosts after it.
func (r *run) try(file string, check func(*trial)) {
	t := &trial{run: r, balancer: r.launchHAProxy(file)}
	defer t.balancer.Kill()
	defer signal(syscall.SIGCONT, r.service.Hosts...)
	t.awaitHealthy()

	t.client = t.connect()
	defer t.client.Close()
	first := t.awaitPut(t.client)
	go func() {
		for response := range t.client.Watch(r.ctx, key, clientv3.WithRev(first)) {
			for _, event := range response.Events {
				t.watched.Store(event.Kv.ModRevision)
			}
		}
	}()

	t.awaitServed()
	check(t)
}

func (t *trial) expectRescue() {
	entrance := t.entrance()
	placement := must.Get(entrance.Admin.Show(t.ctx, "tenant")).Placement
	signal(syscall.SIGSTOP, entrance)
	frozen := time.Now()

	t.balancer.await(t.ctx, "hosts", "DOWN", entrance)
	log.Printf("  the connections to %s are closed after %.2f s", entrance.Name, time.Since(frozen).Seconds())
	t.awaitServed()
	log.Printf("  the client is served after %.2f s; its account was on %v", time.Since(frozen).Seconds(), placement)

	signal(syscall.SIGCONT, entrance)
	t.awaitHealthy()
}

// expectNoRescue shows that the client still hangs when the balancer has noticed the freeze and the service serves others again.
func (t *trial) expectNoRescue() {
	entrance := t.entrance()
	signal(syscall.SIGSTOP, entrance)
	t.balancer.await(t.ctx, "hosts", "DOWN", entrance)
	t.balancer.await(t.ctx, "ready", "DOWN", entrance)
	newcomer := t.connect()
	defer newcomer.Close()
	t.awaitPut(newcomer)

	if _, err := put(t.ctx, t.client); !errors.Is(err, context.DeadlineExceeded) {
		must.Do(fmt.Errorf("without the setting a put should hang, but its error is %v", err))
	}
}

// loseDatabase takes it first from one host, which must get no new connections, and then from all, which must.
func (t *trial) loseDatabase() {
	entrance := t.entrance()
	t.toDatabase[entrance.Name].Set(cluster.Refused)
	t.awaitServed()
	must.Do(process.Await(t.ctx, waitLimit, entrance.Name+" to get no new connections", func(ctx context.Context) (bool, string) {
		status := must.Get(t.balancer.stat(ctx, "hosts", entrance, "status"))
		// A host that can still serve through the others may stay ready.
		return status == "NOLB" || status == "DOWN" || entrance.Admin.Ready(ctx) == nil, status
	}))

	for _, proxy := range t.toDatabase {
		proxy.Set(cluster.Refused)
		defer proxy.Set(cluster.Through)
	}
	t.balancer.await(t.ctx, "ready", "DOWN", t.service.Hosts...)
	t.balancer.await(t.ctx, "hosts", "UP", t.service.Hosts...)
}

// stallAll stands for saturated cores. It lasts until the slowest check has failed.
func (t *trial) stallAll() {
	signal(syscall.SIGSTOP, t.service.Hosts...)
	t.balancer.await(t.ctx, "live", "DOWN", t.service.Hosts...)
	t.balancer.await(t.ctx, "ready", "DOWN", t.service.Hosts...)
	signal(syscall.SIGCONT, t.service.Hosts...)
}

func (t *trial) expectAllCut() {
	signal(syscall.SIGSTOP, t.service.Hosts...)
	t.balancer.await(t.ctx, "hosts", "DOWN", t.service.Hosts...)
}

// entrance is the host that has the client's connection.
func (t *trial) entrance() (found *hosts.Host) {
	must.Do(process.Await(t.ctx, waitLimit, "exactly one host to have a connection", func(ctx context.Context) (bool, string) {
		count := 0
		for _, h := range t.service.Hosts {
			if must.Get(t.balancer.stat(ctx, "hosts", h, "scur")) != "0" {
				found = h
				count++
			}
		}
		return count == 1, fmt.Sprint(count)
	}))
	return found
}

// cuts is how often the balancer has marked a host down, and so closed its connections.
func (t *trial) cuts() (sum int) {
	for _, h := range t.service.Hosts {
		sum += must.Get(strconv.Atoi(must.Get(t.balancer.stat(t.ctx, "hosts", h, "chkdown"))))
	}
	return sum
}

// awaitHealthy waits until the hosts and the balancer agree that all are up.
func (t *trial) awaitHealthy() {
	for _, h := range t.service.Hosts {
		must.Do(process.Await(t.ctx, waitLimit, h.Name+" to see all hosts up", func(ctx context.Context) (bool, string) {
			err := errors.Join(h.Admin.Ready(ctx), h.Admin.AllUp(ctx))
			return err == nil, fmt.Sprint(err)
		}, h.Process))
	}
	for _, backend := range []string{"live", "steady", "ready", "hosts"} {
		t.balancer.await(t.ctx, backend, "UP", t.service.Hosts...)
	}
}

// awaitServed waits until a put of the client has succeeded and reached its watch.
func (t *trial) awaitServed() {
	revision := t.awaitPut(t.client)
	must.Do(process.Await(t.ctx, waitLimit, "the put's event", func(context.Context) (bool, string) { return t.watched.Load() >= revision, "" }))
}

func (t *trial) awaitPut(client *clientv3.Client) (revision int64) {
	must.Do(process.Await(t.ctx, waitLimit, "a put through the balancer", func(ctx context.Context) (bool, string) {
		response, err := put(ctx, client)
		if err == nil {
			revision = response.Header.Revision
		}
		return err == nil, fmt.Sprint(err)
	}, t.balancer.Process))
	return revision
}

func (t *trial) connect() *clientv3.Client {
	return must.Get(hosts.Connect([]string{t.balancer.endpoint}, t.config))
}

func put(ctx context.Context, client *clientv3.Client) (*clientv3.PutResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, putLimit)
	defer cancel()
	return client.Put(ctx, key, "")
}

func signal(which syscall.Signal, all ...*hosts.Host) {
	for _, h := range all {
		must.Do(h.Process.Signal(which))
	}
}
