package controller

// Something is away, wrong or killed.

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

func (r *run) awaitUnavailable(name string) {
	account := r.awaitCondition(name, metav1.ConditionUnknown, "ServiceUnavailable")
	expectText(account.condition("Ready").Message, "--admin")
}

func (r *run) serviceAway() {
	r.apply(manifest("waiting", "deletionPolicy: Erase") + manifest("spared", "deletionPolicy: Erase"))
	r.awaitReady("waiting")
	r.awaitReady("spared")
	secret := r.secret("blog")

	must.Do(r.hosts[0].process.Stop(process.Patient(limit)))
	r.awaitUnavailable("blog")
	r.awaitProbe("/readyz", http.StatusServiceUnavailable, "the admin API")
	r.awaitProbe("/livez", http.StatusOK, "ok")

	// A deletion waits for the service, unless its policy is taken back.
	r.kubectl("delete account waiting spared --wait=false")
	r.awaitUnavailable("waiting")
	r.apply(manifest("spared", "deletionPolicy: Retain") + manifest("late"))
	r.kubectl("wait --for=delete account/spared --timeout=90s")

	r.startHost(r.hosts[0])
	r.awaitReady("late")
	r.kubectl("delete account late")
	r.awaitReady("blog")
	r.kubectl("wait --for=delete account/waiting --timeout=90s")
	r.expectNoAccount(r.hosts[0], "waiting")
	expectEqual("the state of the spared account", r.show("spared").State, "new")
	expectEqual("the version of the Secret", r.secret("blog").ResourceVersion, secret.ResourceVersion)
}

func (r *run) clusterAway() {
	r.cluster.process.Kill()
	r.awaitProbe("/readyz", http.StatusServiceUnavailable, "cannot list Accounts")

	r.cluster.process = r.start(r.cluster.spec)
	r.awaitServer(r.cluster)
	r.declare("afterwards")
	r.awaitPasses("blog")
}

// otherService is a host with files and the operator's own certificate.
func (r *run) otherService() {
	authority := must.Get(pki.New(r.path("servers"), "servers"))
	must.Do(authority.Issue("host", pki.Certificate{CommonName: "host"}))
	other := r.newHost("other", "--cert-file="+authority.Path("host.crt"), "--key-file="+authority.Path("host.key"))
	byName := strings.Replace(other.endpoint, "127.0.0.1", "localhost", 1)
	secret := r.secret("blog")

	r.stopController()
	r.controller = r.launchController("controller", other, often, "--endpoints="+byName, "--server-ca-file="+authority.Path("ca.crt"))
	expectText(r.awaitProblem("blog", "Vanished"), "check the controller's --admin")
	r.expectNoAccount(other, "blog")

	r.declare("elsewhere")
	entries := r.secret("elsewhere").Data
	expectEqual("the endpoints", string(entries["endpoints"]), byName)
	r.put(entries, "by the operator's CA")
	r.kubectl("delete account elsewhere")

	r.restartController()
	r.awaitReady("blog")
	expectEqual("the version of the Secret", r.secret("blog").ResourceVersion, secret.ResourceVersion)
}

// kills has two controllers create and then erase accounts, and kills both at random moments. In the end each account must have been
// created once, and each Secret must open its own.
func (r *run) kills(count int) {
	const accountsPerKill = 2
	batches := make([][]string, count/2)
	for i := range batches {
		for j := range accountsPerKill {
			batches[i] = append(batches[i], fmt.Sprintf("tenant-%d-%d", i, j))
		}
	}

	// They are killed soon after the service has done a step, and so mostly before Kubernetes has its result. The pause only varies
	// that moment.
	twin := r.launchController("twin", r.hosts[0], seldom)
	killAfter := func(message, account string) {
		r.await(account+" in the host's log", func() { expect(r.logged(message, account) > 0, "%q is missing", message) })
		process.Pause(r.ctx, time.Duration(r.random.IntN(30))*time.Millisecond)
		for _, victim := range []*process.Process{r.controller.process, twin.process} {
			expectEqual("the failure of a controller", victim.Failure(), "")
			victim.Kill()
		}
		r.controller = r.launchController("controller", r.hosts[0], seldom)
		twin = r.launchController("twin", r.hosts[0], seldom)
	}

	var all []string
	steps := []string{"created an account", "issued a client certificate"}
	for i, batch := range batches {
		manifests := ""
		for _, name := range batch {
			manifests += manifest(name, "deletionPolicy: Erase", secretField(name))
		}
		r.apply(manifests)
		killAfter(steps[i%len(steps)], batch[0])
		all = append(all, batch...)
	}
	for _, name := range all {
		expectEqual("the id of "+name, r.awaitReady(name).Status.ID, r.show(name).ID)
		secret := r.secret(name)
		expectEqual("the issuer for "+name, certificate(secret).Issuer.CommonName, "Meridian account "+r.resource(name).Status.ID)
		r.expectValue(secret.Data, "")
	}

	for _, batch := range batches {
		r.kubectl("delete account --wait=false " + strings.Join(batch, " "))
		killAfter("gave up an account's data", batch[0])
	}
	r.await("the resources to go", func() {
		left := r.kubectl("get accounts")
		expect(!strings.Contains(left, "tenant-"), "%s", left)
	})
	for _, name := range all {
		r.expectNoAccount(r.hosts[0], name)
		expectEqual("the number of creations of "+name, r.logged("created an account", name), 1)
	}
	twin.process.Kill()
	r.restartController()
}
