package kubeadm

import (
	"context"
	"os"
	"strings"

	"conformance/harness/must"
	"conformance/harness/nodes"
)

// singleSteps are the procedures for a control plane of one node, with a file journal.
var singleSteps = []step{
	{name: "init on etcd", run: (*site).createSingle, needsMeridian: true},
	{name: "change the image", run: (*site).convert},
	{name: "run a backup job in the pod", run: (*site).runJobs},
	{name: "revert", run: (*site).revert},
	{name: "init with Meridian's own manifest, and reset", run: (*site).useOwnManifest},
}

func (s *site) createSingle() {
	s.create(etcdConfig, "single")
	s.workload = s.cluster.Deploy(s.planes[0].Node)
}

func (s *site) convert() {
	n := s.planes[0]
	n.Run(migration.Block("convert"))
	n.awaitProgram(true)
	s.verify()
}

// runJobs saves into the data directory, as jobs do, because that is the pod's only volume for it. The member must start beside that file.
func (s *site) runJobs() {
	n := s.planes[0]
	s.Eventually("the pod to have the new image", func(context.Context) error {
		_, err := n.Try(`kubectl -n kube-system exec "etcd-$(hostname)" -- meridian --version`)
		return err
	})
	n.Run(manual.Block("job"))
	status := n.Run(`kubectl -n kube-system exec "etcd-$(hostname)" -- etcdutl snapshot status /var/lib/etcd/snapshot.db --write-out fields`)
	require(strings.Contains(status, `"Keys" : `), "etcdutl has printed:\n%s", status)

	n.withMemberStopped("test -s /var/lib/etcd/snapshot.db")
	s.verify()
}

func (s *site) revert() {
	n := s.planes[0]
	n.Run(migration.Block("revert"))
	n.awaitProgram(false)
	s.verify()
	s.workload.Finish()
}

// useOwnManifest also puts the store where the manifest of the last release has it, and follows this one's advice.
func (s *site) useOwnManifest() {
	n := s.planes[0]
	s.reset(n)
	s.writer.stop()
	s.config = manual.Block("single.yaml")
	n.writeConfig()
	n.Write(nodes.Home+"/deploy/static-pod/etcd.yaml", string(must.Get(os.ReadFile(nodes.InRepository("deploy/static-pod/etcd.yaml")))))

	// The flag replaces the configuration's phases.
	commands := replaced(manual.Block("own-manifest"), "--skip-phases=etcd", "--skip-phases=etcd,addon/kube-proxy")
	s.adopt(n, s.Adopt(n.Node, n.Run(commands)))
	n.requireNoWrites()
	s.writer = startWriter(s.Ctx, &s.admin)
	s.verify()

	n.Run("mv " + manifest + " etcd.yaml")
	n.awaitEnd("meridian")
	n.Run("rmdir /var/lib/etcd/data; mv -T /var/lib/etcd /var/lib/meridian; mv etcd.yaml " + manifest)
	n.awaitOutput("holds no store of Meridian, but")
	const remedy = "mv /var/lib/meridian/* /var/lib/etcd/"
	require(strings.Contains(n.Read(manifest), remedy), "the manifest lacks the remedy")
	n.Run(remedy)
	s.verify()

	s.reset(n)
	left, _ := n.Try("grep -rl write- /var/lib/etcd /var/lib/meridian")
	require(!strings.Contains(left, ".journal"), "kubeadm reset has left the store:\n%s", left)
}
