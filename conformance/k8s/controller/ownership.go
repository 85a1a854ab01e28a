package controller

// Which account and which Secret belong to a resource, when somebody else could have them too.

import (
	"encoding/json"
	"fmt"
	"strings"

	"conformance/harness/must"
)

// backup is an Account as a backup of the cluster gives it back: with its annotations, but without its UID and its status.
func (r *run) backup(name string) string {
	var object map[string]any
	must.Do(json.Unmarshal([]byte(r.kubectl("get account -o json "+name)), &object))
	delete(object, "status")
	metadata := object["metadata"].(map[string]any)
	delete(metadata, "uid")
	delete(metadata, "resourceVersion")
	return string(must.Get(json.Marshal(object)))
}

// restored has no Secret to go by, because the garbage collector removes one whose owner has another UID.
func (r *run) restored() {
	id := r.declare("saved").Status.ID
	r.put(r.secret("saved").Data, "before the backup")
	backup := r.backup("saved")
	lose := func() {
		r.kubectl("delete account saved")
		r.kubectl("delete secret saved --ignore-not-found")
	}

	lose()
	r.apply(backup)
	r.awaitReady("saved")
	r.expectValue(r.secret("saved").Data, "before the backup")

	pinned := fmt.Sprintf("expectedID: %q", id)
	lose()
	r.declare("saved", pinned)

	lose()
	r.command("account delete saved --erase")
	r.apply(manifest("saved", pinned))
	expectText(r.awaitProblem("saved", "Vanished"), "spec.expectedID")

	lose()
	r.apply(backup)
	message := r.awaitProblem("saved", "Vanished")
	r.expectNoAccount(r.hosts[0], "saved")
	r.follow(message)
	expect(r.awaitReady("saved").Status.ID != id, "the new account has the id of the erased one")
	lose()
}

func (r *run) adoption() {
	r.command("account create live")
	for reason, mistake := range map[string]string{"Refused": "quota: 8Gigs", "ClientCAMissing": "clientCASecret: {namespace: a, name: b}"} {
		r.apply(manifest("live", mistake, "deletionPolicy: Erase", secretField("live")))
		expectText(r.awaitProblem("live", reason), "is not taken over")
		r.kubectl("delete account live")
		expectEqual("the state", r.show("live").State, "new")
	}
	expectEqual("the number of certificates", r.issued("live"), 0)

	live := r.declare("live", "deletionPolicy: Erase")
	expect(live.Status.Adopted, "the status does not show the adoption")
	expectText(live.condition("Ready").Message, "adopted an existing account")
	expect(!r.resource("shop").Status.Adopted, "an account that the controller has created counts as adopted")
	r.kubectl("delete account live")
	r.expectNoAccount(r.hosts[0], "live")
}

// claimedSecret has a rival that is older than the holder, so that age alone would give it the Secret.
func (r *run) claimedSecret() {
	r.declare("copy")
	r.declare("holder")
	secret := r.secret("holder")
	r.put(secret.Data, "of the holder")
	r.apply(manifest("copy", secretField("holder")))
	message := r.awaitProblem("copy", "SecretConflict")
	expect(!strings.Contains(message, "delete"), "the message advises a deletion: %s", message)

	// The holder cannot write its Secret again while its account is deleted.
	r.command("account delete holder")
	r.awaitProblem("holder", "Deleted")
	r.deleteSecret("holder")
	r.awaitPasses("copy")
	expectText(r.awaitProblem("copy", "SecretConflict"), "belongs to the Account holder")
	r.command("account undelete holder")
	r.expectValue(r.awaitNewCertificate(secret).Data, "of the holder")

	r.kubectl("delete account holder")
	r.deleteSecret("holder")
	r.await("the rival to notice", func() {
		message = r.resource("copy").condition("Ready").Message
		expectText(message, "was that of the Account holder")
	})
	r.follow(message)
	r.awaitReady("copy")
	r.expectValue(r.secret("holder").Data, "")
	r.kubectl("delete account copy")
}
