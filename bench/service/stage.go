package service

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// What these functions start ends with the present scope.

const requestLimit = time.Minute

// value is about as large as a small object of Kubernetes.
var value = strings.Repeat("v", 1000)

func (b *bench) tempDir() string {
	dir := must.Get(os.MkdirTemp("", "accounts-bench-"))
	b.atEnd(func() { os.RemoveAll(dir) })
	return dir
}

func (b *bench) startDatabase(settings ...string) *hosts.Database {
	database := must.Get(hosts.StartDatabase(b.ctx, os.TempDir(), settings...))
	b.atEnd(database.Stop)
	return database
}

// startService starts so many hosts.
func (b *bench) startService(journal func(string) string, count int, args ...string) *hosts.Service {
	service := must.Get(hosts.Start(b.ctx, hosts.Options{Binary: b.binary, Journal: journal, Dir: os.TempDir(), Args: args}, count))
	b.atEnd(service.Remove)
	return service
}

func (b *bench) startEtcds() *cluster.Cluster {
	etcds := must.Get(cluster.Start(cluster.Options{Binary: options.Tool("etcd"), Dir: b.tempDir()}))
	b.atEnd(func() { etcds.Halt() })
	return etcds
}

func (b *bench) newEtcd() *cluster.Server {
	etcd := must.Get(cluster.NewServer(cluster.ServerOptions{Binary: options.Tool("etcd"), Dir: b.tempDir()}))
	b.atEnd(etcd.Kill)
	return etcd
}

// createAccounts returns the credentials of new accounts.
func (b *bench) createAccounts(service *hosts.Service, count int) []*tls.Config {
	configs := make([]*tls.Config, count)
	inParallel(count, 8, func(i int) {
		configs[i] = must.Get(service.Admin().Create(b.ctx, hosts.Document{Name: accountName(i)}))
	})
	return configs
}

func accountName(number int) string { return fmt.Sprintf("tenant-%d", number) }

// connect returns a client for each configuration, all of which have been answered.
func (b *bench) connect(configs []*tls.Config, endpoints func(client int) []string) []*clientv3.Client {
	clients := make([]*clientv3.Client, len(configs))
	for i, config := range configs {
		// A client connects at once, and a thousand at a time would make some of them time out.
		if i%32 == 0 && i > 0 {
			must.Do(b.get(clients[i-32], "health"))
		}
		clients[i] = must.Get(hosts.Connect(endpoints(i), config))
		b.atEnd(func() { clients[i].Close() })
	}
	inParallel(len(clients), 32, func(i int) { must.Do(b.get(clients[i], "health")) })
	return clients
}

// plaintext are the configurations of so many clients of etcd.
func plaintext(count int) []*tls.Config { return make([]*tls.Config, count) }

// toAll gives every client all endpoints, as kube-apiserver has them.
func toAll(endpoints ...string) func(int) []string { return func(int) []string { return endpoints } }

// toOne gives each client one of the endpoints, as a load balancer does.
func toOne(endpoints ...string) func(int) []string {
	return func(client int) []string { return []string{endpoints[client%len(endpoints)]} }
}

func (b *bench) put(client *clientv3.Client, key string) error {
	ctx, cancel := context.WithTimeout(b.ctx, requestLimit)
	defer cancel()
	_, err := client.Put(ctx, key, value)
	return err
}

func (b *bench) get(client *clientv3.Client, key string) error {
	ctx, cancel := context.WithTimeout(b.ctx, requestLimit)
	defer cancel()
	_, err := client.Get(ctx, key)
	return err
}

// watch opens a watch of all keys. The result tells whether it has ended.
func (b *bench) watch(client *clientv3.Client) *atomic.Bool {
	responses := client.Watch(clientv3.WithRequireLeader(b.ctx), "", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	created := <-responses
	must.Do(created.Err())

	var ended atomic.Bool
	go func() {
		for range responses {
		}
		ended.Store(true)
	}()
	return &ended
}

// inParallel takes a step for each number below count, so many at a time, and ends the calling step if one fails.
func inParallel(count, workers int, step func(int)) {
	var next atomic.Int64
	var done sync.WaitGroup
	failures := make([]error, workers)
	for worker := range workers {
		done.Go(func() {
			failures[worker] = must.Try(func() {
				for i := int(next.Add(1)) - 1; i < count; i = int(next.Add(1)) - 1 {
					step(i)
				}
			})
		})
	}
	done.Wait()
	must.Do(errors.Join(failures[:min(workers, count)]...))
}

// processes are measured together.
type processes []int

func ofHosts(service *hosts.Service) (pids processes) {
	for _, host := range service.Hosts {
		pids = append(pids, host.Process.PID())
	}
	return pids
}

func ofEtcds(etcds *cluster.Cluster) (pids processes) {
	for _, member := range etcds.Members {
		pids = append(pids, member.PID())
	}
	return pids
}

func (b *bench) ofDatabase(database *hosts.Database) processes { return must.Get(database.PIDs(b.ctx)) }

// mebibytes is the proportional set size, in which a page that several processes share counts once.
func (p processes) mebibytes() (sum float64) {
	for _, pid := range p {
		// A backend of PostgreSQL may have ended.
		if proc, err := procfs.NewProc(pid); err == nil {
			rollup, _ := proc.ProcSMapsRollup()
			sum += float64(rollup.Pss) / (1 << 20)
		}
	}
	return sum
}

// meterCPU returns a function that gives the milliseconds of CPU for each second since now.
func (p processes) meterCPU() func() float64 {
	began := time.Now()
	before := map[int]time.Duration{}
	for _, pid := range p {
		before[pid] = process.UsageOf(pid).CPU
	}
	return func() float64 {
		var used time.Duration
		for _, pid := range p {
			used += max(process.UsageOf(pid).CPU-before[pid], 0)
		}
		return milliseconds(used) / time.Since(began).Seconds()
	}
}
