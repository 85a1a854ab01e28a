package kubernetes

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/process"
)

// rollBackUnderControllers takes the whole store back over two things that a controller manager remembers. Its garbage collector
// knows deleted owners as gone, and would delete their restored objects. Its EndpointSlice controller knows the generation of each
// slice, and would wait for ever for one that has gone down.
func (r *run) rollBackUnderControllers() {
	s := r.openShop("bakery")
	s.deploy("doomed")
	s.createChain("doomed-a", "ConfigMap", "Secret", "ConfigMap")
	s.createChain("doomed-b", "Secret", "ConfigMap", "Secret")
	before := must.Get(s.inventory(r.ctx))
	toBefore := toNow()

	// The slice must keep some of its endpoints. One that has only others is overwritten blindly, which resets the generation that
	// the controller expects.
	s.mustKubectl("run extra --labels=app=web --image="+image(1), "")
	s.awaitEndpoints()
	s.mustKubectl("delete deployment/doomed configmap/doomed-a-0 secret/doomed-b-0", "")
	s.awaitCollected("/doomed")

	leaders := []*process.Process{r.processOf(managerName), r.processOf(schedulerName)}
	r.checkTakeover("/registry/deployments/bakery/doomed", leaders, func() { r.rollBack(toBefore) })
	s.checkRestored(before)

	s.rollOut("deployment", "web", 2)
	s.awaitEndpoints()
	s.checkKept(before)
}

// createChain creates objects of which each owns the next. The collector looks an owner up only if it sees the owned object first.
// With two chains whose kinds alternate, that happens whichever kind it lists first.
func (s shop) createChain(name string, kinds ...string) {
	core := s.plain.CoreV1()
	var owners []metav1.OwnerReference
	for i, kind := range kinds {
		meta := metav1.ObjectMeta{Name: fmt.Sprintf("%s-%d", name, i), OwnerReferences: owners}
		var made metav1.Object
		if kind == "Secret" {
			made = must.Get(core.Secrets(s.namespace).Create(s.ctx, &corev1.Secret{ObjectMeta: meta}, metav1.CreateOptions{}))
		} else {
			made = must.Get(core.ConfigMaps(s.namespace).Create(s.ctx, &corev1.ConfigMap{ObjectMeta: meta}, metav1.CreateOptions{}))
		}
		owners = []metav1.OwnerReference{{APIVersion: "v1", Kind: kind, Name: made.GetName(), UID: made.GetUID()}}
	}
}

// awaitCollected waits until no name in the inventory contains part.
func (s shop) awaitCollected(part string) {
	s.eventually(controllerLimit, "the garbage collector deletes what has lost its owner", func(ctx context.Context) error {
		found, err := s.inventory(ctx)
		for name := range found {
			if strings.Contains(name, part) {
				return fmt.Errorf("%s is left", name)
			}
		}
		return err
	})
}
