package cluster

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/must"
	"conformance/harness/process"
)

// shutdownLimit is Meridian's documented limit. A timer in the server enforces it, also on a slow machine.
const shutdownLimit = 10 * time.Second

// CheckShutdown sends SIGTERM to a member whose journal does not respond: during a put, and during startup. fail begins the
// outage; requests counts the requests that reached the journal.
func CheckShutdown(ctx context.Context, binary, journal string, fail func(), requests func() int64) (err error) {
	defer must.Return(&err)
	server := must.Get(StartServer(ServerOptions{Binary: binary, Args: []string{"--journal=" + journal}}))
	defer server.Remove()
	conn := must.Get(server.Dial())
	defer conn.Close()
	terminate := func(during string, begin func()) {
		before := requests()
		begin()
		must.Do(process.Await(ctx, time.Minute, "a request to the journal", func(context.Context) (bool, string) {
			return requests() > before, ""
		}, server.Process()))
		began := time.Now()
		must.Do(server.Process().Stop(shutdownLimit))
		fmt.Printf("SIGTERM during %s, with the journal away: exit after %.1f s\n", during, time.Since(began).Seconds())
	}
	fail()
	terminate("a put", func() { go pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k")}) })
	terminate("the start", func() { must.Do(server.Launch()) })
	return nil
}
