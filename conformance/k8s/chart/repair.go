package chart

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pods"
	"conformance/harness/process"
)

// lostEntries is the exit code of a server whose database has lost what it has applied.
const lostEntries = 3

// repair follows the manual after the database has gone back in time, when the last writes exist only in the pods' emptyDirs.
func (r *run) repair() {
	cluster := r.newRelease("repair")
	cluster.createSecrets(cluster.namespace, r.postgres().secrets)
	cluster.install(plainMembers.with(r.postgres().values...).with("journal.token=repair"))
	address := clientAddress(cluster.namespace)
	cluster.loseWrites(func() {
		r.putAndGet(address, nil)
		for pod := range cluster.serverAddresses() {
			r.expectGreeting(pod+":2379", nil)
		}
	})
	cluster.expectNoEviction()
	cluster.repairFirstPod()
	r.expectGreeting(address, nil)
	cluster.uninstall()

	// A host's catalogue has other flags than the host, and the archive's claim is mounted by a subPath.
	service := r.newRelease("repair-hosts")
	service.createSecrets(service.namespace, r.postgres().secrets)
	service.createClaim("backups")
	service.install(r.postgres().values.with("mode=hosts,replicas=1,shutdownDelaySeconds=0,journal.token=mended,certManager.enabled=true,archive.claimName=backups"))
	admin := clientTLS(service.secret(fullName + "-admin-client"))
	var client *tls.Config
	service.loseWrites(func() { client = r.createAccount(service.namespace, admin, "late") })
	service.repairFirstPod()
	r.putAndGet(clientAddress(service.namespace), client)
	service.uninstall()
}

// loseWrites puts back a dump of the database from before the writes, and waits until every pod has ended for that reason.
func (r *release) loseWrites(write func()) {
	dump := r.path("dump.sql")
	connection := []string{"--host", r.path("meridian-postgres-" + postgresPort), "--port", postgresPort, "--username=postgres", "--dbname=meridian"}
	must.Get(process.Run(r.ctx, "pg_dump", append(connection, "--clean", "--file", dump)...))
	write()

	// The servers' transactions can deadlock with this one.
	r.await("the dump to be put back", func() (bool, string) {
		_, err := process.Run(r.ctx, "psql", append(connection, "--single-transaction", "--set=ON_ERROR_STOP=1", "--file", dump)...)
		return err == nil, fmt.Sprint(err)
	})
	r.await("the pods to end with exit code 3", func() (bool, string) {
		goesOn := func(pod *pods.Pod) bool { return pod.Containers()[0].ExitCode != lostEntries }
		return !slices.ContainsFunc(r.kubelet.podsIn(r.namespace), goesOn), ""
	})
}

// expectNoEviction sees that the draining of a node would not take a pod's folder away now.
func (r *release) expectNoEviction() {
	r.await("the budget to see that no pod is ready", func() (bool, string) {
		status := must.Get(r.client.PolicyV1().PodDisruptionBudgets(r.namespace).Get(r.ctx, fullName, metav1.GetOptions{})).Status
		return status.CurrentHealthy == 0, status.String()
	})
	eviction := &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: fullName + "-0", Namespace: r.namespace}}
	err := r.client.PolicyV1().RESTClient().Post().AbsPath("/api/v1/namespaces", r.namespace, "pods", eviction.Name, "eviction").
		Body(eviction).MaxRetries(0).Do(r.ctx).Error()
	expect(apierrors.IsTooManyRequests(err), "the eviction of a pod with the last copy was not refused: %v", err)
}

func (r *release) repairFirstPod() {
	r.runRepair("--keep=member: goes on")
	r.runRepair("repaired:", "--keep=member")
	r.awaitRollout()
}

// runRepair runs the chart's script, and then the container that it has added, until that prints the words. It fails whenever the
// restarted server has the folder at that moment.
func (r *release) runRepair(words string, flags ...string) {
	name := fullName + "-0"
	all := r.kubelet.podsIn(r.namespace)
	pod := all[slices.IndexFunc(all, func(pod *pods.Pod) bool { return pod.Manifest.Name == name })]

	script := process.Command(r.ctx, inRepository("deploy/helm/repair.sh"), append([]string{r.namespace, name}, flags...)...)
	script.Env = append(script.Env, "HOME="+r.path("home"), "KUBECONFIG="+r.path("kubernetes", "admin.kubeconfig"),
		"PATH="+filepath.Dir(options.Tool("kubectl"))+":"+os.Getenv("PATH"))
	output, err := script.CombinedOutput()
	expect(err == nil, "repair.sh: %v: %s", err, output)

	added := must.Get(r.client.CoreV1().Pods(r.namespace).Get(r.ctx, name, metav1.GetOptions{})).Spec.EphemeralContainers
	r.await("meridian repair", func() (bool, string) {
		output, err := pod.RunEphemeral(r.ctx, added[len(added)-1])
		return err == nil && strings.Contains(output, words), fmt.Sprint(err, output)
	})
}
