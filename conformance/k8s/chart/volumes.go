package chart

import (
	"fmt"
	"os"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/nodes"
)

// volumes is more than the parts claim. None is used twice.
const volumes = 64

// volume can be attached to any node, as a cloud's disk can. Unlike a hostPath, it is given to the pod's fsGroup.
const volume = `---
apiVersion: v1
kind: PersistentVolume
metadata: {name: %[1]s}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce, ReadWriteMany]
  local: {path: %[2]s/%[1]s}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}
`

const claim = `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
`

func (r *run) createVolumes() {
	var manifest strings.Builder
	for number := range volumes {
		name := fmt.Sprint("volume-", number)
		must.Do(os.Mkdir(r.site.SharedPath(nodes.Shared+"/"+name), 0o755))
		fmt.Fprintf(&manifest, volume, name, nodes.Shared)
	}
	r.cluster.Apply(manifest.String())
}

func (r *release) createClaim(name string) {
	r.kubectl(fmt.Sprintf(claim, name), "apply", "--filename=-")
}

// claimFolder is where the judge finds the files of a claim that is bound.
func (r *release) claimFolder(name string) string {
	bound := must.Get(r.cluster.CoreV1().PersistentVolumeClaims(r.namespace).Get(r.ctx, name, metav1.GetOptions{})).Spec.VolumeName
	expect(bound != "", "the claim %s is not bound", name)
	return r.site.SharedPath(nodes.Shared + "/" + bound)
}
