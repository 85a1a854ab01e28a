// Command agent uses Cilium's kvstore client as a Cilium agent does: it watches a prefix, publishes its node under a lease, and contends
// for a lock. It has no logic of its own to recover from an outage, except that it asks for the lock again.
//
//	GET  /state           what the agent believes, as JSON
//	POST /publish/VALUE   gives its node's key that value
//	POST /heartbeat       writes the heartbeat, as Cilium's operator does each minute
//	POST /guarded/VALUE   writes a key on the condition that it has the lock
//	POST /release         unlocks, and queues again
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/cilium/cilium/pkg/kvstore"
	"github.com/cilium/cilium/pkg/kvstore/store"
)

const (
	nodesPrefix = kvstore.StatePrefix + "/nodes/v1"
	guardedKey  = kvstore.StatePrefix + "/guarded"
	// leaseTTL is short of Cilium's 15 minutes, so that a run sees leases renewed and ended.
	leaseTTL = 40 * time.Second
	// statusInterval replaces the pauses of the status checker, which are 5 s and 30 s.
	statusInterval = time.Second
)

// state is what the agent believes. The judge has the same type.
type state struct {
	// View is what the events of ListAndWatch add up to.
	View map[string]string
	// Status is the last result of the status checker, and Checks the number of its rounds.
	Status string
	Checks int
	// Heartbeats is how many the client's own watcher has received.
	Heartbeats int
}

type agent struct {
	name   string
	logger *slog.Logger
	client kvstore.BackendOperations

	mu    sync.Mutex
	state state
}

func main() {
	name := flag.String("name", "", "the node's name")
	config := flag.String("config", "", "the file with etcd's endpoints, as in Cilium's option etcd.config")
	listen := flag.String("listen", "", "the address for the judge's requests")
	ledger := flag.String("ledger", "", "the file to which the holders of the lock append; without it, the agent does not contend")
	flag.Parse()

	ctx := context.Background()
	a := &agent{name: *name, state: state{View: map[string]string{}}}
	a.logger = slog.New(heartbeatCounter{slog.NewTextHandler(os.Stderr, nil), a})
	client, connected := kvstore.NewClient(ctx, a.logger, kvstore.EtcdBackendName, map[string]string{kvstore.EtcdOptionConfig: *config},
		kvstore.ExtraOptions{LeaseTTL: leaseTTL, ClusterSizeDependantInterval: a.pause})
	if err := <-connected; err != nil {
		log.Fatal(err)
	}
	a.client = client
	go a.watch(ctx)

	// A SyncStore writes its keys again when their lease has ended.
	nodes := store.NewFactory(a.logger, store.MetricsProvider()).NewSyncStore("default", client, nodesPrefix)
	go nodes.Run(ctx)

	http.HandleFunc("GET /state", a.serveState)
	handle("POST /publish/{value}", func(r *http.Request) error {
		return nodes.UpsertKey(ctx, store.NewKVPair(a.name, r.PathValue("value")))
	})
	handle("POST /heartbeat", func(r *http.Request) error {
		return client.Update(r.Context(), kvstore.HeartbeatPath, []byte(time.Now().Format(time.RFC3339)), true)
	})
	if *ledger != "" {
		c := newContender(a, *ledger)
		go c.contend(ctx)
		handle("POST /guarded/{value}", func(r *http.Request) error { return c.writeGuarded(r.Context(), r.PathValue("value")) })
		handle("POST /release", func(*http.Request) error { return c.release() })
	}
	log.Fatal(http.ListenAndServe(*listen, nil))
}

func handle(pattern string, do func(*http.Request) error) {
	http.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if err := do(r); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	})
}

func (a *agent) watch(ctx context.Context) {
	for event := range a.client.ListAndWatch(ctx, kvstore.StatePrefix+"/") {
		a.mu.Lock()
		switch event.Typ {
		case kvstore.EventTypeCreate, kvstore.EventTypeModify:
			a.state.View[event.Key] = string(event.Value)
		case kvstore.EventTypeDelete:
			delete(a.state.View, event.Key)
		}
		a.mu.Unlock()
	}
	log.Fatal("the watcher has ended")
}

// pause is asked for the length of every pause of the client. Those of the status checker have one of two exact lengths, and each
// follows one of its rounds. The others are back-offs, and stay as they are.
func (a *agent) pause(length time.Duration) time.Duration {
	var defaults kvstore.ExtraOptions
	if length != defaults.StatusCheckInterval(true) && length != defaults.StatusCheckInterval(false) {
		return length
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.state.Checks++
	return statusInterval
}

func (a *agent) serveState(w http.ResponseWriter, _ *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	status := a.client.Status()
	a.state.Status = status.State + ": " + status.Msg
	// The judge notices an answer that is cut off.
	_ = json.NewEncoder(w).Encode(a.state)
}

// heartbeatCounter reads the client's log, which is the only place where it shows a heartbeat that it has received.
type heartbeatCounter struct {
	slog.Handler
	agent *agent
}

func (heartbeatCounter) Enabled(context.Context, slog.Level) bool { return true }

func (h heartbeatCounter) WithAttrs(attrs []slog.Attr) slog.Handler {
	return heartbeatCounter{h.Handler.WithAttrs(attrs), h.agent}
}

func (h heartbeatCounter) Handle(ctx context.Context, record slog.Record) error {
	if record.Message == "Received update notification of heartbeat" {
		h.agent.mu.Lock()
		h.agent.state.Heartbeats++
		h.agent.mu.Unlock()
	}
	if !h.Handler.Enabled(ctx, record.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, record)
}
