package chart

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"conformance/harness/must"
)

const account = `apiVersion: meridian.internal/v1alpha1
kind: Account
metadata: {name: shop}
spec:
  secret: {namespace: %s, name: shop}
`

// hosts is a service with the controller. A client uses the Secret of an Account while the hosts are scaled and replaced.
func (r *run) hosts() {
	release := r.newRelease("hosts")
	release.createClaim("backups")
	release.install(release.ownDatabase().with("mode=hosts,journal.token=service,certManager.enabled=true,controller.enabled=true,archive.claimName=backups"))
	release.test()

	release.kubectl(fmt.Sprintf(account, release.namespace), "apply", "--filename=-")
	release.kubectl("", "wait", "--for=condition=Ready", "--timeout=5m", "account/shop")
	credentials := release.secret("shop")
	address := clientAddress(release.namespace)
	expect(string(credentials["endpoints"]) == "https://"+address, "the Secret has the endpoints %s", credentials["endpoints"])
	r.putAndGet(address, clientTLS(credentials))
	release.awaitDashboardMetrics(true)

	release.scaleAndRoll(clientTLS(credentials))

	// The manual's step after a scale-down.
	admin := clientTLS(release.secret(fullName + "-admin-client"))
	for _, ordinal := range []string{"-2", "-3"} {
		must.Get(r.fetch(admin, http.MethodDelete, adminURL(release.namespace)+"/v1/hosts/"+fullName+ordinal+"."+release.namespace, ""))
	}

	other := r.newRelease("second-controller")
	_, err := r.helm(release.values.with("controller.installCRD=false"), "install", releaseName, chartFolder, "--namespace", other.namespace)
	expectRefusal("a second controller", err, `ClusterRole "meridian-controller"`)
	_, err = r.helm(release.values, "install", releaseName, chartFolder, "--namespace", other.namespace)
	expectRefusal("a second controller with the CRD", err, "only one controller")

	// Accounts outlast the release, and a new one takes them up.
	release.uninstall()
	expect(strings.Contains(release.kubectl("", "get", "accounts"), "shop"), "the Account is gone with the release")
	release.install(release.values.with("journal.create=false"))
	r.expectGreeting(address, clientTLS(credentials))

	release.kubectl("", "patch", "account/shop", "--type=merge", `--patch={"spec":{"deletionPolicy":"Erase"}}`)
	release.kubectl("", "wait", "--for=jsonpath={.metadata.finalizers[0]}", "--timeout=5m", "account/shop")
	release.uninstall()
	other.takeOver(release.values.with("journal.create=false,archive.claimName="), credentials)
}

// takeOver follows the manual after an uninstallation: it removes an Account that no controller will finalize, and installs the
// service in another namespace. The account's data must outlast both.
func (r *release) takeOver(v values, credentials secret) {
	r.kubectl("", "patch", "account/shop", "--type=merge", `--patch={"metadata":{"finalizers":null},"spec":{"deletionPolicy":"Retain"}}`)
	r.kubectl("", "delete", "account/shop", "--timeout=1m")

	_, refusal := r.helm(v, "install", releaseName, chartFolder, "--namespace", r.namespace)
	expectRefusal("the CRD of another release", refusal, "Hand it to this release: kubectl ")
	remedy := regexp.MustCompile(`kubectl (annotate .*)`).FindStringSubmatch(refusal.Error())[1]
	r.kubectl("", strings.Fields(remedy)...)

	r.createDatabaseSecret()
	r.install(v)
	r.expectGreeting(clientAddress(r.namespace), clientTLS(credentials))
	r.uninstall()
	r.kubectl("", "delete", "crd/accounts.meridian.internal")
}
