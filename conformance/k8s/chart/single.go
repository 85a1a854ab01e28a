package chart

import (
	"crypto/tls"
	"maps"
	"reflect"
	"strings"

	"conformance/harness/must"
	"conformance/harness/pki"
)

// ownCertificates gives the release the Secret "tls" from a CA of the operator's, and returns a client's configuration.
func (r *release) ownCertificates() *tls.Config {
	authority := must.Get(pki.New(r.path("operator", r.namespace), "operator"))
	r.createSecrets(r.namespace, map[string]secret{"tls": issue(authority, "server", pki.Certificate{Names: []string{fullName + "." + r.namespace + ".svc"}})})
	return clientTLS(issue(authority, "root", pki.Certificate{CommonName: "root"}))
}

// single is a server on a file. Its data must outlast an upgrade, every change that would leave it behind, and an uninstallation.
func (r *run) single() {
	release := r.newRelease("single")
	client := release.ownCertificates()
	address := clientAddress(release.namespace)
	release.install(values{"tls.secretName=tls"})
	release.test()
	r.putAndGet(address, client)

	release.upgrade("image.tag=next")
	r.expectGreeting(address, client)

	// Kubernetes does not replace this StatefulSet's pod while it is not ready, so the manual has the operator delete it.
	must.Do(release.tryUpgrade("image.repository=missing"))
	r.await("the pod with the missing image", func() (bool, string) {
		images := release.kubectl("", "get", "pods", "--output=jsonpath={..image}")
		return strings.Contains(images, "missing"), images
	})
	must.Get(r.helm(nil, "rollback", releaseName, "--namespace", release.namespace))
	release.deletePods()
	r.expectGreeting(address, client)

	for _, m := range []mistake{
		{someCluster, "tls.secretName=tls", "install a second release"},
		{nil, "mode=hosts", "install a second release"},
		{nil, "persistence.enabled=false", "keep persistence.enabled"},
		{nil, "fullnameOverride=other", "keep nameOverride and fullnameOverride"},
	} {
		expectRefusal(m.change, release.tryUpgrade(m.base.with(m.change)...), m.words)
	}

	release.uninstall()
	release.install(values{"tls.secretName=tls"})
	r.expectGreeting(address, client)
	release.uninstall()
}

// upgradeFromFirstChart checks that the first chart's values mean the same today, and that its releases upgrade without a restart.
func (r *run) upgradeFromFirstChart() {
	first := r.firstChart()
	for _, v := range firstValues {
		was := parse(must.Get(r.template(first, "default", v)))
		is := r.render(v)
		expect(reflect.DeepEqual(was, is), "%v rendered\n%v\nand now render\n%v", v, was, is)
	}

	release := r.newRelease("upgrade")
	client := release.ownCertificates()
	address := clientAddress(release.namespace)
	release.values = quickProbes.with("tls.secretName=tls")
	must.Get(r.helm(release.values, "install", releaseName, first, "--namespace", release.namespace))
	release.awaitRollout()
	r.putAndGet(address, client)

	expectRefusal("a cluster in place of the first chart's server", release.tryUpgrade(someCluster...), "install a second release")

	// With --reuse-values, the templates get the first chart's defaults instead of their own.
	before := release.serverAddresses()
	must.Get(r.helm(nil, "upgrade", releaseName, chartFolder, "--namespace", release.namespace, "--reuse-values"))
	release.upgrade("metrics.dashboard.enabled=true")
	expect(maps.Equal(before, release.serverAddresses()), "the upgrade has replaced the pod")

	release.createClaim("backups")
	release.upgrade("archive.claimName=backups")
	r.expectGreeting(address, client)
	release.uninstall()
}
