package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"conformance/harness/must"
	"conformance/harness/process"
)

// step goes on with the nodes that the one before has left.
type step struct {
	name string
	run  func(*site)
	// needsJournal marks what etcd cannot do.
	needsJournal bool
}

var quickSteps = []step{
	{name: "init and join one node", run: func(s *site) { s.create(2) }},
	{name: "reset the first node", run: func(s *site) {
		s.reset(s.running()[0])
		s.verify()
	}},
	{name: "reset the last node, and init with the old token", run: (*site).initWithOldToken, needsJournal: true},
}

var fullSteps = []step{
	{name: "init and join two nodes", run: func(s *site) { s.create(3) }},
	{name: "the first node loses its data directory", run: (*site).loseDataDir, needsJournal: true},
	{name: "reset and replace each node", run: (*site).replaceEach},
	{name: "join a node whose password comes late", run: (*site).joinWithoutPassword, needsJournal: true},
	{name: "remove and replace a dead node", run: (*site).replaceDead},
	{name: "replace a dead node that is still listed", run: (*site).replaceListed, needsJournal: true},
	{name: "upgrade each node, and fail to upgrade one", run: (*site).upgrade},
	{name: "an upgraded node loses its data directory", run: (*site).loseDataDir, needsJournal: true},
	{name: "lose all nodes", run: (*site).loseAll, needsJournal: true},
	{name: "reset all nodes, and init with the old token and a new one", run: (*site).beginAgain, needsJournal: true},
}

func (s *site) create(nodes int) {
	first := s.newNode("node-1")
	first.prepare()
	s.init(first)
	for number := 2; number <= nodes; number++ {
		s.join(s.newNode(fmt.Sprintf("node-%d", number)), usualWait)
	}
	s.verify()
}

// withMemberStopped takes the node's manifest away for the time of a change to its data directory.
func (n *node) withMemberStopped(change func()) {
	manifest := n.path("/etc/kubernetes/manifests/etcd.yaml")
	aside := n.path(home + "/etcd.yaml")
	must.Do(os.Rename(manifest, aside))
	n.site.eventually("the member of "+n.Name+" to stop", func(context.Context) error {
		if n.kubelet.pod(member) != nil {
			return errors.New("it runs")
		}
		return nil
	})

	change()
	must.Do(os.Rename(aside, manifest))
}

// loseDataDir is about the manifests that list only their own member.
func (s *site) loseDataDir() {
	n := s.running()[0]
	manifest := string(n.read("/etc/kubernetes/manifests/etcd.yaml"))
	require(strings.Contains(manifest, "--initial-cluster="+n.Name+"="+n.peerURL()+"\n") && !strings.Contains(manifest, "existing"),
		"the manifest of %s is not that of a first node:\n%s", n.Name, manifest)

	id := n.memberID()
	n.withMemberStopped(func() { must.Do(os.RemoveAll(n.path(dataDir))) })
	s.verify()
	require(n.memberID() == id, "%s is no longer the member %x", n.Name, id)
}

// replaceEach replaces the first node by another machine, joins the second again, and gives the third's name to a new address.
func (s *site) replaceEach() {
	successors := []func(*node) *node{
		func(*node) *node { return s.newNode("node-4") },
		func(old *node) *node { return old },
		func(old *node) *node { return s.newNode(old.Name) },
	}
	for i, old := range s.running() {
		s.reset(old)
		s.verify()
		s.join(successors[i](old), usualWait)
		s.verify()
	}
}

func (s *site) joinWithoutPassword() {
	n := s.running()[0]
	s.reset(n)
	s.startJoin(n, usualWait)
	joined := make(chan error, 1)
	go func() {
		_, err := n.try(joinCommand)
		joined <- err
	}()

	n.awaitRefusal("/etc/kubernetes/pki/etcd/pg-")
	n.prepare()
	must.Do(<-joined)
	s.verify()
}

// awaitRefusal waits until the node's member has ended with these words.
func (n *node) awaitRefusal(words string) {
	n.site.eventually("the member of "+n.Name+" to be refused with "+words, func(context.Context) error {
		pod := n.kubelet.pod(member)
		if pod == nil || pod.Containers()[0].Exits == 0 || !strings.Contains(pod.Output(), words) {
			return errors.New("it has not said so")
		}
		return nil
	})
}

func (s *site) replaceDead() {
	dead := s.running()[0]
	s.halt(dead)
	dead.Remove()
	s.removeDead(dead)
	s.join(s.newNode("node-5"), usualWait)
	s.verify()
}

// replaceListed covers the manual's table for an operator who has forgotten to remove the dead member.
func (s *site) replaceListed() {
	for _, suffix := range []string{"", "-renamed"} {
		dead := s.running()[0]
		s.halt(dead)
		s.join(dead.reinstalled(dead.Name+suffix), shortWait)
		s.verify()
	}

	dead := s.running()[0]
	s.halt(dead)
	dead.Remove()
	s.join(s.newNode(dead.Name), shortWait)
	s.removeDead(dead)
	s.verify()
}

func (s *site) upgrade() {
	const tag = "3.7.1-meridian.0.10.0"
	s.uploadTag(tag)
	for _, n := range s.running() {
		id := n.memberID()
		n.run(fromManual("upgrade"))
		s.verify()
		n.requireTag(tag)
		require(n.memberID() == id, "%s is no longer the member %x", n.Name, id)
	}

	// kubeadm gives up on a pod whose image is missing, and puts the old manifest back.
	n := s.running()[2]
	s.uploadTag(missingTag)
	n.write(home+"/upgrade.yaml", []byte("apiVersion: kubeadm.k8s.io/v1beta4\nkind: UpgradeConfiguration\ntimeouts: {upgradeManifests: 30s}\n"))
	output, err := n.try("kubeadm upgrade node phase control-plane --config upgrade.yaml")
	require(err != nil && strings.Contains(output, "rolled the state back"), "kubeadm has not rolled back:\n%s", output)
	s.uploadTag(tag)
	s.verify()
	n.requireTag(tag)

	if !s.isEtcd {
		s.restoreBackup(n)
	}
}

func (n *node) requireTag(tag string) {
	image := n.kubelet.pod(member).Manifest.Spec.Containers[0].Image
	require(strings.HasSuffix(image, ":"+tag), "%s runs %s instead of the tag %s", n.Name, image, tag)
}

// restoreBackup uses the copy of the data directory that kubeadm made before the first upgrade.
func (s *site) restoreBackup(n *node) {
	backups := must.Get(filepath.Glob(n.path("/etc/kubernetes/tmp/kubeadm-backup-etcd-*")))
	require(len(backups) > 0, "kubeadm has made no backup on %s", n.Name)

	n.withMemberStopped(func() {
		// An operator would put the copy in the directory's place.
		must.Do(os.RemoveAll(n.path(dataDir)))
		must.Get(process.Run(s.ctx, "cp", "-r", filepath.Join(backups[0], "etcd"), n.path(dataDir)))

		// This is kubeadm's own command. It runs only after most members have been away for many minutes, so it is repeated here.
		must.Get(process.Run(s.ctx, "cp", "-r", backups[0], n.path(dataDir)))
	})
	s.verify()
}

func (s *site) loseAll() {
	lost := s.running()
	lost[0].run(fromManual("save"))
	keys := lost[0].read(home + "/cluster-keys.tar")
	for _, n := range lost {
		s.halt(n)
	}

	n := s.newNode("rescue-1")
	n.prepare()
	n.write(home+"/cluster-keys.tar", keys)
	n.run(fromManual("unpack"))
	s.init(n)
	for _, dead := range lost {
		s.removeDead(dead)
	}
	s.verify()

	s.join(s.newNode("rescue-2"), usualWait)
	s.verify()
}

func (s *site) initWithOldToken() {
	nodes := s.running()
	for _, n := range nodes {
		s.reset(n)
	}

	// With the name and the address of the last member, nothing but the CA tells this node from that member.
	last := nodes[len(nodes)-1]
	last.prepare()
	s.startInit(last)
	last.awaitRefusal("For a new cluster, choose another --initial-cluster-token")
	require(!strings.Contains(last.kubelet.pod(member).Output(), "ready to serve"), "the member has served the old cluster")
}

// beginAgain carries out the remedy of that refusal. The new cluster has an archive.
func (s *site) beginAgain() {
	s.initWithOldToken()
	first := s.running()[0]
	s.reset(first)

	s.writer.stop()
	s.config = replaced(s.config, "value: prod\n", "value: prod-2\n") + fromManual("archive")
	s.hasPatches = true
	first.prepare()
	s.init(first)
	inherited := first.configMaps()
	require(len(inherited) == 0, "the new cluster has %d objects of the old one", len(inherited))

	s.writer = startWriter(s.ctx, &s.admin)
	s.join(s.newNode("new-2"), usualWait)
	s.verify()

	s.eventually("a backup", func(ctx context.Context) error {
		_, err := process.Run(ctx, s.binary, "backup", "verify", "file://"+s.archive())
		return err
	})
}
