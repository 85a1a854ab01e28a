package chart

import (
	"crypto/tls"
	"os"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"

	"conformance/harness/must"
	"conformance/harness/nodes"
	"conformance/harness/pki"
)

// ownCertificates gives the release the Secret "store-tls" from a CA of the operator's, and returns a client's configuration.
func (r *release) ownCertificates() *tls.Config {
	authority := must.Get(pki.New(r.site.Path("operator", r.namespace), "operator"))
	r.createSecrets(r.namespace, map[string]secret{"store-tls": issue(authority, "server", pki.Certificate{Names: []string{fullName + "." + r.namespace + ".svc"}})})
	return clientTLS(issue(authority, "root", pki.Certificate{CommonName: "root"}))
}

// clientPod is a job that was written for etcd's image.
const clientPod = `apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  restartPolicy: OnFailure
  securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
  volumes: [{name: tls, secret: {secretName: store-meridian-client-root}}]
  containers:
    - name: client
      image: ` + nodes.KubeadmImage + `
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: tls, mountPath: /tls}]
      command:
        - /bin/sh
        - -ec
        - umask 077; ETCDCTL_API=3 etcdctl --endpoints https://store-meridian.served.svc:2379 --cacert /tls/ca.crt --cert /tls/tls.crt
          --key /tls/tls.key put "$1" "$(printf '%(%F)T' -1)"
        - job
        - greeting
`

// served installs a server, tests it without waiting for it, and has a pod write to it by the name of its Service.
func (r *run) served() {
	release := r.newRelease("served")
	release.startInstall(chartFolder, values{"certManager.enabled=true,certManager.clients={root}"})
	release.test()
	expect(!release.mayCreate(), "the server may still create a store")

	release.kubectl(clientPod, "apply", "--filename=-")
	release.await("the client's pod to succeed", func() (bool, string) {
		phase := release.kubectl("", "get", "pod/client", "--output=jsonpath={.status.phase}")
		return phase == "Succeeded", phase
	})
	r.expectGreeting(clientAddress(release.namespace), clientTLS(release.secret(fullName+"-client-root")))
	release.uninstall()
}

// single is a server on a file. Its data must outlast an upgrade, every change that would leave it behind, and an uninstallation.
func (r *run) single() {
	release := r.newRelease("single")
	client := release.ownCertificates()
	address := clientAddress(release.namespace)
	release.values = values{"tls.secretName=store-tls"}
	release.follow(manual.Block("single"))
	release.awaitRollout()
	r.putAndGet(address, client)
	release.startWithoutVolume()
	r.expectGreeting(address, client)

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
		{someCluster, "tls.secretName=store-tls", "install a second release"},
		{nil, "mode=hosts", "install a second release"},
		{nil, "persistence.enabled=false", "keep persistence.enabled"},
		{nil, "fullnameOverride=other", "keep nameOverride and fullnameOverride"},
	} {
		expectRefusal(m.change, release.tryUpgrade(m.base.with(m.change)...), m.words)
	}

	release.uninstall()
	release.startInstall(chartFolder, values{"tls.secretName=store-tls"})
	expect(!release.mayCreate(), "an installation on the claim of an earlier one may create a store")
	release.awaitRollout()
	r.expectGreeting(address, client)
	release.uninstall()
}

const emptyVolume = "holds no member"

// startWithoutVolume gives the server an empty folder, as a disk does that is not mounted, and then its data again.
func (r *release) startWithoutVolume() {
	data := r.claimFolder("data-"+fullName+"-0") + "/data"
	r.kubectl("", "scale", "statefulset", fullName, "--replicas=0")
	r.awaitNoPods()
	must.Do(os.Rename(data, data+".away"))
	r.kubectl("", "scale", "statefulset", fullName, "--replicas=1")
	r.awaitRefusedStart(emptyVolume)

	must.Do(os.RemoveAll(data))
	must.Do(os.Rename(data+".away", data))
	r.awaitRollout()
}

// upgradeFromFirstChart checks that the first chart's values give the server the same command today, and that its releases upgrade.
func (r *run) upgradeFromFirstChart() {
	first := r.chartOf(firstChartCommit)
	for _, v := range firstValues {
		was := only[appsv1.StatefulSet](parse(must.Get(r.template(first, "default", v))), "StatefulSet").Spec.Template.Spec.Containers[0].Command
		is := only[appsv1.StatefulSet](r.render(v), "StatefulSet").Spec.Template.Spec.Containers[0].Command
		expect(slices.Equal(was, is), "%v rendered\n%v\nand now render\n%v", v, was, is)
	}

	release := r.newRelease("upgrade")
	client := release.ownCertificates()
	address := clientAddress(release.namespace)
	// The nodes have no image of the first chart's version.
	release.values = quickProbes.with("tls.secretName=store-tls,image.tag=next")
	must.Get(r.helm(release.values, "install", releaseName, first, "--namespace", release.namespace))
	release.awaitRollout()
	r.putAndGet(address, client)

	expectRefusal("a cluster in place of the first chart's server", release.tryUpgrade(someCluster...), "install a second release")

	// With --reuse-values, the templates get the first chart's defaults instead of their own.
	must.Get(r.helm(nil, "upgrade", releaseName, chartFolder, "--namespace", release.namespace, "--reuse-values"))
	release.awaitRollout()
	r.expectGreeting(address, client)
	expect(!release.mayCreate(), "the upgrade has permitted a new store")

	release.createClaim("backups")
	release.upgrade("archive.claimName=backups")
	r.expectGreeting(address, client)
	release.uninstall()
}
