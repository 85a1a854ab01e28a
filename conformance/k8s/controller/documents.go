package controller

// Accounts are created, and their documents kept in line.

import (
	"fmt"
	"os"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/pki"
)

func (r *run) firstAccount() {
	shop := r.declare("shop", "quota: 8GiB")
	account := r.show("shop")
	expectEqual("the recorded id", shop.Status.ID, account.ID)
	expectEqual("the quota", account.Document.Quota, "8GiB")

	table := r.kubectl("get accounts")
	expect(regexp.MustCompile(`^NAME +READY +REASON +STATE +AGE +MESSAGE\nshop +True +Reconciled +new `).MatchString(table), "%s", table)
	expectText(r.kubectl("get accounts -o wide"), account.ID)

	secret := r.secret("shop")
	r.mount(secret)
	r.tenant = r.launchServer("tenant", string(secret.Data["endpoints"]),
		"--etcd-cafile="+r.path("mounted-ca.crt"), "--etcd-certfile="+r.path("mounted-tls.crt"), "--etcd-keyfile="+r.path("mounted-tls.key"))
	r.awaitServer(r.tenant)
	kept := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "kept"}}
	must.Get(r.tenant.CoreV1().ConfigMaps(namespace).Create(r.ctx, kept, metav1.CreateOptions{}))
	expectEqual("the state", r.show("shop").State, "serving")
}

// mount writes a Secret's entries where the second API server reads them, as a kubelet would.
func (r *run) mount(secret *corev1.Secret) {
	for key, value := range secret.Data {
		must.Do(pki.Replace(r.path("mounted-"+key), value))
	}
}

// checkTenant changes the object that was created at the start, because a read might be served from a cache.
func (r *run) checkTenant() {
	maps := r.tenant.CoreV1().ConfigMaps(namespace)
	r.await("the second API server to write", func() {
		kept := must.Get(maps.Get(r.ctx, "kept", metav1.GetOptions{}))
		kept.Data = map[string]string{"before": kept.ResourceVersion}
		must.Get(maps.Update(r.ctx, kept, metav1.UpdateOptions{}))
	}, r.tenant.process)
}

func (r *run) changedDocument() {
	r.declare("shop", "throughput: {ceiling: 5000}", "retention: {history: 0}")
	document := r.show("shop").Document
	expectEqual("the ceiling", document.Throughput.Ceiling, 5000)
	expectEqual("the history", document.Retention.History, "0s")
	expectEqual("the quota that was removed", document.Quota, "2GiB")
	expectEqual("the number of certificates", r.issued("shop"), 1)

	r.declare("shop-leases", "clients: {of: shop}")
	expectEqual("the account whose clients it admits", r.show("shop-leases").Document.Clients.Of, "shop")
}

func (r *run) drift() {
	before := r.declare("blog")
	secret := r.secret("blog")
	r.awaitPasses("blog")
	expectEqual("the version of the Account", r.resource("blog").Metadata.ResourceVersion, before.Metadata.ResourceVersion)
	expectEqual("the version of the Secret", r.secret("blog").ResourceVersion, secret.ResourceVersion)
	expectEqual("the number of certificates", r.issued("blog"), 1)
}

func (r *run) refusedDocument() {
	r.apply(manifest("blog", "quota: 5B", secretField("blog")) + manifest("lost", "regions: [nowhere]"))
	expectText(r.awaitProblem("blog", "Refused"), "write a size with its unit")
	expectText(r.awaitProblem("lost", "Refused"), "no host runs in the regions")
	expectText(r.kubectl("get account blog"), "write a size with its unit")
	expectEqual("the quota", r.show("blog").Document.Quota, "2GiB")
	r.expectNoAccount(r.hosts[0], "lost")

	secret := r.secret("blog")
	r.deleteSecret("blog")
	r.put(r.awaitNewCertificate(secret).Data, "of the blog")
	expectEqual("SecretReady", r.resource("blog").condition("SecretReady").Status, metav1.ConditionTrue)

	r.apply(manifest("blog", secretField("blog", "validFor: soon")))
	r.awaitProblem("blog", "Refused")
	expectText(r.resource("blog").condition("SecretReady").Message, "the certificate's validity")
	r.declare("blog")

	// What the API server refuses by the CRD alone.
	said, _ := r.tryKubectl("apply -f -", manifest("a.b")+manifest("typo", "qouta: 1GiB")+manifest("policy", "deletionPolicy: erase")+
		manifest("keys", secretField("keys", "keys: {key: tls.crt}"))+
		manifest("both", "clients: {ca: x}", "clientCASecret: {namespace: a, name: b}"))
	for _, want := range []string{"1 to 63", `unknown field "spec.qouta"`, `Unsupported value: "erase"`, "a name of its own", "remove one of"} {
		expectText(said, want)
	}
	r.kubectl("delete account lost")
}

func (r *run) clientCA() {
	field := fmt.Sprintf("clientCASecret: {namespace: %s, name: clients}", namespace)
	r.apply(manifest("own", field, "clients: {names: [apiserver]}"))
	expectText(r.awaitProblem("own", "ClientCAMissing"), "does not exist")
	r.expectNoAccount(r.hosts[0], "own")

	// The second CA replaces the first, and its client must find the same account.
	entries := r.secret("blog").Data
	value := ""
	for _, name := range []string{"first-ca", "second-ca"} {
		authority := must.Get(pki.New(r.path(name), name))
		must.Do(authority.Issue("client", pki.Certificate{CommonName: "apiserver"}))
		ca := must.Get(os.ReadFile(authority.Path("ca.crt")))
		r.createSecret("clients", map[string][]byte{"ca.crt": ca})
		r.awaitReady("own")

		entries["tls.crt"] = must.Get(os.ReadFile(authority.Path("client.crt")))
		entries["tls.key"] = must.Get(os.ReadFile(authority.Path("client.key")))
		r.expectValue(entries, value)
		value = name
		r.put(entries, value)

		r.deleteSecret("clients")
		r.awaitProblem("own", "ClientCAMissing")
		expectEqual("the CA after its Secret is gone", r.show("own").Document.Clients.CA, string(ca))
	}
	r.kubectl("delete account own")
}
