package chart

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

var members = values{"mode=cluster,certManager.enabled=true,certManager.clients={root}"}

// onPostgres is a cluster with all that production would have.
func (r *run) onPostgres() {
	release := r.newRelease("members")
	key := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32)))
	release.createSecrets(release.namespace, map[string]secret{"keys": encryptionConfiguration("aesgcm: {keys: [{name: a, secret: " + key + "}]}")})
	release.createClaim("backups")
	release.install(members.with(release.ownDatabase()...).with(monitored...).with("journal.token=prod,archive.claimName=backups,encryption.secretName=keys",
		"priorityClassName=system-cluster-critical,resources.requests.ephemeral-storage=1Gi"))
	release.test()
	release.expectSpread()

	claims := must.Get(release.cluster.CoreV1().PersistentVolumeClaims(release.namespace).List(r.ctx, metav1.ListOptions{}))
	expect(len(claims.Items) == 1, "the members have claimed volumes")
	r.await("the budget to allow one disruption of three pods", func() (bool, string) {
		status := must.Get(release.cluster.PolicyV1().PodDisruptionBudgets(release.namespace).Get(r.ctx, fullName, metav1.GetOptions{})).Status
		return status.ExpectedPods == 3 && status.DisruptionsAllowed == 1, status.String()
	})

	root := release.secret(fullName + "-client-root")
	r.putAndGet(clientAddress(release.namespace), clientTLS(root))
	release.checkPeerPort(root)
	release.awaitDashboardMetrics(false)
	release.scaleAndRoll(clientTLS(root))

	// No pod has a volume, so this store comes from the database and the archive alone.
	release.deletePods()
	r.expectGreeting(clientAddress(release.namespace), clientTLS(root))
	release.uninstall()

	archive := release.claimFolder("backups")
	expect(must.Get(process.Run(r.ctx, "find", archive, "-type", "f", "-size", "+1k")) != "", "the archive is empty")
	clear, _ := process.Run(r.ctx, "grep", "--recursive", "--files-with-matches", marker, archive)
	expect(clear == "", "the archive has values in the clear: %s", clear)
}

// expectSpread sees that each pod has a node of its own. The nodes have no zones, and the first is fuller than the others.
func (r *release) expectSpread() {
	used := map[string]bool{}
	for _, pod := range r.servers() {
		expect(!used[pod.Spec.NodeName], "two pods of %s are on %s", r.namespace, pod.Spec.NodeName)
		used[pod.Spec.NodeName] = true
	}
}

// checkPeerPort sees that a member's certificate opens the peer port, and a client's does not.
func (r *release) checkPeerPort(client secret) {
	url := fmt.Sprintf("https://%s-0.%s-headless.%s.svc:2380/version", fullName, fullName, r.namespace)
	peer := r.secret(fullName + "-peer")
	must.Get(r.fetch(clientTLS(peer), http.MethodGet, url, ""))

	_, err := r.fetch(clientTLS(secret{"ca.crt": peer["ca.crt"], "tls.crt": client["tls.crt"], "tls.key": client["tls.key"]}), http.MethodGet, url, "")
	expect(err != nil, "the peer port accepts a client's certificate")
}

// onBucket has its journal and its archive in a bucket, and the operator's own certificates.
func (r *run) onBucket() {
	bucket := r.startBucket()
	release := r.newRelease("bucket")
	release.createSecrets(release.namespace, bucket.secrets)
	client := release.ownCertificates()
	peers := must.Get(pki.New(r.site.Path("peers"), "peers"))
	wildcard := pki.Certificate{Names: []string{"*." + fullName + "-headless." + release.namespace + ".svc"}}
	release.createSecrets(release.namespace, map[string]secret{"peer": issue(peers, "peer", wildcard)})

	release.install(bucket.values("journal").with(bucket.values("archive")...).with("mode=cluster,journal.token=prod,tls.secretName=store-tls,peerTLS.secretName=peer"))
	release.scaleAndRoll(client)
	release.uninstall()
}

// onCosmos also has a KMS plugin beside each member, and volumes as caches.
func (r *run) onCosmos() {
	account := r.startCosmos()
	release := r.newRelease("cosmos")
	secrets := account.secrets()
	secrets["keys"] = kmsConfiguration()
	release.createSecrets(release.namespace, secrets)

	release.install(members.with(account.values()...).with(withKMS...).with("journal.token=prod,persistence.cache=true"))
	release.scaleAndRoll(clientTLS(release.secret(fullName + "-client-root")))
	release.uninstall()
}
