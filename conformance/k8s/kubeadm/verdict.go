package kubeadm

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
)

// verify checks the nodes of the control plane: they have all writes, and their members are the whole cluster and have the same
// contents.
func (s *site) verify() {
	for _, n := range s.planes {
		n.awaitReady()
	}
	s.verifyWrites()

	store := s.planes[0].dialMember()
	defer store.Close()
	s.checkMembers(store)
	s.checkHashes(store)
}

// verifyWrites sees that writes succeed, and that each API server has all that were acknowledged.
func (s *site) verifyWrites() {
	before := s.writer.count()
	s.Eventually("a further write", func(context.Context) error {
		if s.writer.count() == before {
			return fmt.Errorf("still %d", before)
		}
		return nil
	})

	acknowledged := s.writer.acknowledged()
	for _, n := range s.planes {
		found := n.configMaps()
		for _, w := range acknowledged {
			require(found[w.name] == w.resourceVersion, "%s was acknowledged with the resourceVersion %s, and %s has it with %q",
				w.name, w.resourceVersion, n.Name, found[w.name])
		}
	}
}

// requireNoWrites is for a new cluster, before its writer has started.
func (n *node) requireNoWrites() {
	for name := range n.configMaps() {
		require(!strings.HasPrefix(name, "write-"), "the new cluster has %s of the old one", name)
	}
}

// configMaps returns the resourceVersions by name, from the node's own API server and so from its own member.
func (n *node) configMaps() map[string]string {
	client := n.site.cluster.At(n.Node)
	versions := map[string]string{}
	n.site.Eventually("a list from "+n.Name, func(ctx context.Context) error {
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
	for _, n := range s.planes {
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
	s.Eventually("the list of members", func(ctx context.Context) (err error) {
		list, err = store.MemberList(ctx)
		return err
	})
	return list
}

// checkHashes compares the members at one revision. Hashes can be compared only if no compaction lies between them.
func (s *site) checkHashes(store *clientv3.Client) {
	var hashes []uint32
	s.Eventually("the members' hashes", func(ctx context.Context) error {
		read, err := store.Get(ctx, "any key")
		if err != nil {
			return err
		}

		hashes = nil
		compactions := map[int64]bool{}
		for _, n := range s.planes {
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
	pki := n.Path("/etc/kubernetes/pki/etcd")
	files := transport.TLSInfo{TrustedCAFile: pki + "/ca.crt", CertFile: pki + "/healthcheck-client.crt", KeyFile: pki + "/healthcheck-client.key"}
	return must.Get(clientv3.New(clientv3.Config{Endpoints: []string{n.clientURL()}, TLS: must.Get(files.ClientConfig()), Logger: zap.NewNop()}))
}
