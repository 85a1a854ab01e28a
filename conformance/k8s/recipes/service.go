package recipes

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
)

// service stands in for the chart's Service: it passes TCP connections to the hosts in turn. It has a loopback address of its own,
// so that it can have the port that the manifests name.
type service struct {
	ip       string
	listener net.Listener

	mu sync.Mutex
	// open ends the connections that were made since the last dropConnections.
	open context.Context
	drop context.CancelFunc
}

func startService(hosts []string) (*service, error) {
	s := &service{ip: fmt.Sprintf("127.38.%d.%d", rand.IntN(256), 1+rand.IntN(254))}
	listener, err := net.Listen("tcp", s.address())
	if err != nil {
		return nil, fmt.Errorf("the Service needs port 2379 on one loopback address, so nothing may listen there on all: %w", err)
	}
	s.listener = listener
	s.open, s.drop = context.WithCancel(context.Background())

	go func() {
		for turn := 0; ; turn++ {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go s.pass(client, hosts[turn%len(hosts)])
		}
	}()
	return s, nil
}

func (s *service) address() string { return s.ip + ":2379" }

// dial connects to the Service whatever the name, in place of the cluster's DNS.
func (s *service) dial(ctx context.Context, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", s.address())
}

func (s *service) pass(client net.Conn, host string) {
	defer client.Close()
	server, err := net.Dial("tcp", host)
	if err != nil {
		return
	}
	defer server.Close()

	s.mu.Lock()
	ctx, end := context.WithCancel(s.open)
	s.mu.Unlock()
	defer end()

	// The end of either direction, with an error or without, ends the connection.
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		end()
	}
	go forward(server, client)
	go forward(client, server)
	<-ctx.Done()
}

// dropConnections makes every client connect again.
func (s *service) dropConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drop()
	s.open, s.drop = context.WithCancel(context.Background())
}

func (s *service) close() {
	s.listener.Close()
	s.dropConnections()
}
