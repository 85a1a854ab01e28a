package kubeadm

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/must"
	"conformance/harness/nodes"
)

const (
	repository = "localhost/meridian/etcd"
	nextTag    = "3.7.1-meridian.0.10.0"
	// missingTag is that of an image which the operator has forgotten to load.
	missingTag = "3.7.1-meridian.99.0.0"
)

// stackedSteps are those of "kubeadm with several nodes".
var stackedSteps = []step{
	{name: "init and join two nodes", run: (*site).createStacked},
	{name: "the first node loses its data directory", run: (*site).loseDataDir, needsMeridian: true},
	{name: "reset and replace each node", run: (*site).replaceEach},
	{name: "join a node whose password comes late", run: (*site).joinWithoutPassword, needsMeridian: true},
	{name: "lose the leader's node, and replace it", run: (*site).replaceDead},
	{name: "replace a dead node that is still listed", run: (*site).replaceListed},
	{name: "upgrade each node, and fail to upgrade one", run: (*site).upgrade},
	{name: "an upgraded node loses its data directory", run: (*site).loseDataDir, needsMeridian: true},
	{name: "lose all nodes", run: (*site).loseAll, needsMeridian: true},
	{name: "reset all nodes, and init with the old token and a new one", run: (*site).beginAgain, needsMeridian: true},
}

func (s *site) createStacked() {
	config := manual.Block("kubeadm.yaml")
	if s.isEtcd {
		config, _, _ = strings.Cut(config, "    extraArgs:")
	}
	s.Database().Create("meridian")
	s.create(config, "node-1", "node-2", "node-3")
}

// loseDataDir is about the manifests that list only their own member.
func (s *site) loseDataDir() {
	n := s.planes[0]
	text := n.Read(manifest)
	require(strings.Contains(text, "--initial-cluster="+n.Name+"="+n.peerURL()+"\n") && !strings.Contains(text, "existing"),
		"the manifest of %s is not that of a first node:\n%s", n.Name, text)

	id := n.memberID()
	n.withMemberStopped("rm -r " + dataDir)
	s.verify()
	require(n.memberID() == id, "%s is no longer the member %x", n.Name, id)
}

// replaceEach replaces the first node by another machine, joins the second again, and gives the third's name to a new address.
func (s *site) replaceEach() {
	for i, old := range s.planes {
		s.reset(old)
		s.verify()

		successor := old
		if name := []string{"node-4", "", old.Name}[i]; name != "" {
			old.PowerOff()
			successor = s.newNode(name)
		}
		s.join(successor)
		s.verify()
	}
}

func (s *site) joinWithoutPassword() {
	n := s.planes[0]
	s.reset(n)
	joined := make(chan error, 1)
	go func() { joined <- must.Try(func() { s.joinUnprepared(n) }) }()

	n.awaitOutput("/etc/kubernetes/pki/etcd/pg-")
	n.prepare()
	must.Do(<-joined)
	s.verify()
}

// replaceDead writes through the API servers of the other nodes until Kubernetes has noticed the loss.
func (s *site) replaceDead() {
	dead := s.planes[0]
	dead.Run(manual.Block("etcdctl") + fmt.Sprintf("ETCDCTL_ENDPOINTS=%s,%s,%s etcdctl move-leader %x",
		s.planes[0].clientURL(), s.planes[1].clientURL(), s.planes[2].clientURL(), dead.memberID()))

	askers := map[string]*nodes.Asker{}
	for _, n := range s.planes[1:] {
		askers[n.Name] = s.AskToWrite(n.Name, s.cluster.At(n.Node))
	}
	s.lose(dead)
	s.cluster.AwaitNode(dead.Node, corev1.ConditionUnknown)
	for name, asker := range askers {
		record := asker.Finish()
		log.Printf("writes through the API server of %s: %v", name, record)
		require(record.Longest <= nodes.LostNodeLimit, "the loss of %s has interrupted %s for %v", dead.Name, name, record.Longest)
	}

	s.deleteNode(dead)
	s.removeDead(dead)
	s.join(s.newNode("node-5"))
	s.verify()
}

// replaceListed is about an operator who installs a dead node again, and has forgotten to remove its member. kubeadm refuses, as it
// does with etcd, until that is done.
func (s *site) replaceListed() {
	dead := s.planes[0]
	s.lose(dead)
	s.deleteNode(dead)
	n := s.equip(dead.Successor(dead.Name))
	err := must.Try(func() { s.join(n, shortWait) })
	require(err != nil && strings.Contains(err.Error(), "etcd cluster is not healthy"), "the join beside a dead member has ended with %v", err)

	s.removeDead(dead)
	n.Run("kubeadm reset --force")
	s.join(n)
	s.verify()
}

func (s *site) upgrade() {
	s.uploadTag(nextTag)
	for _, n := range s.planes {
		id := n.memberID()
		n.Run(manual.Block("upgrade"))
		s.verify()
		n.requireTag(nextTag)
		require(n.memberID() == id, "%s is no longer the member %x", n.Name, id)
	}

	// kubeadm gives up on a pod whose image is missing, and puts the old manifest back.
	n := s.planes[2]
	s.uploadTag(missingTag)
	n.Write(nodes.Home+"/upgrade.yaml", "apiVersion: kubeadm.k8s.io/v1beta4\nkind: UpgradeConfiguration\ntimeouts: {upgradeManifests: 30s}\n")
	output, err := n.Try("kubeadm upgrade node phase control-plane --config upgrade.yaml")
	require(err != nil && strings.Contains(output, "rolled the state back"), "kubeadm has not rolled back:\n%s", output)
	s.uploadTag(nextTag)
	s.verify()
	n.requireTag(nextTag)

	if !s.isEtcd {
		s.restoreBackup(n)
	}
}

func (n *node) requireTag(tag string) {
	require(strings.Contains(n.Read(manifest), "image: "+repository+":"+tag+"\n"), "the manifest of %s lacks the tag %s", n.Name, tag)
}

// restoreBackup uses the copy of the data directory that kubeadm made before the first upgrade. An operator would put it in the
// directory's place. The second `cp` is kubeadm's own, which it runs only after most members have been away for many minutes.
func (s *site) restoreBackup(n *node) {
	n.withMemberStopped(`set -- /etc/kubernetes/tmp/kubeadm-backup-etcd-*
		rm -r /var/lib/etcd
		cp -r "$1/etcd" /var/lib/etcd
		cp -r "$1" /var/lib/etcd`)
	s.verify()
}

func (s *site) loseAll() {
	lost := s.planes
	lost[0].Run(manual.Block("save"))
	keys := lost[0].Read(nodes.Home + "/cluster-keys.tar")
	for _, n := range lost {
		s.lose(n)
	}

	n := s.newNode("rescue-1")
	n.prepare()
	n.Write(nodes.Home+"/cluster-keys.tar", keys)
	n.Run(manual.Block("unpack"))
	s.init(n)
	for _, dead := range lost {
		s.deleteNode(dead)
		s.removeDead(dead)
	}
	s.verify()

	s.join(s.newNode("rescue-2"))
	s.verify()
}

// initWithOldToken returns the node on which kubeadm has failed.
func (s *site) initWithOldToken() *node {
	// With the name and the address of the last member, nothing but the CA tells this node from that member.
	last := s.planes[len(s.planes)-1]
	for _, n := range s.planes {
		s.reset(n)
	}

	last.prepare()
	last.Write(nodes.Home+"/kubeadm.yaml", s.Configure(s.config)+"timeouts: {controlPlaneComponentHealthCheck: 15s}\n")
	_, err := last.Try("kubeadm init --config kubeadm.yaml")
	require(err != nil, "kubeadm has created a cluster on the old one's store")
	last.awaitOutput("For a new cluster, choose another --initial-cluster-token")
	require(!strings.Contains(last.Output(memberPods), "ready to serve"), "the member has served the old cluster")
	return last
}

// beginAgain carries out the remedy of that refusal. The new cluster has an archive.
func (s *site) beginAgain() {
	first := s.initWithOldToken()
	s.reset(first)

	s.writer.stop()
	s.config = replaced(s.config, "value: prod\n", "value: prod-2\n") + manual.Block("archive")
	s.hasPatches = true
	must.Do(os.Mkdir(s.SharedPath("/mnt/archive/meridian"), 0o755))
	first.prepare()
	s.init(first)
	first.requireNoWrites()

	s.writer = startWriter(s.Ctx, &s.admin)
	s.join(s.newNode("new-2"))
	s.verify()

	s.Eventually("a backup", func(context.Context) error {
		_, err := first.Try("meridian backup verify file:///mnt/archive/meridian")
		return err
	})
}
