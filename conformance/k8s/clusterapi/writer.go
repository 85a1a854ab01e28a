package clusterapi

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	writerPrefix = "/written/"
	writePause   = 10 * time.Millisecond
	writeLimit   = 10 * time.Second
	// progress is how many more writes show that the cluster takes them.
	progress = 20
)

// writer puts one new key after another through all members. Each key has its own name as its value.
type writer struct {
	plane  *plane
	client *clientv3.Client
	done   chan struct{}

	mu sync.Mutex
	// acknowledged has the revision of each write that has succeeded. The others may or may not have had their effect.
	acknowledged map[string]int64
}

func startWriter(p *plane) *writer {
	w := &writer{plane: p, client: p.connect(p.machines[0].clientURL()), done: make(chan struct{}), acknowledged: map[string]int64{}}
	go w.write()
	w.follow()
	return w
}

func (w *writer) write() {
	defer close(w.done)
	for i := 0; w.client.Ctx().Err() == nil; i++ {
		key := fmt.Sprint(writerPrefix, i)
		ctx, cancel := context.WithTimeout(w.client.Ctx(), writeLimit)
		if put, err := w.client.Put(ctx, key, key); err == nil {
			w.mu.Lock()
			w.acknowledged[key] = put.Header.Revision
			w.mu.Unlock()
		}
		cancel()
		process.Pause(w.client.Ctx(), writePause)
	}
}

// stop may be called twice.
func (w *writer) stop() {
	w.client.Close()
	<-w.done
}

func (w *writer) written() map[string]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.acknowledged)
}

// follow gives the writer the present machines, and waits until it has written more.
func (w *writer) follow() {
	var urls []string
	for _, m := range w.plane.machines {
		urls = append(urls, m.clientURL())
	}
	w.client.SetEndpoints(urls...)

	before := len(w.written())
	w.plane.await("more writes", func(context.Context) {
		more := len(w.written()) - before
		must.Do(expect(more >= progress, "%d were acknowledged", more))
	})
}

// check reads the acknowledged writes from each member, and returns their number.
func (w *writer) check() int {
	written := w.written()
	for _, m := range w.plane.machines {
		stored := map[string]int64{}
		for _, kv := range must.Get(m.client.Get(w.plane.ctx, writerPrefix, clientv3.WithPrefix())).Kvs {
			must.Do(expect(string(kv.Value) == string(kv.Key), "%s has %s with the value %q", m.name, kv.Key, kv.Value))
			stored[string(kv.Key)] = kv.ModRevision
		}
		for key, revision := range written {
			must.Do(expect(stored[key] == revision, "%s was acknowledged at revision %d, but %s has %d", key, revision, m.name, stored[key]))
		}
	}
	return len(written)
}
