package kubeadm

import (
	"context"
	"strings"

	"conformance/harness/nodes"
)

// This file has what an operator does with kubeadm.

const (
	// etcdConfig is a cluster as kubeadm makes it by default.
	etcdConfig = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"
	// shortWait is for a join beside a dead member that is still listed, for which kubeadm would wait two minutes.
	shortWait = "timeouts: {etcdAPICall: 15s}\n"
)

func (n *node) prepare() { n.Run(manual.Block("prepare")) }

func (s *site) patches() string {
	if s.hasPatches {
		return "patches: {directory: " + patchesDir + "}\n"
	}
	return ""
}

func (n *node) writeConfig() {
	n.Write(nodes.Home+"/kubeadm.yaml", n.site.Configure(n.site.config)+n.site.patches())
}

func (s *site) init(n *node) { s.adopt(n, s.Init(n.Node, s.Configure(s.config)+s.patches())) }

func (s *site) adopt(first *node, cluster *nodes.Cluster) {
	s.cluster = cluster
	s.planes = []*node{first}
	s.admin.Store(cluster.Clientset)
}

// join takes further lines for the JoinConfiguration.
func (s *site) join(n *node, more ...string) {
	n.prepare()
	s.joinUnprepared(n, more...)
}

func (s *site) joinUnprepared(n *node, more ...string) {
	s.cluster.Join(n.Node, s.cluster.ControlPlaneConfig()+s.patches()+strings.Join(more, ""))
	s.planes = append(s.planes, n)
}

// create makes a control plane of so many nodes.
func (s *site) create(config string, names ...string) {
	s.config = config
	first := s.newNode(names[0])
	first.prepare()
	s.init(first)
	for _, name := range names[1:] {
		s.join(s.newNode(name))
	}
	s.verify()
}

func (s *site) reset(n *node) {
	output := n.Run("kubeadm reset --force; rm -rf /var/log/pods/*")
	require(!strings.Contains(output, "Failed to remove etcd member"), "kubeadm reset on %s:\n%s", n.Name, output)
	require(n.Run("ls -A "+dataDir) == "", "kubeadm reset has left files in %s on %s", dataDir, n.Name)

	s.leave(n)
	if len(s.planes) > 0 {
		s.deleteNode(n)
	}
}

func (s *site) deleteNode(n *node) {
	s.Eventually("the deletion of "+n.Name, func(context.Context) error {
		s.cluster.Kubectl("delete", "node", n.Name, "--ignore-not-found")
		return nil
	})
}

// removeDead runs the manual's commands on the oldest node.
func (s *site) removeDead(dead *node) {
	script := "DEAD=" + dead.Address + "\n" + manual.Block("etcdctl") + manual.Block("remove")

	// etcd refuses until the remaining members have been connected for some seconds.
	s.Eventually("the removal of "+dead.Name, func(context.Context) error {
		_, err := s.planes[0].Try(script)
		return err
	})
}

// upload stores another configuration in the cluster.
func (s *site) upload(config string) {
	s.config = config
	s.planes[0].writeConfig()
	s.planes[0].Run(manual.Block("upload"))
}

func (s *site) uploadTag(tag string) {
	_, rest, _ := strings.Cut(s.config, "imageTag: ")
	old, _, _ := strings.Cut(rest, "\n")
	s.upload(replaced(s.config, old, tag))
}
