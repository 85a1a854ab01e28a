package controller

// Installs and runs the controller, and judges it as a process.

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
)

const role = `
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: controller}
rules:
`

const serviceAccount = `
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: controller, namespace: default}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: controller}
subjects: [{kind: ServiceAccount, name: controller, namespace: default}]
`

const kubeconfig = `
apiVersion: v1
kind: Config
current-context: judge
clusters: [{name: judge, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: judge, user: {token: %q}}]
contexts: [{name: judge, context: {cluster: judge, user: judge}}]
`

const (
	// often makes the controller notice soon what only a comparison shows.
	often = "--resync-interval=1s"
	// seldom leaves all work to its watches and timers.
	seldom = "--resync-interval=1h"
)

// controller is one copy of the program.
type controller struct {
	process *process.Process
	health  string
}

func chartFile(name string) string {
	return filepath.Join(options.Root(), "../deploy/helm/meridian/files", name)
}

// install starts the controller before its CRD exists, as may happen when both are applied at once.
func (r *run) install(flags ...string) {
	r.apply(role + string(must.Get(os.ReadFile(chartFile("controller-rules.yaml")))) + serviceAccount)
	token := strings.TrimSpace(r.kubectl("create token controller --duration=24h"))
	config := fmt.Sprintf(kubeconfig, r.cluster.url, r.cluster.authority.Path("ca.crt"), token)
	must.Do(os.WriteFile(r.path("kubeconfig"), []byte(config), 0o600))

	r.controller = r.launchController("controller", r.hosts[0], flags...)
	r.awaitProbe("/readyz", http.StatusServiceUnavailable, "cannot list Accounts")
	r.awaitProbe("/livez", http.StatusOK, "ok")

	r.kubectl("apply -f " + chartFile("account-crd.yaml"))
	r.awaitProbe("/readyz", http.StatusOK, "ok")
	r.await("kubectl to know Accounts", func() { r.kubectl("get accounts") })
}

func (r *run) launchController(name string, h *host, flags ...string) *controller {
	health := freeAddress()
	args := slices.Concat(r.adminFlags(h, "controller"), []string{"--listen-health=" + health}, flags)
	spec := process.Spec{Name: name, Binary: r.binary, Args: args, Env: []string{"KUBECONFIG=" + r.path("kubeconfig")}}
	return &controller{process: r.start(spec), health: health}
}

// stopController checks that SIGTERM ends it with 0. It has set up its signals once it answers a probe.
func (r *run) stopController() {
	r.awaitProbe("/livez", http.StatusOK, "ok")
	must.Do(r.controller.process.Stop(process.Patient(10 * time.Second)))
}

func (r *run) startController() { r.controller = r.launchController("controller", r.hosts[0], often) }

func (r *run) restartController() {
	r.stopController()
	r.startController()
}

func (r *run) awaitProbe(path string, status int, text string) {
	client := http.Client{Timeout: limit}
	r.await(fmt.Sprintf("%s to answer %d", path, status), func() {
		response := must.Get(client.Get("http://" + r.controller.health + path))
		defer response.Body.Close()
		expectText(string(must.Get(io.ReadAll(response.Body))), text)
		expectEqual("the status", response.StatusCode, status)
	}, r.controller.process)
}

func (r *run) wrongFlags() {
	// Each takes the place of the flag of its name.
	for wrong, want := range map[string]string{
		"--admin=" + r.hosts[0].admin + "/v1":                              "without a path",
		"--admin=" + strings.Replace(r.hosts[0].admin, "https", "http", 1): "begin it with https://",
		"--admin-cacert=" + r.path("missing.crt"):                          "missing.crt: No such file",
		"--admin-key=" + r.admins.Path("operator.key"):                     "does not fit --admin-cert",
		"--server-ca-file=" + r.admins.Path("api.key"):                     "it has no certificate",
		"--resync-interval=0s":                                             "from 1s to 1h",
		"--endpoints=etcd:2379":                                            "write URLs",
	} {
		name, _, _ := strings.Cut(wrong, "=")
		args := slices.DeleteFunc(r.adminFlags(r.hosts[0], "controller"), func(flag string) bool { return strings.HasPrefix(flag, name+"=") })

		// The file does not exist yet, so a controller that took the flags would end too, and find no other cluster.
		command := process.Command(r.ctx, r.binary, append(args, wrong)...)
		command.Env = append(command.Env, "KUBECONFIG="+r.path("kubeconfig"), "KUBERNETES_SERVICE_HOST=")
		said, err := command.CombinedOutput()
		expect(err != nil, "%s is accepted", wrong)
		expectText(string(said), want)
	}
}

// ownCertificate replaces the files with those of a client that the hosts do not admit, which shows that the new ones are used.
func (r *run) ownCertificate() {
	must.Do(r.admins.Issue("controller", pki.Certificate{CommonName: "stranger"}))
	r.awaitUnavailable("shop")

	must.Do(r.admins.Issue("controller", pki.Certificate{CommonName: "controller"}))
	r.awaitReady("shop")
}
