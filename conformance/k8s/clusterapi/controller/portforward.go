package main

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"
)

// forwardPorts stands in for the API server and the kubelets, through which the controller reaches the pod etcd-NAME. It only passes
// bytes on, so TLS is between the controller and the member. The controller tries a WebSocket first, is refused, and then uses SPDY.
func forwardPorts(addresses map[string]string) *httptest.Server {
	pods := http.NewServeMux()
	for name, address := range addresses {
		pods.Handle("POST /api/v1/namespaces/kube-system/pods/etcd-"+name+"/portforward", pod(address))
	}
	return httptest.NewServer(pods)
}

// pod is the address to which a pod's port leads.
type pod string

// ServeHTTP returns silently where Handshake and UpgradeResponse have already answered with an error.
func (p pod) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	member, err := net.Dial("tcp", string(p))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer member.Close()

	if _, err := httpstream.Handshake(request, w, []string{portforward.PortForwardProtocolV1Name}); err != nil {
		return
	}
	tunnel := spdy.NewResponseUpgrader().UpgradeResponse(w, request, func(stream httpstream.Stream, accepted <-chan struct{}) error {
		if stream.Headers().Get(corev1.StreamType) == corev1.StreamTypeData {
			go relay(stream, accepted, member)
		}
		return nil
	})
	if tunnel != nil {
		<-tunnel.CloseChan()
	}
}

// relay copies in both directions until one end closes. The controller learns of an error by the end of its stream.
func relay(stream httpstream.Stream, accepted <-chan struct{}, member net.Conn) {
	<-accepted
	defer stream.Close()
	go func() {
		defer member.Close()
		_, _ = io.Copy(member, stream)
	}()
	_, _ = io.Copy(stream, member)
}
