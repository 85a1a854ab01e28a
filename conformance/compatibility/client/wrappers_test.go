package client

import (
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/mirror"
	"go.etcd.io/etcd/client/v3/namespace"
	"go.etcd.io/etcd/client/v3/ordering"
)

func TestNamespace(t *testing.T) {
	ctx, client := begin(t)
	inner := namespace.NewKV(client.KV, "ns/")
	watch := namespace.NewWatcher(client.Watcher, "ns/").Watch(ctx, "a", clientv3.WithRev(1))
	put(t, ctx, inner, "a", "1")
	put(t, ctx, client, "a", "outside")
	if got := keysOf(get(t, ctx, client, "", clientv3.WithFromKey())); got != "a ns/a " {
		t.Fatal(got)
	}
	if got := keysOf(get(t, ctx, inner, "", clientv3.WithFromKey())); got != "a " {
		t.Fatal(got)
	}
	if event := events(t, ctx, watch, 1)[0]; string(event.Kv.Key) != "a" {
		t.Fatalf("%v", event)
	}
}

func TestMirror(t *testing.T) {
	ctx, client := begin(t)
	const keys = 2500
	for n := range keys {
		put(t, ctx, client, fmt.Sprintf("m/%05d", n), "x")
	}
	syncer := mirror.NewSyncer(client, "m/", 0)
	pages, errors := syncer.SyncBase(ctx)
	copied := 0
	for page := range pages {
		copied += len(page.Kvs)
	}
	if err := <-errors; err != nil || copied != keys {
		t.Fatalf("%d keys: %v", copied, err)
	}
	updates := syncer.SyncUpdates(ctx)
	put(t, ctx, client, "m/new", "y")
	if event := events(t, ctx, updates, 1)[0]; string(event.Kv.Key) != "m/new" {
		t.Fatalf("%v", event)
	}
}

func TestOrdering(t *testing.T) {
	ctx, client := begin(t)
	violated := 0
	ordered := ordering.NewKV(client.KV, func(clientv3.Op, clientv3.OpResponse, int64) error {
		violated++
		return nil
	})
	var seen int64
	for n := range 50 {
		put(t, ctx, ordered, "k", fmt.Sprint(n))
		revision := get(t, ctx, ordered, "k", clientv3.WithSerializable()).Header.Revision
		if revision < seen {
			t.Fatalf("read at %d after %d", revision, seen)
		}
		seen = revision
	}
	// One of several members may not have heard of the last put yet: the wrapper asks again. One alone never goes back.
	if violated > 0 && !several() {
		t.Fatalf("%d reads went back", violated)
	}
}

func TestLeasing(t *testing.T) {
	ctx, client := begin(t)
	first, closeFirst, err := leasing.NewKV(client, "own/")
	if err != nil {
		t.Fatal(err)
	}
	defer closeFirst()
	second, closeSecond, err := leasing.NewKV(client, "own/")
	if err != nil {
		t.Fatal(err)
	}
	defer closeSecond()
	put(t, ctx, first, "k", "1")
	get(t, ctx, first, "k")
	put(t, ctx, second, "k", "2")
	if value := get(t, ctx, first, "k").Kvs[0].Value; string(value) != "2" {
		t.Fatalf("a stale %q from the cache", value)
	}
}

// TestKubernetesInterface goes through the interface that kube-apiserver's storage uses.
func TestKubernetesInterface(t *testing.T) {
	ctx := limited(t)
	client := must(kubernetes.New(clientv3.Config{Endpoints: serve(t).Endpoints()}))(t)
	defer client.Close()
	made := must(client.OptimisticPut(ctx, "/r/a", []byte("1"), 0, kubernetes.PutOptions{}))(t)
	lost := must(client.OptimisticPut(ctx, "/r/a", []byte("2"), 0, kubernetes.PutOptions{GetOnFailure: true}))(t)
	if !made.Succeeded || lost.Succeeded || string(lost.KV.Value) != "1" {
		t.Fatalf("%+v %+v", made, lost)
	}
	must(client.OptimisticPut(ctx, "/r/b", []byte("3"), 0, kubernetes.PutOptions{}))(t)
	page := must(client.List(ctx, "/r/", kubernetes.ListOptions{Limit: 1}))(t)
	if page.Count != 2 || len(page.Kvs) != 1 {
		t.Fatalf("%+v", page)
	}
	rest := must(client.List(ctx, "/r/", kubernetes.ListOptions{Limit: 1, Revision: page.Revision,
		Continue: string(page.Kvs[0].Key) + "\x00"}))(t)
	if len(rest.Kvs) != 1 || string(rest.Kvs[0].Key) != "/r/b" {
		t.Fatalf("%+v", rest)
	}
	gone := must(client.OptimisticDelete(ctx, "/r/a", made.Revision, kubernetes.DeleteOptions{}))(t)
	if count := must(client.Count(ctx, "/r/", kubernetes.CountOptions{}))(t); !gone.Succeeded || count != 1 {
		t.Fatalf("%+v, %d left", gone, count)
	}
}
