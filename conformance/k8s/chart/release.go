package chart

import (
	"crypto/tls"
	"fmt"
	"log"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
)

// release is one release of the chart, in a namespace of its own.
type release struct {
	*run
	namespace string
	// values are those of the last installation or upgrade that Helm has accepted.
	values values
}

// shortWaits suits a DNS without a cache. The delay before a pod stops stays the default.
var shortWaits = quickProbes.with("minReadySeconds=3")

const servers = "app.kubernetes.io/name=meridian"

// newRelease makes a namespace that admits only pods of the strictest Pod Security Standard.
func (r *run) newRelease(namespace string) *release {
	labels := map[string]string{"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"}
	object := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace, Labels: labels}}
	must.Get(r.cluster.CoreV1().Namespaces().Create(r.ctx, object, metav1.CreateOptions{}))
	r.await("the default service account", func() (bool, string) {
		_, err := r.cluster.CoreV1().ServiceAccounts(namespace).Get(r.ctx, "default", metav1.GetOptions{})
		return err == nil, fmt.Sprint(err)
	})
	return &release{run: r, namespace: namespace}
}

// await adds the state of the pods to a failure.
func (r *release) await(what string, done func() (bool, string)) {
	if err := must.Try(func() { r.run.await(what+" in "+r.namespace, done) }); err != nil {
		logs, _ := r.command("", "kubectl", "logs", "--namespace", r.namespace, "--selector", servers, "--prefix", "--tail=3")
		must.Do(fmt.Errorf("%w\n%s%s", err, r.cluster.Describe(r.namespace), logs))
	}
}

func (r *release) install(v values) {
	r.startInstall(chartFolder, v)
	r.awaitRollout()
}

func (r *release) startInstall(chart string, v values) {
	r.values = shortWaits.with(v...)
	must.Get(r.helm(r.values, "install", releaseName, chart, "--namespace", r.namespace))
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

// awaitRollout waits until all pods are the newest, and the Service leads to them.
func (r *release) awaitRollout() {
	r.await("the rollout", func() (bool, string) {
		set := must.Get(r.cluster.AppsV1().StatefulSets(r.namespace).Get(r.ctx, fullName, metav1.GetOptions{}))
		status := set.Status
		wanted := *set.Spec.Replicas
		if status.ObservedGeneration != set.Generation || status.Replicas != wanted || status.UpdatedReplicas != wanted || status.AvailableReplicas != wanted {
			return false, status.String()
		}

		pods := r.servers()
		if len(pods) != int(wanted) || slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return !isReady(pod) }) {
			return false, "not all pods are ready"
		}
		return r.serves(pods), "the Service lags"
	})
}

// serves tells whether the Service has exactly these pods, and kube-proxy on every node leads to one.
func (r *release) serves(pods []corev1.Pod) bool {
	wanted, listed := map[string]bool{}, map[string]bool{}
	for _, pod := range pods {
		wanted[pod.Status.PodIP] = true
	}
	selector := metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=" + fullName}
	for _, slice := range must.Get(r.cluster.DiscoveryV1().EndpointSlices(r.namespace).List(r.ctx, selector)).Items {
		for _, endpoint := range slice.Endpoints {
			if *endpoint.Conditions.Ready {
				listed[endpoint.Addresses[0]] = true
			}
		}
	}
	return maps.Equal(wanted, listed) && (len(pods) == 0 || r.acceptsEverywhere(clientAddress(r.namespace)))
}

// servers are the pods of the StatefulSet, by their names.
func (r *release) servers() []corev1.Pod {
	return must.Get(r.cluster.CoreV1().Pods(r.namespace).List(r.ctx, metav1.ListOptions{LabelSelector: servers})).Items
}

func isReady(pod corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// serverIDs tell whether pods have been replaced.
func (r *release) serverIDs() map[string]bool {
	ids := map[string]bool{}
	for _, pod := range r.servers() {
		ids[string(pod.UID)] = true
	}
	return ids
}

// output is the log of the pod's server, or of its last run while it waits for a restart. It is empty before the first.
func (r *release) output(pod corev1.Pod) string {
	text, _ := r.cluster.CoreV1().Pods(r.namespace).GetLogs(pod.Name, &corev1.PodLogOptions{Container: "meridian"}).DoRaw(r.ctx)
	return string(text)
}

// scaleAndRoll goes from three pods to four, to two, and to another image, while clients write through the Service.
func (r *release) scaleAndRoll(config *tls.Config) {
	clients := r.startTraffic(clientAddress(r.namespace), config)
	r.upgrade("replicas=4")
	r.upgrade("replicas=2")

	before := r.serverIDs()
	r.upgrade("image.tag=next")
	for id := range r.serverIDs() {
		expect(!before[id], "the pod %s was not replaced", id)
	}

	clients.finish()
	r.expectCleanStops()
}

// expectCleanStops finds a server that has crashed at some time, or at its deletion has ended with an error or had to be killed.
func (r *release) expectCleanStops() {
	for _, seen := range r.lastSeen.Range {
		pod := seen.(*corev1.Pod)
		if pod.Namespace != r.namespace || pod.Spec.Containers[0].Name != "meridian" {
			continue
		}
		for _, status := range pod.Status.ContainerStatuses {
			ended := status.State.Terminated
			expect(status.RestartCount == 0 && (ended == nil || ended.ExitCode == 0), "%s did not run and stop cleanly: %s", pod.Name, status.String())
		}
	}
}

// deletePods deletes all servers at once, and waits for their successors.
func (r *release) deletePods() {
	r.kubectl("", "delete", "pods", "--selector", servers, "--timeout=5m")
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
	r.await("the pods to end", func() (bool, string) { return len(r.servers()) == 0, "" })
}

func (r *release) kubectl(input string, arguments ...string) string {
	return must.Get(r.command(input, "kubectl", append([]string{"--namespace", r.namespace}, arguments...)...))
}

// follow runs a block of the manual in a folder of its own, with the release's namespace as the current one.
func (r *release) follow(commands string, variables ...string) string {
	return must.Get(r.tryFollow(commands, variables...))
}

func (r *release) tryFollow(commands string, variables ...string) (string, error) {
	const prepare = `cd "$(mktemp -d "$1/operator-XXXX")"
ln -s "$2" deploy
cp "$KUBECONFIG" kubeconfig
export KUBECONFIG=$PWD/kubeconfig
kubectl config set-context --current --namespace "$3"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
`
	script := prepare + strings.ReplaceAll(commands, "NAMESPACE", r.namespace)
	arguments := append(variables, "bash", "-e", "-c", script, "bash", r.site.Dir, inRepository("deploy"), r.namespace)
	return r.command("", "env", arguments...)
}

func (r *release) secret(name string) secret {
	var data secret
	r.await("the Secret "+name, func() (bool, string) {
		found, err := r.cluster.CoreV1().Secrets(r.namespace).Get(r.ctx, name, metav1.GetOptions{})
		data = found.Data
		return err == nil, fmt.Sprint(err)
	})
	return data
}
