package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"conformance/harness/must"
)

// This file has what an operator does with kubeadm. The phases that need a kubelet or a container runtime are left out.

const (
	// usualWait is kubeadm's own time for an answer of a member. It waits that long for each dead one, so the steps that leave a dead
	// member in the list use shortWait.
	usualWait = "2m"
	shortWait = "30s"

	joinConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery: {file: {kubeConfigPath: discovery.conf}}
controlPlane: {certificateKey: %q}
timeouts: {etcdAPICall: %s}
`
	joinCommand = "kubeadm join --config join.yaml " +
		"--skip-phases=preflight,kubelet-start,kubelet-wait-bootstrap,control-plane-join,wait-control-plane"
	initConfig   = "---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\n"
	namesPatches = "patches: {directory: " + patchesDir + "}\n"
)

func (n *node) prepare() { n.run(fromManual("prepare")) }

func (n *node) writeConfig() {
	config := n.site.config
	if n.site.hasPatches {
		config += initConfig + namesPatches
	}
	n.write(home+"/kubeadm.yaml", []byte(config))
}

// startInit is `kubeadm init` up to its wait for the control plane.
func (s *site) startInit(n *node) {
	n.requireEmptyDataDir()
	n.writeConfig()
	for _, phase := range []string{"certs all", "kubeconfig all", "etcd local", "control-plane all"} {
		n.run("kubeadm init phase " + phase + " --config kubeadm.yaml")
	}
	s.boot(n)
}

func (s *site) init(n *node) {
	s.startInit(n)
	n.awaitReady()

	n.run("kubeadm init phase upload-config all --config kubeadm.yaml")
	n.run("kubeadm init phase bootstrap-token --config kubeadm.yaml")
	words := strings.Fields(n.run("kubeadm init phase upload-certs --upload-certs --config kubeadm.yaml"))
	s.certificateKey = words[len(words)-1]

	s.adminConfig = n.read("/etc/kubernetes/admin.conf")
	s.admin.Store(newClient(s.adminConfig, ""))
	n.awaitMirrors()
}

// startJoin prepares everything for joinCommand but the database's files.
func (s *site) startJoin(n *node, wait string) {
	config := fmt.Sprintf(joinConfig, s.certificateKey, wait)
	if s.hasPatches {
		config += namesPatches
	}
	n.write(home+"/join.yaml", []byte(config))

	// Discovery by token needs the controller manager, which signs the cluster's address.
	n.write(home+"/discovery.conf", s.adminConfig)
	n.requireEmptyDataDir()
	s.boot(n)
}

func (s *site) join(n *node, wait string) {
	n.prepare()
	s.startJoin(n, wait)
	n.run(joinCommand)
	n.awaitReady()
	n.awaitMirrors()
}

// reset runs `kubeadm reset`, and does for it what it would have systemd and the container runtime do. Like those, it kills the
// member only after kubeadm has emptied the data directory.
func (s *site) reset(n *node) {
	n.kubelet.stop()
	output := n.run("kubeadm reset --force")
	s.halt(n)
	if len(s.running()) == 0 {
		s.admin.Store(nil)
	}

	require(!strings.Contains(output, "Failed to remove etcd member"), "kubeadm reset on %s:\n%s", n.Name, output)
	n.requireEmptyDataDir()
}

// requireEmptyDataDir is one of the preflight checks of `kubeadm init` and `kubeadm join`.
func (n *node) requireEmptyDataDir() {
	entries, err := os.ReadDir(n.path(dataDir))
	if !errors.Is(err, os.ErrNotExist) {
		must.Do(err)
	}
	require(len(entries) == 0, "%s on %s is not empty: %v", dataDir, n.Name, entries)
}

// removeDead runs the manual's commands on the oldest node.
func (s *site) removeDead(dead *node) {
	script := "DEAD=" + dead.Address + "\n" + fromManual("etcdctl") + fromManual("remove")

	// etcd refuses until the remaining members have been connected for some seconds.
	s.eventually("the removal of "+dead.Name, func(context.Context) error {
		_, err := s.running()[0].try(script)
		return err
	})
}

// uploadTag stores a configuration with another image in the cluster.
func (s *site) uploadTag(tag string) {
	_, rest, _ := strings.Cut(s.config, "imageTag: ")
	old, _, _ := strings.Cut(rest, "\n")
	s.config = replaced(s.config, old, tag)

	n := s.running()[0]
	n.writeConfig()
	n.run(fromManual("upload"))
}
