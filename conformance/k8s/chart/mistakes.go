package chart

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/must"
	"conformance/harness/nodes"
)

// plainMembers stop soon, because these parts count no failed requests while pods are replaced.
var plainMembers = values{"mode=cluster,replicas=2,tls.enabled=false,peerTLS.enabled=false,shutdownDelaySeconds=0"}

// mistakes are those of an operator with Helm. None may end in an empty store that is served.
func (r *run) mistakes() {
	release := r.newRelease("mistakes")
	address := clientAddress(release.namespace)

	// The installation lacks its Secrets, and is repeated as an upgrade. That must still create the store.
	r.site.Database().Create("mistakes")
	release.startInstall(chartFolder, plainMembers.with(inDatabase("mistakes")...).with("journal.token=mistakes"))
	must.Do(release.tryUpgrade())
	release.createDatabaseSecret()
	release.awaitRollout()
	r.putAndGet(address, nil)
	release.awaitEndOfPermission()

	// The next upgrade removes the Job, and restarts nothing.
	before := release.serverIDs()
	release.upgrade("metrics.dashboard.enabled=true")
	expect(!release.mayCreate(), "the pods may still create a store")
	expect(maps.Equal(before, release.serverIDs()), "the upgrade has replaced pods")

	expectRefusal("hosts in place of a cluster", release.tryUpgrade("mode=hosts,tls.enabled=true"), "install a second release")
	expectRefusal("a file in place of a database", release.tryUpgrade(
		"mode=single,replicas=1,journal.url=file,journal.token=,journal.credentialsSecret.name=,journal.caSecret.name="), "install a second release")
	r.site.Database().Create("other")
	mistyped := "journal.url=" + postgresURL("other")
	confirmation := confirmationIn(release.tryUpgrade(mistyped))
	expectRefusal("a mistyped token, although confirmed", release.tryUpgrade("journal.token=mitsakes", confirmation), "another token is another store")

	// The operator confirms the mistake. One pod is replaced and refuses to start, and the other goes on.
	must.Do(release.tryUpgrade(mistyped, confirmation))
	release.awaitRefusedStart(emptyJournal)
	r.expectGreeting(address, nil)
	must.Get(r.helm(nil, "rollback", releaseName, "--namespace", release.namespace))
	release.awaitRollout()

	// The same database under another address is accepted once it is confirmed.
	moved := "journal.url=" + strings.Replace(postgresURL("mistakes"), nodes.DatabaseHost, nodes.DatabaseHost+":5432", 1)
	release.upgrade(moved, confirmationIn(release.tryUpgrade(moved)))
	r.expectGreeting(address, nil)

	// An installation on a store that should exist does not create one either.
	release.uninstall()
	must.Get(r.helm(release.values.with("journal.create=false,journal.token=mitsakes"), "install", releaseName, chartFolder, "--namespace", release.namespace))
	release.awaitRefusedStart(emptyJournal)
	expectRefusal("a permission by an upgrade", release.tryUpgrade("journal.create=true,journal.token=mitsakes"), "install it again with journal.create=true")
	release.uninstall()
	release.install(release.values.with("journal.create=false"))
	r.expectGreeting(address, nil)
	release.uninstall()
}

// gitOps applies what `helm template` renders, for which every revision is an installation and nothing can be looked up.
func (r *run) gitOps() {
	release := r.newRelease("gitops")
	address := clientAddress(release.namespace)
	correct := shortWaits.with(plainMembers...).with(release.ownDatabase()...).with("journal.token=gitops")
	apply := func(v values) error {
		manifest := must.Get(r.template(chartFolder, release.namespace, v, "--skip-tests"))
		_, err := r.command(manifest, "kubectl", "apply", "--filename=-")
		return err
	}

	must.Do(apply(correct))
	release.awaitRollout()
	r.putAndGet(address, nil)
	release.awaitEndOfPermission()

	// Each of these syncs renders the permission again.
	must.Do(apply(correct.with("journal.token=gitpos,image.tag=next")))
	release.awaitRefusedStart(emptyJournal)
	r.expectGreeting(address, nil)
	must.Do(apply(correct))
	release.awaitRollout()

	expectRefusal("a file in place of a database", apply(plain), `"`+fullName+`" is invalid`)
	expectRefusal("hosts in place of a cluster", apply(correct.with("mode=hosts,tls.enabled=true")), `"`+fullName+`" is invalid`)
	must.Do(apply(correct))
	release.deletePods()
	r.expectGreeting(address, nil)

	// Without the Job, nothing ends a permission that this brings back.
	release.kubectl(must.Get(r.template(chartFolder, release.namespace, correct, "--skip-tests")), "delete", "--filename=-")
	release.awaitNoPods()
	must.Do(apply(correct.with("firstStartJob=false,journal.token=gitpos")))
	release.awaitRefusedStart(emptyJournal)

	release.kubectl("", "delete", "statefulset", fullName)
	release.awaitNoPods()
}

// confirmationIn returns the value that a refusal offers as the way to go ahead.
func confirmationIn(refusal error) string {
	expectRefusal("a change that needs a confirmation", refusal, ".replaces=")
	return regexp.MustCompile(`\w+\.replaces=[\w-]+`).FindString(refusal.Error())
}

// permission sees that the right to create a store ends by itself, or else with the first upgrade, and that no rollback returns it.
func (r *run) permission() {
	release := r.newRelease("permission")
	release.install(plainMembers.with(release.ownDatabase()...).with("replicas=1,journal.token=permission"))
	release.awaitEndOfPermission()

	// This is what --rollback-on-failure does after a first upgrade that fails. The Job of revision 1 must not hide the result.
	must.Do(release.tryUpgrade("image.repository=missing"))
	release.kubectl("", "create", "quota", "no-pods", "--hard=pods=0")
	must.Get(r.helm(nil, "rollback", releaseName, "1", "--namespace", release.namespace))
	expect(!release.mayCreate(), "the rollback has brought the permission back")

	// This one may fail on the Job, which cannot be replaced, after it has replaced other objects.
	_, err := r.helm(nil, "rollback", releaseName, "1", "--namespace", release.namespace, "--force-replace", "--server-side=false")
	expect(!release.mayCreate(), "the forced rollback has brought the permission back; its error: %v", err)
	must.Get(r.helm(nil, "uninstall", releaseName, "--namespace", release.namespace, "--keep-history"))
	must.Get(r.helm(nil, "rollback", releaseName, "1", "--namespace", release.namespace))
	expect(!release.mayCreate(), "the rollback of the uninstallation has brought the permission back")
	release.uninstall()
	release.kubectl("", "delete", "quota", "no-pods")

	for _, end := range []func(){
		func() { release.follow(manual.Block("end-permission")) },
		func() {
			must.Do(release.tryUpgrade())
			must.Get(r.helm(nil, "rollback", releaseName, "1", "--namespace", release.namespace))
		},
	} {
		release.install(release.values.with("firstStartJob=false"))
		expect(release.mayCreate(), "a new installation has no permission")
		expect(!strings.Contains(release.kubectl("", "get", "roles"), fullName), "there is a Role without the Job")
		end()
		expect(!release.mayCreate(), "the pods may still create a store")
		release.uninstall()
	}

	release.install(release.values.with("metrics.service.enabled=false"))
	_, err = r.helm(nil, "test", releaseName, "--namespace", release.namespace, "--timeout=15s")
	expect(err != nil, "the test passes while the permission lasts")
	release.uninstall()

	// A claim that was made by hand has no label by which to tell that a release has used it.
	release.createClaim("data-" + fullName + "-0")
	for _, create := range []string{"journal.create=false", "journal.create=true"} {
		release.startInstall(chartFolder, plain.with("image.repository=missing", create))
		expect(!release.mayCreate(), "an installation on a claim that has had a store may create one")
		release.uninstall()
	}
}

// mayCreate tells what a server would be told that started now.
func (r *release) mayCreate() bool {
	has := func(suffix string) bool {
		return r.kubectl("", "get", "configmap", fullName+suffix, "--ignore-not-found", "--output=name") != ""
	}
	return has("-permission") && !has("-created")
}

func (r *release) awaitEndOfPermission() {
	r.await("the permission to create a store to end", func() (bool, string) { return !r.mayCreate(), "" })
}

// omissions are upgrades that forget a value. No pod is needed, because the chart looks only at the StatefulSet.
func (r *run) omissions() {
	release := r.newRelease("omissions")
	release.values = plain.with("image.repository=missing,persistence.size=1.5Gi,archive.claimName=backups,archive.retention=30d,encryption.secretName=keys")
	must.Get(r.helm(release.values, "install", releaseName, chartFolder, "--namespace", release.namespace))
	must.Do(release.tryUpgrade())

	for change, words := range map[string]string{
		"archive.claimName=,archive.retention=": "repeat archive.url or archive.claimName",
		"archive.claimName=other":               "repeat archive.url or archive.claimName",
		"archive.retention=":                    "to 30d as before",
		"encryption.secretName=":                "repeat encryption.secretName",
		"persistence.size=2Gi":                  "keep persistence.size=1536Mi",
		"persistence.storageClassName=fast":     "keep persistence.storageClassName",
	} {
		expectRefusal(change, release.tryUpgrade(change), words)
	}

	for _, change := range []string{"archive.claimName=,archive.url=az://backups?account=a", "encryption.secretName="} {
		release.values = release.values.with(change, confirmationIn(release.tryUpgrade(change)))
		must.Do(release.tryUpgrade())
	}

	// Credentials are no part of an archive's identity, and the old confirmation does not cover the next change.
	must.Do(release.tryUpgrade("archive.credentialsSecret.name=azure,archive.retention=7d"))
	expectRefusal("another bucket", release.tryUpgrade("archive.url=az://backups?account=b"), "add archive.replaces=")
	release.uninstall()
}

// namesake installs the same values in a second namespace. Its pods join the store, and must not end those of the first.
func (r *run) namesake() {
	r.site.Database().Create("namesake")
	same := plainMembers.with(inDatabase("namesake")...).with("replicas=1,journal.token=namesake")
	releases := []*release{r.newRelease("production"), r.newRelease("staging")}
	for _, release := range releases {
		release.createDatabaseSecret()
		release.install(same)
	}

	r.putAndGet(clientAddress("production"), nil)
	r.expectGreeting(clientAddress("staging"), nil)
	for _, release := range releases {
		release.expectCleanStops()
		release.uninstall()
	}
}

const emptyJournal = "holds no cluster with the token"

// awaitRefusedStart waits until a pod has ended with these words, and the Service has only the other pods.
func (r *release) awaitRefusedStart(words string) {
	r.await("a pod to end with "+words, func() (bool, string) {
		pods := r.servers()
		refused := slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return !isReady(pod) && strings.Contains(r.output(pod), words) })
		return refused && r.serves(slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return !isReady(pod) })), ""
	})
}
