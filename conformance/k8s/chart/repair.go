package chart

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/process"
)

// lostEntries is the exit code of a server whose database has lost what it has applied.
const lostEntries = 3

// repair follows the manual after the database has gone back in time, when the last writes exist only in the pods' emptyDirs.
func (r *run) repair() {
	cluster := r.newRelease("repair")
	cluster.install(plainMembers.with(cluster.ownDatabase()...).with("journal.token=repair"))
	address := clientAddress(cluster.namespace)
	cluster.loseWrites(func() {
		r.putAndGet(address, nil)
		for _, pod := range cluster.servers() {
			r.expectGreeting(pod.Status.PodIP+":2379", nil)
		}
	})
	cluster.expectNoEviction()
	cluster.repairFirstPod()
	r.expectGreeting(address, nil)
	cluster.uninstall()

	// A host's catalogue has other flags than the host, and the archive's claim is mounted by a subPath.
	service := r.newRelease("repair-hosts")
	service.createClaim("backups")
	service.install(service.ownDatabase().with("mode=hosts,replicas=1,shutdownDelaySeconds=0,journal.token=mended,certManager.enabled=true,archive.claimName=backups"))
	var client *tls.Config
	service.loseWrites(func() { client = service.createAccount("late") })
	service.expectNoRestore()
	service.repairFirstPod()
	r.putAndGet(clientAddress(service.namespace), client)
	service.uninstall()
}

// loseWrites puts back a dump of the database from before the writes, and waits until every pod has ended for that reason.
func (r *release) loseWrites(write func()) {
	dump := r.site.Path(r.namespace + ".sql")
	connection := r.site.Database().Superuser(r.namespace)
	must.Get(process.Run(r.ctx, "pg_dump", append(connection, "--clean", "--file", dump)...))
	write()

	// The servers' transactions can deadlock with this one.
	r.await("the dump to be put back", func() (bool, string) {
		_, err := process.Run(r.ctx, "psql", append(connection, "--single-transaction", "--set=ON_ERROR_STOP=1", "--file", dump)...)
		return err == nil, fmt.Sprint(err)
	})
	r.await("the pods to end with exit code 3", func() (bool, string) {
		goesOn := func(pod corev1.Pod) bool {
			last := pod.Status.ContainerStatuses[0].LastTerminationState.Terminated
			return last == nil || last.ExitCode != lostEntries
		}
		return !slices.ContainsFunc(r.servers(), goesOn), ""
	})
}

// expectNoEviction sees that the draining of a node would not take a pod's folder away now.
func (r *release) expectNoEviction() {
	r.await("the budget to see that no pod is ready", func() (bool, string) {
		status := must.Get(r.cluster.PolicyV1().PodDisruptionBudgets(r.namespace).Get(r.ctx, fullName, metav1.GetOptions{})).Status
		return status.CurrentHealthy == 0, status.String()
	})
	eviction := &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: fullName + "-0", Namespace: r.namespace}}
	err := r.cluster.PolicyV1().RESTClient().Post().AbsPath("/api/v1/namespaces", r.namespace, "pods", eviction.Name, "eviction").
		Body(eviction).MaxRetries(0).Do(r.ctx).Error()
	expect(apierrors.IsTooManyRequests(err), "the eviction of a pod with the last copy was not refused: %v", err)
}

// expectNoRestore is for a release whose pods have a store in their folders.
func (r *release) expectNoRestore() {
	_, err := r.tryFollow(manual.Block("restore"))
	expectRefusal("a restore over the pods' own state", err, "may have later writes than the archive")

	claim := "data-" + fullName + "-7"
	r.createClaim(claim)
	_, err = r.tryFollow(manual.Block("restore"))
	expectRefusal("a restore beside the claim of a former pod", err, "no pod has the claim "+claim)
	r.kubectl("", "delete", "pvc", claim)
}

func (r *release) repairFirstPod() {
	r.runScript("--keep=member: goes on", "deploy/helm/repair.sh NAMESPACE "+fullName+"-0")
	r.runScript("repaired:", manual.Block("repair"))
	r.awaitRollout()
}

// runScript runs a call of recover.sh, whose output must have these words. As the manual says, it does so again if the server that is
// being restarted had the folder at that moment.
func (r *release) runScript(words, call string) {
	for attempt := 1; ; attempt++ {
		output, err := r.tryFollow(call)
		result := fmt.Sprint(output, err)
		if strings.Contains(result, words) {
			return
		}
		expect(attempt < 5 && strings.Contains(result, "in use"), "%s in %s has not said %q:\n%s", call, r.namespace, words, result)
	}
}
