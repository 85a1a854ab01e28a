package kubeadm

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"k8s.io/client-go/kubernetes"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pods"
	"conformance/harness/process"
)

// site is everything around the nodes: their network, load balancer and database, and what their operator keeps.
type site struct {
	ctx    context.Context
	dir    string
	binary string
	isEtcd bool

	network  *pods.Network
	balancer net.Listener
	database *process.Process
	writer   *writer

	// config is the operator's kubeadm.yaml, and hasPatches tells whether the nodes get the manual's patch.
	config     string
	hasPatches bool
	// adminConfig and certificateKey are what `kubeadm init` has left for the nodes that join.
	adminConfig    []byte
	certificateKey string
	// admin calls the load balancer. It is nil while there is no cluster.
	admin atomic.Pointer[kubernetes.Clientset]

	// mu protects nodes, which only the goroutine of the steps changes.
	mu sync.Mutex
	// nodes are those whose kubelet runs, the oldest first.
	nodes []*node
}

func (s *site) open() {
	// PostgreSQL does not run as root, and must reach its folder.
	must.Do(os.Chmod(s.dir, 0o755))
	s.network = must.Get(pods.NewNetwork(filepath.Join(s.dir, "network")))
	s.collectTools()
	s.startBalancer()
	s.startDatabase()
	s.writer = startWriter(s.ctx, &s.admin)

	s.config = fromManual("kubeadm.yaml")
	if s.isEtcd {
		s.config, _, _ = strings.Cut(s.config, "    extraArgs:")
	}
}

func (s *site) close() {
	s.writer.stop()
	for _, n := range s.running() {
		s.halt(n)
	}
	if s.balancer != nil {
		s.balancer.Close()
	}
	s.stopDatabase()
	if s.network != nil {
		s.network.Close()
	}
}

// tools is the whole PATH of a node. It has no systemctl, so kubeadm cannot take this machine's services for the node's.
func (s *site) tools() string { return filepath.Join(s.dir, "tools") }

func (s *site) collectTools() {
	must.Do(os.Mkdir(s.tools(), 0o755))
	for _, name := range []string{"kubeadm", "etcdctl"} {
		must.Do(os.Symlink(options.Tool(name), filepath.Join(s.tools(), name)))
	}
	for _, name := range []string{"awk", "cp", "install", "tar"} {
		// A link through /etc/alternatives would be broken on a node, which has its own /etc.
		program := must.Get(filepath.EvalSymlinks(must.Get(exec.LookPath(name))))
		must.Do(os.Symlink(program, filepath.Join(s.tools(), name)))
	}
}

// missingTag is that of an image which the operator has forgotten to load.
const missingTag = "3.7.1-meridian.99.0.0"

var storeImage = regexp.MustCompile(`^localhost/meridian/etcd:3\.7\.1-meridian\.[0-9.]+$`)

// image stands for the images that are loaded on every node.
func (s *site) image(name string) (pods.Image, error) {
	switch {
	case storeImage.MatchString(name) && !strings.HasSuffix(name, missingTag):
		return pods.KubeadmImage(s.binary), nil
	case strings.Contains(name, "/kube-apiserver:"):
		return pods.Image{Programs: map[string]string{"/usr/local/bin/kube-apiserver": options.Tool("kube-apiserver")}}, nil
	}
	return pods.Image{}, fmt.Errorf("the image %s is not loaded", name)
}

// running returns the nodes whose kubelet runs.
func (s *site) running() []*node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.nodes)
}

// boot starts the node's kubelet.
func (s *site) boot(n *node) {
	n.kubelet = startKubelet(s, n.Node)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes = append(s.nodes, n)
}

// halt kills the node's kubelet and its pods.
func (s *site) halt(n *node) {
	s.mu.Lock()
	s.nodes = slices.DeleteFunc(s.nodes, func(other *node) bool { return other == n })
	s.mu.Unlock()

	n.kubelet.stop()
	n.kubelet.killPods()
}

// podLogs is the end of the output of every pod, for the report of a failure.
func (s *site) podLogs() string {
	var all strings.Builder
	for _, n := range s.running() {
		for _, component := range started {
			if pod := n.kubelet.pod(component); pod != nil {
				all.WriteString(pod.Tail(8))
			}
		}
	}
	return all.String()
}
