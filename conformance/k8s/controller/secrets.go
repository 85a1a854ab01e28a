package controller

// Secrets are written, renewed and repaired, but only the controller's own.

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/must"
)

// certificate also checks that the key belongs to it.
func certificate(secret *corev1.Secret) *x509.Certificate {
	return must.Get(tls.X509KeyPair(secret.Data["tls.crt"], secret.Data["tls.key"])).Leaf
}

func (r *run) repairedSecret() {
	wiki := r.declare("wiki")
	secret := r.secret("wiki")
	r.put(secret.Data, "of the wiki")
	expectEqual("the owner", secret.OwnerReferences[0].UID, wiki.Metadata.UID)
	expectEqual("the expiry in the status", wiki.Status.CertificateExpires.Unix(), certificate(secret).NotAfter.Unix())

	r.deleteSecret("wiki")
	secret = r.awaitNewCertificate(secret)
	r.expectValue(secret.Data, "of the wiki")

	secret.Data["tls.key"] = []byte("damaged")
	secret.Data["note"] = []byte("of somebody else")
	r.updateSecret(secret)
	secret = r.awaitNewCertificate(secret)
	r.expectValue(secret.Data, "of the wiki")
	expectEqual("the added entry", string(secret.Data["note"]), "of somebody else")

	r.apply(manifest("wiki", secretField("wiki", "user: reader", "keys: {endpoints: servers}")))
	secret = r.awaitNewCertificate(secret)
	expectEqual("the user", certificate(secret).Subject.CommonName, "reader")
	expectEqual("the renamed entry", string(secret.Data["servers"]), r.hosts[0].endpoint)
	expect(secret.Data["endpoints"] == nil, "the entry has kept its old name too")
	expectEqual("the number of certificates", r.issued("wiki"), 4)
}

// renewal cannot demand that the new certificate comes before the old one expires, because that depends on the machine's speed. The
// controller's unit tests have the exact moment.
func (r *run) renewal() {
	before := r.secret("wiki")
	r.apply(manifest("wiki", secretField("wiki", "validFor: 6s")))
	first := r.awaitNewCertificate(before)
	second := r.awaitNewCertificate(first)

	// Both times are rounded down to a second.
	gap := certificate(second).NotAfter.Sub(certificate(first).NotAfter)
	expect(gap >= 3*time.Second, "a certificate for 6 s was renewed after %v", gap)

	r.declare("wiki")
	r.expectValue(r.secret("wiki").Data, "of the wiki")
	r.kubectl("delete account wiki")
}

func (r *run) foreignSecrets() {
	foreign := r.createSecret("foreign", map[string][]byte{"tls.crt": []byte("theirs")})
	blogs := r.secret("blog")
	r.apply(manifest("squatter", secretField("foreign")) + manifest("rival", secretField("blog")) +
		manifest("early", "secret: {namespace: later, name: early}"))
	expectText(r.awaitProblem("squatter", "SecretConflict"), "was not written by this controller")
	expectText(r.awaitProblem("rival", "SecretConflict"), "belongs to the Account blog")
	expectText(r.awaitProblem("early", "SecretNotWritten"), `namespaces "later" not found`)

	expectEqual("the version of the foreign Secret", r.secret("foreign").ResourceVersion, foreign.ResourceVersion)
	expectEqual("the version of the blog's Secret", r.secret("blog").ResourceVersion, blogs.ResourceVersion)
	expectEqual("the number of certificates without a Secret", r.issued("squatter")+r.issued("rival")+r.issued("early"), 0)

	r.deleteSecret("foreign")
	r.kubectl("create namespace later")
	r.apply(manifest("rival", secretField("rival")))
	for _, name := range []string{"squatter", "rival", "early"} {
		r.awaitReady(name)
	}
	r.kubectl("delete account squatter rival early")
}

// revocation also shows that kube-apiserver reads its certificate again: it is not restarted, and the hosts close the connections
// that have the old one.
func (r *run) revocation() {
	secret := r.secret("shop")
	r.command("account credentials shop --rotate --out " + r.path("rotated"))
	secret = r.awaitNewCertificate(secret)
	r.mount(secret)
	r.command("account revoke shop --old")
	r.put(secret.Data, "after the rotation")
	r.checkTenant()

	r.command("account revoke shop --all")
	secret = r.awaitNewCertificate(secret)
	r.mount(secret)
	r.expectValue(secret.Data, "after the rotation")
	r.checkTenant()
}

func (r *run) secondHost() {
	before := r.secret("blog")
	r.addHost()
	secret := r.awaitNewCertificate(before)
	expectEqual("the number of endpoints", len(strings.Split(string(secret.Data["endpoints"]), ",")), 2)
	expectText(string(secret.Data["endpoints"]), r.hosts[1].endpoint)
	r.expectValue(secret.Data, "of the blog")
}
