package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"conformance/backends/objectstore"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

// run holds the servers and files of the checks on one object store.
type run struct {
	ctx         context.Context
	binary, dir string
	store       *objectstore.Store
	servers     []*cluster.Server
}

// moment is the state that a client read at one time: the revision, HashKV, and a checksum of all keys with their values and
// metadata.
type moment struct {
	time       time.Time
	revision   int64
	hash, keys uint32
}

func expect(holds bool, format string, arguments ...any) {
	if !holds {
		must.Do(fmt.Errorf(format, arguments...))
	}
}

func (r *run) meridian(arguments ...string) string {
	return must.Get(process.Run(r.ctx, r.binary, arguments...))
}

// server prepares a server without starting it.
func (r *run) server(binary string, arguments ...string) *cluster.Server {
	server := must.Get(cluster.NewServer(cluster.ServerOptions{Binary: binary, Args: arguments, Dir: must.Get(os.MkdirTemp(r.dir, ""))}))
	r.servers = append(r.servers, server)
	return server
}

func (r *run) killServers() {
	for _, server := range r.servers {
		if server.Alive() {
			server.Kill()
		}
	}
}

func (r *run) connect(server *cluster.Server) (*clientv3.Client, context.Context, func()) {
	ctx, cancel := context.WithTimeout(r.ctx, process.Patient(2*time.Minute))
	client := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{server.Endpoint}, Logger: zap.NewNop()}))
	return client, ctx, func() { cancel(); client.Close() }
}

// write puts random values on a lease, deletes a key, and returns the resulting state.
func (r *run) write(server *cluster.Server, count, size int) moment {
	client, ctx, done := r.connect(server)
	defer done()
	lease, value := must.Get(client.Grant(ctx, 100_000)).ID, make([]byte, size)
	for i := range count {
		must.Get(rand.Read(value))
		must.Get(client.Put(ctx, fmt.Sprint("/key/", i%16), string(value), clientv3.WithLease(lease)))
	}
	must.Get(client.Delete(ctx, "/key/0"))
	return r.observe(server)
}

func (r *run) observe(server *cluster.Server) moment {
	client, ctx, done := r.connect(server)
	defer done()
	all, sum := must.Get(client.Get(ctx, "/", clientv3.WithPrefix())), crc32.NewIEEE()
	for _, kv := range all.Kvs {
		fmt.Fprintf(sum, "%s=%s %d %d %d %d;", kv.Key, kv.Value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
	}
	return moment{time.Now(), all.Header.Revision, must.Get(client.HashKV(ctx, server.Endpoint, 0)).Hash, sum.Sum32()}
}

// holds checks that a server has the keys of an earlier moment.
func (r *run) holds(server *cluster.Server, want moment) moment {
	got := r.observe(server)
	expect(got.keys == want.keys, "the keys at revision %d are not those of revision %d", got.revision, want.revision)
	return got
}

// watch starts a watch that reconnects as an informer's does. The result waits until it ends as compacted.
func (r *run) watch(server *cluster.Server, from int64) func() {
	client, ctx, done := r.connect(server)
	events := client.Watch(ctx, "/", clientv3.WithPrefix(), clientv3.WithRev(from))
	return func() {
		defer done()
		response := <-events
		expect(errors.Is(response.Err(), rpctypes.ErrCompacted), "the watcher got %v", response)
	}
}

func archiveMetric(server *cluster.Server, name string) (value float64) {
	response := must.Get(http.Get("http://" + server.Endpoint + "/metrics"))
	defer response.Body.Close()
	_, rest, _ := strings.Cut(string(must.Get(io.ReadAll(response.Body))), "\nmeridian_archive_"+name+" ")
	must.Get(fmt.Sscan(rest, &value))
	return value
}

func (r *run) awaitMetric(server *cluster.Server, name string, reached func(float64) bool) {
	must.Do(process.Await(r.ctx, time.Minute, "meridian_archive_"+name, func(context.Context) (bool, string) {
		value := archiveMetric(server, name)
		return reached(value), fmt.Sprint(value, "\n", server.LogTail(3))
	}, server.Process()))
}

func (r *run) archived(leader *cluster.Server, state moment) {
	r.awaitMetric(leader, "revision", func(revision float64) bool { return int64(revision) >= state.revision })
}

// archivedByLeader asks whichever member leads at the moment. On a busy machine, the lead can move by itself.
func (r *run) archivedByLeader(members *cluster.Cluster, state moment) {
	must.Do(process.Await(r.ctx, time.Minute, "the leader's meridian_archive_revision", func(context.Context) (bool, string) {
		leader := must.Get(members.Leader(r.ctx))
		revision := int64(archiveMetric(leader.Server, "revision"))
		return revision >= state.revision, fmt.Sprint(revision, "\n", leader.LogTail(3))
	}))
}

// timelines verifies the archive and checks the number of its timelines.
func (r *run) timelines(url string, want int) {
	output := r.meridian("backup", "verify", url)
	expect(strings.Count(output, "timeline ") == want, "expected %d timelines:\n%s", want, output)
}
