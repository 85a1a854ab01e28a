package kubeadm

import (
	"io"
	"net"
	"time"

	"conformance/harness/must"
)

// startBalancer serves the manual's controlPlaneEndpoint.
func (s *site) startBalancer() {
	address := must.Get(s.network.AddAddress())
	s.network.SetName("api.internal", address)
	s.balancer = must.Get(net.Listen("tcp", address+":6443"))

	go func() {
		for {
			client, err := s.balancer.Accept()
			if err != nil {
				return
			}
			go s.forward(client)
		}
	}()
}

// forward connects a client to the first API server that is ready.
func (s *site) forward(client net.Conn) {
	defer client.Close()
	for _, n := range s.running() {
		if !n.kubelet.isReady(apiServer) {
			continue
		}
		server, err := net.DialTimeout("tcp", n.Address+":6443", 5*time.Second)
		if err != nil {
			continue
		}

		// When either side ends, so does the other.
		go func() {
			_, _ = io.Copy(server, client)
			server.Close()
		}()
		_, _ = io.Copy(client, server)
		return
	}
}
