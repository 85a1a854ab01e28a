package kubernetes

import (
	"context"
	"fmt"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"conformance/harness/must"
	"conformance/harness/process"
)

// rollBackOneNamespace deletes a namespace, brings it back by --namespace while the rest of the cluster goes on, and undoes that.
func (r *run) rollBackOneNamespace() {
	s := r.openShop("grocery")
	s.addDatabase()
	must.Do(r.ledger.create(r.ctx, r.plain, "load-1/updated-since"))
	namespace := must.Get(r.plain.CoreV1().Namespaces().Get(r.ctx, s.namespace, metav1.GetOptions{}))
	before := must.Get(s.inventory(r.ctx))
	toBefore := toNow()

	must.Do(r.plain.CoreV1().Namespaces().Delete(r.ctx, s.namespace, metav1.DeleteOptions{}))
	s.awaitGone("after its deletion")
	must.Do(r.ledger.update(r.ctx, r.plain, "load-1/updated-since"))
	must.Do(r.ledger.create(r.ctx, r.plain, "load-1/created-since"))

	ctx, endWatches := context.WithCancel(r.ctx)
	defer endWatches()
	watches := r.openWatches(ctx, namespace)
	scheduler := r.processOf(schedulerName)

	var said string
	r.checkTakeover("/registry/namespaces/"+s.namespace, []*process.Process{r.processOf(managerName)},
		func() { said = r.rollBack(toBefore, "--namespace="+s.namespace) })
	watches.await(watch.Added)
	s.checkRestored(before)
	s.awaitVolumes(corev1.VolumeBound)
	s.checkClaims()
	s.awaitAddress()
	r.checkListed("after the rollback of another namespace")

	s.rollOut("deployment", "web", 2)
	s.awaitEndpoints()
	s.rollOut("statefulset", "db", 2)
	s.checkKept(before)

	must.Do(r.ledger.update(r.ctx, r.plain, "load-1/updated-since"))
	r.undoAsPrinted(said)
	watches.await(watch.Deleted)
	s.awaitGone("after the rollback was undone")
	r.checkListed("after that was undone")
	r.informersAgree()
	r.check(scheduler.Alive(), schedulerName+" has run throughout", "%s", scheduler.Failure())
}

// awaitGone waits until the namespace and its objects are gone, and only the volumes are left.
func (s shop) awaitGone(when string) {
	s.eventually(controllerLimit, s.namespace+" is gone "+when, func(ctx context.Context) error {
		_, err := s.plain.CoreV1().Namespaces().Get(ctx, s.namespace, metav1.GetOptions{})
		return absent(err)
	})
	s.awaitInventory(inventory{}, "nothing is left in it")
	s.awaitVolumes(corev1.VolumeReleased)
}

// awaitAddress waits until the Service's cluster IP is reserved again. The IPAddress object is in no namespace, so the rollback
// leaves that to the API servers' repair.
func (s shop) awaitAddress() {
	service := must.Get(s.plain.CoreV1().Services(s.namespace).Get(s.ctx, "web", metav1.GetOptions{}))
	s.eventually(controllerLimit, "the Service's cluster IP is reserved for it again", func(ctx context.Context) error {
		address, err := s.plain.NetworkingV1().IPAddresses().Get(ctx, service.Spec.ClusterIP, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if parent := address.Spec.ParentRef; parent.Namespace != s.namespace || parent.Name != service.Name {
			return fmt.Errorf("%s/%s has it", parent.Namespace, parent.Name)
		}
		return nil
	})
}

var undoCommand = regexp.MustCompile(`(?m)^to undo it: meridian (.+)$`)

// undoAsPrinted gives a shell the command that a rollback has printed, and adds only --yes.
func (r *run) undoAsPrinted(said string) {
	printed := undoCommand.FindStringSubmatch(said)
	if printed == nil {
		must.Do(fmt.Errorf("the rollback does not say how to undo it:\n%s", said))
	}
	fmt.Println(must.Get(process.Run(r.ctx, "sh", "-c", `exec "$0" `+printed[1]+" --yes", r.binary)))
}
