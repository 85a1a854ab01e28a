package chart

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"conformance/harness/must"
	"conformance/harness/process"
)

// traffic is clients that write a key and read it back, again and again.
type traffic struct {
	*run
	address string
	config  *tls.Config
	stop    context.CancelFunc
	running sync.WaitGroup

	mu           sync.Mutex
	requests     int
	longest      time.Duration
	acknowledged []string
	failures     []string
}

// startTraffic starts a client on each node that keeps its connection, and one that connects for each write. Only that one notices
// a Service that still sends connections to a pod that has stopped.
func (r *run) startTraffic(address string, config *tls.Config) *traffic {
	wanted, stop := context.WithCancel(r.ctx)
	t := &traffic{run: r, address: address, config: config, stop: stop}
	r.site.AtEnd(stop)

	for client := range len(r.nodes) + 1 {
		connect := r.connector(r.nodes[client%len(r.nodes)], address, config)
		t.running.Go(func() {
			connection := connect()
			defer func() { connection.Close() }()
			for i := 0; wanted.Err() == nil; i++ {
				t.writeAndRead(r.ctx, connection, fmt.Sprintf("traffic/%d/%d", client, i))
				if client == 0 {
					connection.Close()
					connection = connect()
				}
				process.Pause(wanted, 100*time.Millisecond)
			}
		})
	}
	return t
}

func (t *traffic) writeAndRead(ctx context.Context, connection *grpc.ClientConn, key string) {
	written := t.request("put "+key, func() error { return put(ctx, connection, key) })
	if !written {
		return
	}
	t.mu.Lock()
	t.acknowledged = append(t.acknowledged, key)
	t.mu.Unlock()

	t.request("get "+key, func() error {
		keys, err := list(ctx, connection, key, "")
		if err == nil && !keys[key] {
			return errors.New("the key is missing")
		}
		return err
	})
}

func (t *traffic) request(what string, send func() error) bool {
	began := time.Now()
	err := send()

	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests++
	t.longest = max(t.longest, time.Since(began))
	if err != nil {
		t.failures = append(t.failures, fmt.Sprintf("%s %s: %v", time.Now().UTC().Format("15:04:05.000"), what, err))
	}
	return err == nil
}

// finish ends the clients, and the part if a request has failed or a write is lost.
func (t *traffic) finish() {
	t.finishInterrupted()
	expect(len(t.failures) == 0, "requests to %s have failed, first:\n%s", t.address, strings.Join(t.failures[:min(len(t.failures), 8)], "\n"))
}

// finishInterrupted is finish for a release of one pod, whose clients see errors while that is replaced.
func (t *traffic) finishInterrupted() {
	t.stop()
	t.running.Wait()
	log.Printf("%s: %d requests, %d failed; the longest took %v", t.address, t.requests, len(t.failures), t.longest.Round(time.Millisecond))
	t.expectKept()
}

// expectKept sees that the store has every write that was acknowledged.
func (t *traffic) expectKept() {
	connection := t.connect(t.address, t.config)
	defer connection.Close()
	stored := must.Get(list(t.ctx, connection, "traffic/", "traffic0"))

	lost := 0
	for _, key := range t.acknowledged {
		if !stored[key] {
			lost++
		}
	}
	expect(len(t.acknowledged) > 0 && lost == 0, "%s has lost %d of %d acknowledged writes", t.address, lost, len(t.acknowledged))
}
