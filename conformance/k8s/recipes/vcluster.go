package recipes

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/must"
)

var vCluster = recipe{name: "vcluster", derive: deriveVCluster, whileRunning: expectMembers}

// deriveVCluster follows vCluster's chart for the volumes, and its pkg/k8s/k8s.go for the flags.
func deriveVCluster(t *tenant) *pod {
	var values struct {
		ControlPlane struct {
			BackingStore struct {
				Etcd struct {
					External struct {
						Enabled  bool
						Endpoint string
						TLS      struct{ CAFile, CertFile, KeyFile string }
					}
				}
			}
			StatefulSet struct {
				Persistence struct {
					AddVolumes      []corev1.Volume
					AddVolumeMounts []corev1.VolumeMount
				}
			}
		}
	}
	t.decode("vcluster.yaml", &values)

	p := t.newPod()
	persistence := values.ControlPlane.StatefulSet.Persistence
	for _, mount := range persistence.AddVolumeMounts {
		found := slices.IndexFunc(persistence.AddVolumes, func(volume corev1.Volume) bool { return volume.Name == mount.Name })
		expect(found >= 0, "the mount %s has no volume", mount.Name)
		p.mount(mount.MountPath, t.volume(persistence.AddVolumes[found].VolumeSource))
	}

	external := values.ControlPlane.BackingStore.Etcd.External
	expect(external.Enabled, "the external etcd is not enabled")
	p.servers = "https://" + strings.TrimPrefix(external.Endpoint, "https://")
	p.caFile = external.TLS.CAFile
	p.certFile = external.TLS.CertFile
	p.keyFile = external.TLS.KeyFile
	return p
}

// expectMembers makes the call by which vCluster waits for its store.
func expectMembers(t *tenant, p *pod, _ *apiServer) {
	ctx, cancel := t.limited()
	defer cancel()
	members := must.Get(t.connect(p.tlsConfig()).MemberList(ctx)).Members
	expect(len(members) > 0, "the account has no members")
}
