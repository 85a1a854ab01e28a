package kubeadm

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"conformance/harness/must"
	"conformance/harness/process"
)

// verify checks the running nodes: they take writes, each API server has all that were acknowledged, and their members are the whole
// cluster and have the same contents.
func (s *site) verify() {
	for _, n := range s.running() {
		n.awaitReady()
	}
	before := s.writer.count()
	s.eventually("a further write", func(context.Context) error {
		if s.writer.count() == before {
			return fmt.Errorf("still %d", before)
		}
		return nil
	})

	acknowledged := s.writer.acknowledged()
	for _, n := range s.running() {
		found := n.configMaps()
		for _, w := range acknowledged {
			require(found[w.name] == w.resourceVersion, "%s was acknowledged with the resourceVersion %s, and %s has it with %q",
				w.name, w.resourceVersion, n.Name, found[w.name])
		}
	}

	store := s.running()[0].dialMember()
	defer store.Close()
	s.checkMembers(store)
	s.checkHashes(store)
}

// configMaps returns the resourceVersions by name, from the node's own API server and so from its own member.
func (n *node) configMaps() map[string]string {
	client := newClient(n.site.adminConfig, "https://"+n.Address+":6443")
	versions := map[string]string{}
	n.site.eventually("a list from "+n.Name, func(ctx context.Context) error {
		list, err := client.CoreV1().ConfigMaps(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, object := range list.Items {
			versions[object.Name] = object.ResourceVersion
		}
		return nil
	})
	return versions
}

func (s *site) checkMembers(store *clientv3.Client) {
	var expected []string
	for _, n := range s.running() {
		expected = append(expected, fmt.Sprintf("%s [%s] [%s] learner: false", n.Name, n.peerURL(), n.clientURL()))
	}

	var listed []string
	for _, m := range s.members(store).Members {
		listed = append(listed, fmt.Sprintf("%s %v %v learner: %v", m.Name, m.PeerURLs, m.ClientURLs, m.IsLearner))
	}

	slices.Sort(expected)
	slices.Sort(listed)
	require(slices.Equal(listed, expected), "the members are %q, and the nodes %q", listed, expected)
}

func (s *site) members(store *clientv3.Client) (list *clientv3.MemberListResponse) {
	s.eventually("the list of members", func(ctx context.Context) (err error) {
		list, err = store.MemberList(ctx)
		return err
	})
	return list
}

// checkHashes compares the members at one revision. Hashes can be compared only if no compaction lies between them.
func (s *site) checkHashes(store *clientv3.Client) {
	var hashes []uint32
	s.eventually("the members' hashes", func(ctx context.Context) error {
		read, err := store.Get(ctx, "any key")
		if err != nil {
			return err
		}

		hashes = nil
		compactions := map[int64]bool{}
		for _, n := range s.running() {
			answer, err := store.HashKV(ctx, n.clientURL(), read.Header.Revision)
			if err != nil {
				return err
			}
			hashes = append(hashes, answer.Hash)
			compactions[answer.CompactRevision] = true
		}
		if len(compactions) > 1 {
			return fmt.Errorf("compacted at %v", compactions)
		}
		return nil
	})
	require(slices.Min(hashes) == slices.Max(hashes), "the members' hashes differ: %v", hashes)
}

// memberID is the id under which the node's member is listed.
func (n *node) memberID() uint64 {
	store := n.dialMember()
	defer store.Close()

	var id uint64
	for _, m := range n.site.members(store).Members {
		if slices.Contains(m.PeerURLs, n.peerURL()) {
			id = m.ID
		}
	}
	require(id != 0, "no member has the peer URL of %s", n.Name)
	return id
}

func (n *node) dialMember() *clientv3.Client {
	pki := n.path("/etc/kubernetes/pki/etcd")
	files := transport.TLSInfo{TrustedCAFile: pki + "/ca.crt", CertFile: pki + "/healthcheck-client.crt", KeyFile: pki + "/healthcheck-client.key"}
	return must.Get(clientv3.New(clientv3.Config{Endpoints: []string{n.clientURL()}, TLS: must.Get(files.ClientConfig()), Logger: zap.NewNop()}))
}

// newClient calls server, or the one in the kubeconfig if that is empty.
func newClient(kubeconfig []byte, server string) *kubernetes.Clientset {
	config := must.Get(clientcmd.RESTConfigFromKubeConfig(kubeconfig))
	if server != "" {
		config.Host = server
	}
	config.QPS = -1
	return must.Get(kubernetes.NewForConfig(config))
}

// eventually repeats an attempt until it succeeds.
func (s *site) eventually(what string, attempt func(context.Context) error) {
	must.Do(process.Await(s.ctx, time.Minute, what, func(ctx context.Context) (bool, string) {
		ctx, cancel := context.WithTimeout(ctx, requestLimit)
		defer cancel()
		err := attempt(ctx)
		return err == nil, fmt.Sprint(err)
	}))
}
