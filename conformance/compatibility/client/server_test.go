// Package client runs the official Go client and its recipes against the server that MERIDIAN names (a real etcd must pass
// too). With MEMBERS=3 each test has a cluster, on JOURNAL for Meridian; its client has all endpoints, and kills hit the
// leader.
package client

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/cluster"
	"conformance/harness/options"
)

const testLimit = 3 * time.Minute

// serve starts a cluster of its own for one test; it has one member unless MEMBERS says otherwise.
func serve(t *testing.T, args ...string) *cluster.Cluster {
	t.Helper()
	if os.Getenv("MERIDIAN") == "" {
		t.Skip("MERIDIAN names no server: conformance/judge client does")
	}
	o := cluster.Options{Binary: options.Meridian(), Journal: os.Getenv("JOURNAL"), Args: args, Count: 1,
		Token: fmt.Sprintf("client-%d", time.Now().UnixNano())}
	if count := os.Getenv("MEMBERS"); count != "" {
		o.Count = must(strconv.Atoi(count))(t)
	}
	c := must(cluster.Start(o))(t)
	t.Cleanup(func() {
		for _, each := range c.Members {
			if t.Failed() {
				t.Logf("the log of %s ends with:\n%s", each.Name, each.LogTail(10))
			}
		}
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// several tells whether the cluster has more than one member: another may be asked than the one that answered last, and
// be behind.
func several() bool { return os.Getenv("MEMBERS") != "" && os.Getenv("MEMBERS") != "1" }

// bounce kills the member that leads, and starts it again.
func bounce(t *testing.T, ctx context.Context, c *cluster.Cluster) {
	t.Helper()
	leader := must(c.Leader(ctx))(t)
	leader.Kill()
	if err := leader.Restart(); err != nil {
		t.Fatal(err)
	}
}

// connect opens an official client.
func connect(t *testing.T, c *cluster.Cluster) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints(),
		DialTimeout: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// begin starts a server and a client, with the test's own deadline.
func begin(t *testing.T, args ...string) (context.Context, *clientv3.Client) {
	t.Helper()
	client := connect(t, serve(t, args...))
	return limited(t), client
}

func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testLimit)
	t.Cleanup(cancel)
	return ctx
}

// must ends the test on an error.
func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func put(t *testing.T, ctx context.Context, client clientv3.KV, key, value string,
	options ...clientv3.OpOption) int64 {
	t.Helper()
	return must(client.Put(ctx, key, value, options...))(t).Header.Revision
}

func get(t *testing.T, ctx context.Context, client clientv3.KV, key string,
	options ...clientv3.OpOption) *clientv3.GetResponse {
	t.Helper()
	return must(client.Get(ctx, key, options...))(t)
}

func keysOf(reply *clientv3.GetResponse) string {
	text := ""
	for _, kv := range reply.Kvs {
		text += fmt.Sprintf("%s ", kv.Key)
	}
	return text
}
