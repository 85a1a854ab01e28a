package nodes

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
)

// balancer serves APIHost. As a load balancer with a health check does, it prefers the API servers that are ready, and ends the
// connections to a node that has lost its power.
type balancer struct {
	site *Site
	// ready has a bool for each *Node.
	ready sync.Map
}

func startBalancer(s *Site) {
	b := &balancer{site: s}
	listener := must.Get(net.Listen("tcp", Gateway+":6443"))
	open, stop := context.WithCancel(s.Ctx)
	s.AtEnd(func() {
		stop()
		listener.Close()
	})

	go b.check(open)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go b.forward(client)
		}
	}()
}

func (b *balancer) check(ctx context.Context) {
	// The answer only orders the nodes, whose CA changes with every cluster.
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	for ; ctx.Err() == nil; process.Pause(ctx, time.Second) {
		for _, n := range b.site.Running() {
			response, err := client.Get("https://" + n.Address + ":6443/readyz")
			if err == nil {
				_, _ = io.Copy(io.Discard, response.Body)
				response.Body.Close()
			}
			b.ready.Store(n, err == nil && response.StatusCode == http.StatusOK)
		}
	}
}

func (b *balancer) forward(client net.Conn) {
	defer client.Close()
	var ready, others []*Node
	for _, n := range b.site.Running() {
		if isReady, _ := b.ready.Load(n); isReady == true {
			ready = append(ready, n)
		} else {
			others = append(others, n)
		}
	}

	for _, n := range append(ready, others...) {
		if server, err := net.DialTimeout("tcp", n.Address+":6443", 5*time.Second); err == nil {
			splice(client, server, n.init.Load().Done())
			return
		}
	}
}

// splice copies in both directions until a side ends, or cut is closed.
func splice(client, server net.Conn, cut <-chan struct{}) {
	defer server.Close()
	ended := make(chan struct{}, 2)
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		ended <- struct{}{}
	}
	go pass(server, client)
	go pass(client, server)

	select {
	case <-ended:
	case <-cut:
	}
}
