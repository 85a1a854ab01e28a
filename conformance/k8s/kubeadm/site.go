package kubeadm

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"k8s.io/client-go/kubernetes"

	"conformance/harness/must"
	"conformance/harness/nodes"
)

const (
	dataDir    = "/var/lib/etcd"
	manifest   = "/etc/kubernetes/manifests/etcd.yaml"
	patchesDir = "/etc/kubernetes/patches"
	// memberPods begins the names of the logs of a node's member.
	memberPods = "kube-system_etcd-"
)

// site is the cluster of one story, and what its operator keeps.
type site struct {
	*nodes.Site
	isEtcd bool

	// config is the operator's ClusterConfiguration, and hasPatches tells whether the nodes get the manual's patch.
	config     string
	hasPatches bool

	cluster *nodes.Cluster
	// planes are the nodes of the control plane, the oldest first.
	planes []*node
	// admin is the writer's client, which calls the load balancer. It is nil while there is no cluster.
	admin    atomic.Pointer[kubernetes.Clientset]
	writer   *writer
	workload *nodes.Workload
}

// node is a machine for the control plane.
type node struct {
	*nodes.Node
	site *site
}

func (s *site) newNode(name string) *node { return s.equip(s.NewNode(name)) }

// equip gives a machine the files that the operator brings along.
func (s *site) equip(machine *nodes.Node) *node {
	machine.Write(nodes.Home+"/pg-password", nodes.DatabasePassword+"\n")
	machine.Write(nodes.Home+"/pg-ca.pem", s.Database().CA)
	machine.Write(patchesDir+"/etcd.yaml", manual.Block("patch"))
	return &node{Node: machine, site: s}
}

func (s *site) leave(n *node) {
	s.planes = slices.DeleteFunc(slices.Clone(s.planes), func(other *node) bool { return other == n })
	if len(s.planes) == 0 {
		s.admin.Store(nil)
	}
}

// lose switches a node off.
func (s *site) lose(n *node) {
	n.PowerOff()
	s.leave(n)
}

func (n *node) peerURL() string   { return "https://" + n.Address + ":2380" }
func (n *node) clientURL() string { return "https://" + n.Address + ":2379" }

// awaitReady waits for the node's member and API server.
func (n *node) awaitReady() {
	n.site.Eventually("the member of "+n.Name, func(context.Context) error {
		_, err := n.page("/readyz")
		return err
	})
	client := n.site.cluster.At(n.Node)
	n.site.Eventually("the API server of "+n.Name, func(ctx context.Context) error {
		return client.Discovery().RESTClient().Get().AbsPath("/readyz").Do(ctx).Error()
	})
}

// page asks the port of the member's probes.
func (n *node) page(path string) (string, error) {
	client := http.Client{Timeout: requestLimit, Transport: &http.Transport{DialContext: n.Dial, DisableKeepAlives: true}}
	response, err := client.Get("http://127.0.0.1:2381" + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", response.Status, text)
	}
	return string(text), err
}

// awaitProgram waits until the node's member is Meridian, or until it is etcd.
func (n *node) awaitProgram(isMeridian bool) {
	n.site.Eventually(fmt.Sprintf("the member of %s to be Meridian: %v", n.Name, isMeridian), func(context.Context) error {
		require(strings.Contains(must.Get(n.page("/metrics")), "\nmeridian_build_info") == isMeridian, "it is the other")
		return nil
	})
}

// awaitEnd waits until the node has no process with this name.
func (n *node) awaitEnd(program string) {
	n.site.Eventually(program+" on "+n.Name+" to end", func(context.Context) error {
		_, err := n.Try("! pgrep -x " + program)
		return err
	})
}

// awaitOutput waits until the pod of the node's member has printed these words.
func (n *node) awaitOutput(words string) {
	n.site.Eventually("the member of "+n.Name+" to say "+words, func(context.Context) error {
		require(strings.Contains(n.Output(memberPods), words), "it has not")
		return nil
	})
}

// withMemberStopped takes the node's manifest away for the time of a script.
func (n *node) withMemberStopped(script string) {
	n.Run("mv " + manifest + " etcd.yaml")
	n.awaitEnd("etcd")
	n.Run(script + "\nmv etcd.yaml " + manifest)
}
