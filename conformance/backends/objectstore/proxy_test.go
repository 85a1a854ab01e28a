package objectstore

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"conformance/harness/must"
)

func TestMotoGetsThePutsOfOneKeyOneAtATime(t *testing.T) {
	var exists atomic.Bool
	var created atomic.Int64
	store := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if !exists.Load() {
			time.Sleep(100 * time.Millisecond)
			exists.Store(true)
			created.Add(1)
		}
	}))
	defer store.Close()
	proxy := newProxy(Moto, store.Listener.Addr().(*net.TCPAddr).Port)
	defer proxy.server.Close()

	var puts sync.WaitGroup
	for range 4 {
		puts.Go(func() {
			put := must.Get(http.NewRequest(http.MethodPut, proxy.server.URL+"/bucket/key", nil))
			must.Get(http.DefaultClient.Do(put)).Body.Close()
		})
	}
	puts.Wait()
	if created.Load() != 1 {
		t.Errorf("the key was created %d times", created.Load())
	}
}
