package chart

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	requestLimit = time.Minute
	// marker is every value that the clients write, so that it can be looked for in what is stored.
	marker = "a-value-in-the-clear"
)

func serviceName(name, namespace string) string { return name + "." + namespace + ".svc.cluster.local" }

func clientAddress(namespace string) string { return fullName + "." + namespace + ".svc:2379" }

func adminURL(namespace string) string {
	return "https://" + fullName + "-admin." + namespace + ".svc:2383"
}

// dialInCluster completes a name as a pod's search path does.
func dialInCluster(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, strings.Replace(address, ".svc:", ".svc.cluster.local:", 1))
}

// connect gives a bare gRPC connection. Unlike etcd's client, it repeats no request that has failed, and it does not wait for an
// endpoint that refuses connections. gRPC itself still sends a request again if the server has said that it never began it.
func connect(address string, config *tls.Config) *grpc.ClientConn {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) { return dialInCluster(ctx, "tcp", address) }
	return must.Get(grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security), grpc.WithContextDialer(dial), grpc.WithDisableRetry()))
}

func put(ctx context.Context, connection *grpc.ClientConn, key string) error {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	_, err := pb.NewKVClient(connection).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(marker)})
	return err
}

// list returns the keys from key up to end, or only key if end is empty.
func list(ctx context.Context, connection *grpc.ClientConn, key, end string) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	response, err := pb.NewKVClient(connection).Range(ctx, &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte(end), KeysOnly: true})

	keys := map[string]bool{}
	for _, pair := range response.GetKvs() {
		keys[string(pair.Key)] = true
	}
	return keys, err
}

func (r *run) putAndGet(address string, config *tls.Config) {
	connection := connect(address, config)
	defer connection.Close()
	must.Do(put(r.ctx, connection, "greeting"))
	r.expectGreeting(address, config)
}

func (r *run) expectGreeting(address string, config *tls.Config) {
	connection := connect(address, config)
	defer connection.Close()
	expect(must.Get(list(r.ctx, connection, "greeting", ""))["greeting"], "the store at %s lacks what was written", address)
}

// traffic is clients that write a key and read it back, again and again.
type traffic struct {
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

// startTraffic starts three clients that keep their connections, and one that connects for each write. Only the last notices a
// Service that still sends connections to a pod that has stopped.
func (r *run) startTraffic(address string, config *tls.Config) *traffic {
	wanted, stop := context.WithCancel(r.ctx)
	t := &traffic{address: address, config: config, stop: stop}
	r.atEnd(stop)

	for client := range 4 {
		t.running.Go(func() {
			connection := connect(address, config)
			defer func() { connection.Close() }()
			for i := 0; wanted.Err() == nil; i++ {
				t.writeAndRead(r.ctx, connection, fmt.Sprintf("traffic/%d/%d", client, i))
				if client == 0 {
					connection.Close()
					connection = connect(address, config)
				}
				process.Pause(wanted, 50*time.Millisecond)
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
func (t *traffic) finish(ctx context.Context) {
	t.stop()
	t.running.Wait()
	lost := t.lost(ctx)

	log.Printf("%d requests, %d failed, %d writes lost; the longest took %v", t.requests, len(t.failures), lost, t.longest.Round(time.Millisecond))
	expect(len(t.failures) == 0, "requests have failed, first:\n%s", strings.Join(t.failures[:min(len(t.failures), 8)], "\n"))
	expect(len(t.acknowledged) > 0 && lost == 0, "%d of %d acknowledged writes are lost", lost, len(t.acknowledged))
}

func (t *traffic) lost(ctx context.Context) (count int) {
	connection := connect(t.address, t.config)
	defer connection.Close()
	stored := must.Get(list(ctx, connection, "traffic/", "traffic0"))
	for _, key := range t.acknowledged {
		if !stored[key] {
			count++
		}
	}
	return count
}
