package chart

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"

	"conformance/harness/must"
)

// lag is how long the Services and DNS go on with what the EndpointSlices said before.
const lag = 2 * time.Second

// services stands in for kube-proxy and the cluster's DNS. It follows the real EndpointSlices, late. As with kube-proxy, each
// connection goes to one random ready endpoint, fails if that one does not answer, and stays with it when the endpoints change.
type services struct {
	*cluster
	services corelisters.ServiceLister
	slices   discoverylisters.EndpointSliceLister

	// proxied are the Services that have an address. pending are the views that are not yet old enough, oldest first.
	proxied map[string]bool
	pending []*view
	current atomic.Pointer[view]
}

// view is the endpoints at one moment.
type view struct {
	taken time.Time
	// backends are the ready addresses with their ports, by the Service's name.
	backends map[string][]string
	// pods are the addresses of the pods of headless Services, by their names.
	pods map[string]string
}

func newServices(c *cluster) *services {
	s := &services{cluster: c, proxied: map[string]bool{}}
	s.services = c.informers.Core().V1().Services().Lister()
	s.slices = c.informers.Discovery().V1().EndpointSlices().Lister()
	s.current.Store(&view{})
	return s
}

func (s *services) sync() {
	for _, service := range must.Get(s.services.List(labels.Everything())) {
		name := serviceName(service.Name, service.Namespace)
		if service.Spec.ClusterIP != corev1.ClusterIPNone && !s.proxied[name] {
			s.proxy(name, service.Spec.Ports[0].Port)
			s.proxied[name] = true
		}
	}

	s.pending = append(s.pending, s.look())
	for time.Since(s.pending[0].taken) >= lag {
		s.publish(s.pending[0])
		if s.pending = s.pending[1:]; len(s.pending) == 0 {
			return
		}
	}
}

func (s *services) look() *view {
	v := &view{taken: time.Now(), backends: map[string][]string{}, pods: map[string]string{}}
	for _, slice := range must.Get(s.slices.List(labels.Everything())) {
		name := serviceName(slice.Labels[discoveryv1.LabelServiceName], slice.Namespace)
		for _, endpoint := range slice.Endpoints {
			if !*endpoint.Conditions.Ready || len(slice.Ports) == 0 {
				continue
			}
			v.backends[name] = append(v.backends[name], fmt.Sprint(endpoint.Addresses[0], ":", *slice.Ports[0].Port))
			if endpoint.Hostname != nil {
				v.pods[*endpoint.Hostname+"."+name] = endpoint.Addresses[0]
			}
		}
	}
	return v
}

func (s *services) publish(next *view) {
	for name := range s.current.Swap(next).pods {
		if next.pods[name] == "" {
			s.network.SetName(name)
		}
	}
	for name, address := range next.pods {
		s.network.SetName(name, address)
	}
}

func (s *services) proxy(name string, port int32) {
	address := must.Get(s.network.AddAddress())
	listener := must.Get(net.Listen("tcp", fmt.Sprint(address, ":", port)))
	s.network.SetName(name, address)

	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go s.forward(name, client)
		}
	}()
}

func (s *services) forward(name string, client net.Conn) {
	defer client.Close()
	backends := s.current.Load().backends[name]
	if len(backends) == 0 {
		return
	}
	server, err := net.DialTimeout("tcp", backends[rand.IntN(len(backends))], requestLimit)
	if err != nil {
		return
	}
	defer server.Close()

	go func() {
		_, _ = io.Copy(server, client)
		_ = server.(*net.TCPConn).CloseWrite()
	}()
	_, _ = io.Copy(client, server)
}

// serves tells whether the Service sends connections to exactly these pods' addresses.
func (s *services) serves(name string, addresses map[string]bool) bool {
	backends := s.current.Load().backends[name]
	for _, backend := range backends {
		if host, _, _ := net.SplitHostPort(backend); !addresses[host] {
			return false
		}
	}
	return len(backends) == len(addresses)
}
