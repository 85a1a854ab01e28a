package survivors

import (
	"context"
	"fmt"
	"log"
	"regexp"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

// momentKey has the revision of the last moment until the store goes back to that moment, in which it is empty.
const momentKey = "/moment"

var archivedRevision = regexp.MustCompile(`(?m)^meridian_archive_revision (\S+)$`)

// newServer prepares an etcd or a Meridian, and starts nothing.
func (s *stage) newServer(name, binary string) *cluster.Server {
	server := must.Get(cluster.NewServer(cluster.ServerOptions{Binary: binary, Dir: s.folder(name)}))
	s.atEnd(server.Kill)
	return server
}

// connect makes a Go client that reconnects soon after an outage.
func (s *stage) connect(address string) *clientv3.Client {
	soon := grpc.ConnectParams{MinConnectTimeout: time.Minute,
		Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second}}
	client := must.Get(clientv3.New(clientv3.Config{Context: s.ctx, Endpoints: []string{address}, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(soon)}}))
	s.atEnd(func() { client.Close() })
	return client
}

// command runs a command of meridian to its end, and shows and returns what it has printed.
func (r *run) command(args ...string) string {
	said := must.Get(process.Run(r.ctx, r.meridian, args...))
	log.Printf("meridian %s:\n%s", args[0], said)
	return said
}

// raiseTerm restarts the server, and lets the clients see the new term. A step that then forgets the term makes it fall.
func (r *run) raiseTerm() {
	before := r.headers.last.RaftTerm
	for range 3 {
		must.Do(r.server.Stop())
		must.Do(r.server.Restart())
		r.checkHeader()
	}
	must.Do(expect(r.headers.last.RaftTerm > before, "restarts have left the term at %d", before))
	must.Do(r.check())
}

// markMoment returns a revision to go back to, and makes the present differ from it.
func (r *run) markMoment() string {
	// An archive has no moment before its first checkpoint.
	r.awaitArchive()
	moment := fmt.Sprint(must.Get(r.store.Put(r.ctx, momentKey, "")).Header.Revision)
	must.Get(r.store.Put(r.ctx, momentKey, moment))
	return moment
}

// awaitMomentKey shows that the store has really gone to another state.
func (r *run) awaitMomentKey(want string) {
	r.await("the store to have the chosen state", func(ctx context.Context) {
		got := valueOf(ctx, r.store, momentKey)
		must.Do(expect(got == want, "%s is %q instead of %q", momentKey, got, want))
	}, r.server.Process())
}

// awaitArchive waits until the archive has the present revision.
func (r *run) awaitArchive() {
	present := must.Get(r.store.Get(r.ctx, momentKey)).Header.Revision
	r.await("the archive to catch up", func(ctx context.Context) {
		found := archivedRevision.FindStringSubmatch(must.Get(r.server.Metrics(ctx)))
		must.Do(expect(found != nil, "there is no metric of its revision"))
		archived := must.Get(strconv.ParseFloat(found[1], 64))
		must.Do(expect(archived >= float64(present), "it has revision %s of %d", found[1], present))
	}, r.server.Process())
}

// valueOf ends the step if the key does not exist.
func valueOf(ctx context.Context, store *clientv3.Client, key string) string {
	found := must.Get(store.Get(ctx, key)).Kvs
	must.Do(expect(len(found) == 1, "there is no key %s", key))
	return string(found[0].Value)
}
