package kubernetes

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
)

// Nothing mounts the volume, so its path need not exist.
const shopVolume = `apiVersion: v1
kind: PersistentVolume
metadata: {name: %[1]s-%[2]d, labels: {shop: %[1]s}}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  hostPath: {path: /absent/%[1]s-%[2]d}
`

const shopDatabase = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: %d
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: %q, volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`

// addDatabase adds the StatefulSet "db", and for each of its claims a volume that outlives the claim.
func (s shop) addDatabase() {
	for i := range replicas {
		s.create(fmt.Sprintf(shopVolume, s.namespace, i))
	}
	s.create(fmt.Sprintf(shopDatabase, replicas, image(1)))
	s.awaitPods("db", 1)
	s.awaitVolumes(corev1.VolumeBound)
}

func (s shop) awaitVolumes(phase corev1.PersistentVolumePhase) {
	s.eventually(controllerLimit, fmt.Sprintf("the volumes are %s", phase), func(ctx context.Context) error {
		list, err := s.plain.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{LabelSelector: "shop=" + s.namespace})
		if err != nil {
			return err
		}

		var wrong findings
		if len(list.Items) != replicas {
			wrong.add("%d volumes", len(list.Items))
		}
		for _, volume := range list.Items {
			if volume.Status.Phase != phase {
				wrong.add("%s is %s", volume.Name, volume.Status.Phase)
			}
		}
		return wrong.err()
	})
}

// checkClaims checks that each claim is bound to a volume that names this very claim.
func (s shop) checkClaims() {
	core := s.plain.CoreV1()
	var wrong findings
	for i := range replicas {
		claim := must.Get(core.PersistentVolumeClaims(s.namespace).Get(s.ctx, fmt.Sprintf("data-db-%d", i), metav1.GetOptions{}))
		volume := must.Get(core.PersistentVolumes().Get(s.ctx, claim.Spec.VolumeName, metav1.GetOptions{}))
		if owner := volume.Spec.ClaimRef; claim.Status.Phase != corev1.ClaimBound || owner == nil || owner.UID != claim.UID {
			wrong.add("%s is %s, and %s belongs to %v", claim.Name, claim.Status.Phase, volume.Name, owner)
		}
	}
	s.sound(wrong, "the claims are bound to their volumes", "")
}
