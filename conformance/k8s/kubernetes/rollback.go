package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/process"
)

// AfterRollback is the area kubernetes-rollback: a namespace is deleted, `meridian rollback` brings it back, and a second
// rollback undoes the first. API servers and informers run throughout. The full run goes on to rollbacks of the store
// and of one namespace whose objects the controllers work on.
func AfterRollback(ctx context.Context) error { return conduct(ctx, rolledBack, "") }

const lostNamespace = "load-0"

var undoHint = regexp.MustCompile(`to undo it: meridian rollback --revision (\d+)`)

// addArchive gives the store a folder for its backups.
func (r *run) addArchive() {
	folder := filepath.Join(r.dir, "archive")
	must.Do(os.Mkdir(folder, 0o755))
	r.store.Add("--archive=file://" + folder)
}

func (r *run) rollBackDeletion() {
	r.informersAgree()
	store, before := r.store.Process(), maps.Clone(r.ledger.keys)
	toBefore := toNow()

	r.deleteNamespace()
	r.informersAgree()
	after := maps.Clone(r.ledger.keys)

	said := r.rollBack(toBefore)
	row := fmt.Sprintf(`(?m)^ +%d +\d+ +\d+ +/registry/configmaps/$`, r.objects/loadNamespaces+r.addedByControllers())
	r.check(regexp.MustCompile(row).MatchString(said), "the preview counts the objects that come back", "")
	r.ledger.keys = before
	r.awaitNamespace(true, "after the rollback")
	if !r.quick {
		r.awaitKubectl("get namespace "+lostNamespace, "Active")
		r.awaitKubectl("-n "+lostNamespace+" get configmaps", "object-0000")
	}
	must.Do(r.ledger.update(r.ctx, r.plain, lostNamespace+"/object-0000"))
	r.informersAgree()

	r.rollBack("--revision=" + undoHint.FindStringSubmatch(said)[1])
	r.ledger.keys = after
	r.awaitNamespace(false, "after the rollback was undone")
	r.check(r.store.Process() == store && store.Failure() == "", "the store's process is the same", "")
	r.sound(r.ledger.violations, "no revision is used twice", "")
}

// toNow is the flag that takes the store back to its present state.
func toNow() string {
	// The store's times are in milliseconds, so no write may share one with the moment.
	time.Sleep(2 * time.Millisecond)
	moment := time.Now()
	time.Sleep(2 * time.Millisecond)
	return "--to=" + moment.UTC().Format("2006-01-02T15:04:05.000Z")
}

// addedByControllers counts kube-root-ca.crt, which the controller manager puts into every namespace.
func (r *run) addedByControllers() int {
	if r.quick {
		return 0
	}
	return 1
}

// deleteNamespace deletes the namespace with its objects. Without a controller manager, it does the controller's work.
func (r *run) deleteNamespace() {
	core := r.plain.CoreV1()
	for _, object := range must.Get(core.ConfigMaps(lostNamespace).List(r.ctx, metav1.ListOptions{LabelSelector: ledgerLabel})).Items {
		must.Do(r.ledger.removed(keyOf(&object), nil))
	}
	must.Do(core.Namespaces().Delete(r.ctx, lostNamespace, metav1.DeleteOptions{}))
	if r.quick {
		must.Do(core.ConfigMaps(lostNamespace).DeleteCollection(r.ctx, metav1.DeleteOptions{}, metav1.ListOptions{}))
		namespace := must.Get(core.Namespaces().Get(r.ctx, lostNamespace, metav1.GetOptions{}))
		namespace.Spec.Finalizers = nil
		must.Get(core.Namespaces().Finalize(r.ctx, namespace, metav1.UpdateOptions{}))
	}
	r.awaitNamespace(false, "after its deletion")
}

// awaitNamespace waits until both servers and their informers show the namespace and the ledger's objects.
func (r *run) awaitNamespace(exists bool, when string) {
	for _, s := range r.servers() {
		r.eventually(90*time.Second, fmt.Sprintf("%s API server: namespace exists=%t %s", s.name, exists, when),
			func(ctx context.Context) error {
				found, err := s.CoreV1().Namespaces().Get(ctx, lostNamespace, metav1.GetOptions{})
				if exists && err == nil && found.Status.Phase == corev1.NamespaceActive || !exists && apierrors.IsNotFound(err) {
					return nil
				}
				return fmt.Errorf("phase %q: %v", found.Status.Phase, err)
			})
	}
	r.awaitKinds()
	r.informersAgree()
	r.checkListed(when)
}

// rollBack runs the command as an operator would on a control plane node, and returns its output.
func (r *run) rollBack(flags ...string) string {
	a := r.authority
	args := []string{"rollback", "--yes", "--endpoints=" + r.store.clients[0],
		"--cacert=" + a.Path("ca.crt"), "--cert=" + a.Path("client.crt"), "--key=" + a.Path("client.key")}
	said := must.Get(process.Run(r.ctx, r.binary, append(args, flags...)...))
	fmt.Println(said)
	return said
}
