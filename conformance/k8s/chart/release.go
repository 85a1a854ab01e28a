package chart

import (
	"crypto/tls"
	"fmt"
	"log"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
)

// release is one release of the chart, in a namespace of its own.
type release struct {
	*cluster
	namespace string
	// values are those of the last installation or upgrade that Helm has accepted.
	values values
}

// shortWaits lets an upgrade go on as soon as the judge's DNS has caught up. The delay before a pod stops stays the default.
var shortWaits = quickProbes.with(fmt.Sprint("minReadySeconds=", lag.Seconds()+1))

// newRelease makes a namespace that admits only pods of the strictest Pod Security Standard.
func (r *run) newRelease(namespace string) *release {
	c := r.cluster()
	labels := map[string]string{"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"}
	must.Get(c.client.CoreV1().Namespaces().Create(r.ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace, Labels: labels}}, metav1.CreateOptions{}))
	r.await("the default service account", func() (bool, string) {
		_, err := c.client.CoreV1().ServiceAccounts(namespace).Get(r.ctx, "default", metav1.GetOptions{})
		return err == nil, fmt.Sprint(err)
	})
	return &release{cluster: c, namespace: namespace}
}

func (r *release) install(v values) {
	r.values = shortWaits.with(v...)
	must.Get(r.helm(r.values, "install", releaseName, chartFolder, "--namespace", r.namespace))
	r.awaitRollout()
}

// tryUpgrade does not wait, and does not keep the changes for later upgrades.
func (r *release) tryUpgrade(changes ...string) error {
	_, err := r.helm(r.values.with(changes...), "upgrade", releaseName, chartFolder, "--namespace", r.namespace)
	return err
}

func (r *release) upgrade(changes ...string) {
	log.Printf("%s: helm upgrade %s", r.namespace, strings.Join(changes, " "))
	must.Do(r.tryUpgrade(changes...))
	r.values = r.values.with(changes...)
	r.awaitRollout()
}

// awaitRollout waits until all pods are the newest, and the Services have them as their only endpoints.
func (r *release) awaitRollout() {
	r.await("the rollout in "+r.namespace, func() (bool, string) {
		set := must.Get(r.client.AppsV1().StatefulSets(r.namespace).Get(r.ctx, fullName, metav1.GetOptions{}))
		status := set.Status
		wanted := *set.Spec.Replicas
		if status.ObservedGeneration != set.Generation || status.Replicas != wanted || status.UpdatedReplicas != wanted || status.AvailableReplicas != wanted {
			return false, status.String()
		}

		addresses := r.serverAddresses()
		for _, suffix := range []string{"", "-metrics"} {
			if len(addresses) != int(wanted) || !r.proxies.serves(serviceName(fullName+suffix, r.namespace), addresses) {
				return false, "the Services lag"
			}
		}
		return true, ""
	})
}

// serverAddresses also tell whether pods have been replaced, because no address is used twice.
func (r *release) serverAddresses() map[string]bool {
	addresses := map[string]bool{}
	for _, pod := range r.kubelet.podsIn(r.namespace) {
		if pod.Manifest.Spec.Containers[0].Name == "meridian" {
			addresses[pod.Address] = true
		}
	}
	return addresses
}

// scaleAndRoll goes from three pods to four, to two, and to another image, while clients write through the Service.
func (r *release) scaleAndRoll(config *tls.Config) {
	clients := r.startTraffic(clientAddress(r.namespace), config)
	r.upgrade("replicas=4")
	r.upgrade("replicas=2")

	before := r.serverAddresses()
	r.upgrade("image.tag=next")
	for address := range r.serverAddresses() {
		expect(!before[address], "the pod at %s was not replaced", address)
	}

	clients.finish(r.ctx)
	must.Do(r.kubelet.uncleanStop(r.namespace))
}

// deletePods deletes all servers at once, and waits for their successors.
func (r *release) deletePods() {
	r.kubectl("", "delete", "pods", "--selector=app.kubernetes.io/name=meridian", "--timeout=5m")
	r.awaitRollout()
}

func (r *release) test() {
	must.Get(r.helm(nil, "test", releaseName, "--namespace", r.namespace))
}

func (r *release) uninstall() {
	must.Get(r.helm(nil, "uninstall", releaseName, "--namespace", r.namespace))
	r.awaitNoPods()
}

func (r *release) awaitNoPods() {
	r.await("the pods to end", func() (bool, string) { return len(r.kubelet.podsIn(r.namespace)) == 0, "" })
}

func (r *release) kubectl(input string, arguments ...string) string {
	return must.Get(r.command(input, "kubectl", append(arguments, "--namespace", r.namespace)...))
}

func (r *release) secret(name string) secret {
	var data secret
	r.await("the Secret "+name, func() (bool, string) {
		found, err := r.client.CoreV1().Secrets(r.namespace).Get(r.ctx, name, metav1.GetOptions{})
		data = found.Data
		return err == nil, fmt.Sprint(err)
	})
	return data
}

const claim = `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
`

func (r *release) createClaim(name string) {
	r.kubectl(fmt.Sprintf(claim, name), "apply", "--filename=-")
}
