package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"conformance/harness/must"
)

// inventory has the UID of each object by "resource/name". An object that a controller has made anew has another UID.
type inventory map[string]types.UID

// shopResources are those of an inventory, each with the path of its API group.
var shopResources = map[string]string{
	"configmaps": "/api/v1", "secrets": "/api/v1", "serviceaccounts": "/api/v1",
	"pods": "/api/v1", "services": "/api/v1", "persistentvolumeclaims": "/api/v1",
	"deployments": "/apis/apps/v1", "replicasets": "/apis/apps/v1",
	"statefulsets": "/apis/apps/v1", "controllerrevisions": "/apis/apps/v1",
	"endpointslices": "/apis/discovery.k8s.io/v1",
}

// inventory lists the namespace as the store has it. An object that is being deleted has a mark after its UID.
func (s shop) inventory(ctx context.Context) (inventory, error) {
	found := inventory{}
	for resource, group := range shopResources {
		body, err := s.plain.Discovery().RESTClient().Get().AbsPath(group, "namespaces", s.namespace, resource).DoRaw(ctx)
		if err != nil {
			return nil, err
		}
		var list metav1.PartialObjectMetadataList
		if err := json.Unmarshal(body, &list); err != nil {
			return nil, err
		}

		for _, object := range list.Items {
			if object.DeletionTimestamp != nil {
				object.UID += " (being deleted)"
			}
			found[resource+"/"+object.Name] = object.UID
		}
	}
	return found, nil
}

func (s shop) awaitInventory(want inventory, name string) {
	s.eventually(controllerLimit, fmt.Sprintf("%s (%d objects)", name, len(want)), func(ctx context.Context) error {
		got, err := s.inventory(ctx)
		if err != nil {
			return err
		}
		return differences(got, want).err()
	})
}

// checkRestored checks that the objects are back, and that they are still there once the garbage collector has been at work.
func (s shop) checkRestored(want inventory) {
	s.awaitInventory(want, "the objects are back with their UIDs")
	s.awaitCollector()
	s.sound(differences(must.Get(s.inventory(s.ctx)), want), "no restored object is deleted again", "")
}

// awaitCollector creates an orphan and waits until it is deleted. The garbage collector has then seen what was there before.
func (s shop) awaitCollector() {
	owner := metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: "absent", UID: "absent"}
	orphan := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "orphan", OwnerReferences: []metav1.OwnerReference{owner}}}
	configMaps := s.plain.CoreV1().ConfigMaps(s.namespace)
	must.Get(configMaps.Create(s.ctx, orphan, metav1.CreateOptions{}))

	s.eventually(controllerLimit, "the garbage collector deletes a new orphan", func(ctx context.Context) error {
		_, err := configMaps.Get(ctx, orphan.Name, metav1.GetOptions{})
		return absent(err)
	})
}

// checkKept checks that the objects are still there after a rollout, which replaces only pods.
func (s shop) checkKept(want inventory) {
	got := must.Get(s.inventory(s.ctx))
	var wrong findings
	for name, uid := range want {
		if !strings.HasPrefix(name, "pods/") && got[name] != uid {
			wrong.add("%s is %q, expected %s", name, got[name], uid)
		}
	}
	s.sound(wrong, "the restored objects outlast the rollout", "")
}

// absent is nil if err, the result of a get, says that there is no such object.
func absent(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return cmp.Or(err, errors.New("it exists"))
}
