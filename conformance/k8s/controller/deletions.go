package controller

// Resources are deleted, and accounts go missing.

import (
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

func (r *run) retain() {
	r.declare("kept", "deletionPolicy: Erase")
	first := r.declare("kept")
	r.put(r.secret("kept").Data, "retained")

	r.stopController()
	r.kubectl("delete account kept")
	r.startController()

	second := r.declare("kept")
	expectEqual("the id", second.Status.ID, first.Status.ID)
	secret := r.secret("kept")
	expectEqual("the owner", secret.OwnerReferences[0].UID, second.Metadata.UID)
	r.expectValue(secret.Data, "retained")
}

func (r *run) deleteAndErase() {
	first := r.declare("kept", "deletionPolicy: Delete")
	r.kubectl("delete account kept")
	expectEqual("the state", r.show("kept").State, "deleted")

	// A resource that has not been given the deleted account must not erase it either.
	r.apply(manifest("kept", "deletionPolicy: Erase"))
	r.awaitProblem("kept", "Deleted")
	r.kubectl("delete account kept")
	expectEqual("the state", r.show("kept").State, "deleted")

	r.apply(manifest("kept", "deletionPolicy: Erase", secretField("kept")))
	r.follow(r.awaitProblem("kept", "Deleted"))
	expectEqual("the id", r.awaitReady("kept").Status.ID, first.Status.ID)
	r.expectValue(r.secret("kept").Data, "retained")

	r.kubectl("delete account kept")
	r.expectNoAccount(r.hosts[0], "kept")

	// No garbage collector runs, so the Secret of the erased account is still there.
	expect(r.declare("kept").Status.ID != first.Status.ID, "the new account has the id of the erased one")
	r.expectValue(r.secret("kept").Data, "")
	r.kubectl("delete account kept")
}

// finalizersByHand runs the manual's commands for a cluster without a controller.
func (r *run) finalizersByHand() {
	r.declare("released", "deletionPolicy: Erase")
	r.declare("doomed")
	r.stopController()

	r.kubectl("delete account released --wait=false")
	r.kubectl(`patch account released --type=merge -p {"metadata":{"finalizers":null}}`)
	r.kubectl("wait --for=delete account/released --timeout=90s")
	r.kubectl(`patch account doomed --type=merge -p {"metadata":{"finalizers":["meridian.internal/account"]},"spec":{"deletionPolicy":"Erase"}}`)
	r.kubectl("delete account doomed --wait=false")

	r.startController()
	r.kubectl("wait --for=delete account/doomed --timeout=90s")
	r.expectNoAccount(r.hosts[0], "doomed")
	expectEqual("the state of the released account", r.show("released").State, "new")
}

func (r *run) vanished() {
	r.declare("gone", "deletionPolicy: Erase")
	secret := r.secret("gone")
	r.command("account delete gone --erase")
	r.awaitProblem("gone", "Vanished")

	// A restore from a backup of the cluster brings back the resource and the Secret, but neither the status nor the owner.
	r.kubectl("delete account gone")
	secret.OwnerReferences = nil
	r.updateSecret(secret)
	r.apply(manifest("gone", "deletionPolicy: Erase", secretField("gone")))
	message := r.awaitProblem("gone", "Vanished")
	r.expectNoAccount(r.hosts[0], "gone")

	r.follow(message)
	r.awaitReady("gone")
	secret = r.awaitNewCertificate(secret)
	r.put(secret.Data, "of the second account")

	r.replaceByHand("gone")
	r.follow(r.awaitProblem("gone", "Replaced"))
	expectEqual("the id that was taken over", r.awaitReady("gone").Status.ID, r.show("gone").ID)
	r.expectValue(r.awaitNewCertificate(secret).Data, "")

	r.replaceByHand("gone")
	r.awaitProblem("gone", "Replaced")
	r.kubectl("delete account gone")
	other := r.show("gone")
	expectEqual("the state of the other account", other.State, "new")
	expectEqual("the quota of the other account", other.Document.Quota, "3GiB")
}

func (r *run) replaceByHand(name string) {
	r.command("account delete " + name + " --erase")
	r.command("account create " + name + " --quota 3GiB")
}

func (r *run) collectedSecret() {
	r.declare("collected")
	flags := must.Get(kubernetes.ComponentFlags(r.cluster.authority, "manager", r.path("manager-generated")))
	manager := r.start(process.Spec{Name: "manager", Binary: options.Tool("kube-controller-manager"),
		Args: append(flags, "--controllers=garbage-collector-controller")})
	defer manager.Kill()

	r.declare("orphaned")
	r.kubectl("delete account orphaned --cascade=orphan")
	r.kubectl("delete account collected")
	r.await("the Secret to be collected", func() {
		_, err := r.cluster.CoreV1().Secrets(namespace).Get(r.ctx, "collected", metav1.GetOptions{})
		expect(apierrors.IsNotFound(err), "a read gives %v", err)
	}, manager)
	r.put(r.secret("orphaned").Data, "still open")
}
