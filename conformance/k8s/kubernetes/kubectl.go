package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/process"
)

// kubectl runs kubectl as the administrator against the cached API server, with arguments that are separated by spaces.
func (r *run) kubectl(args, stdin string) (string, error) {
	ctx, cancel := context.WithTimeout(r.ctx, process.Patient(90*time.Second))
	defer cancel()
	command := process.Command(ctx, r.tool("kubectl"), strings.Fields(args)...)
	command.Env = append(command.Env, r.kubectlEnvironment()...)
	command.Stdin = strings.NewReader(stdin)
	said, err := command.CombinedOutput()
	return string(said), err
}

func (r *run) kubectlEnvironment() []string {
	return []string{"HOME=" + r.dir, "KUBECONFIG=" + r.authority.Path("admin.kubeconfig")}
}

// checkKubectl passes when kubectl succeeds and its output contains want.
func (r *run) checkKubectl(args, stdin, want string) {
	said, err := r.kubectl(args, stdin)
	r.check(err == nil && strings.Contains(said, want), "kubectl "+args, "%q %v", firstLine(said), err)
}

// awaitKubectl is checkKubectl with retries.
func (r *run) awaitKubectl(args, want string) {
	r.eventually(15*time.Second, "kubectl "+args+" shows "+want, func(context.Context) error {
		said, err := r.kubectl(args, "")
		if err == nil && !strings.Contains(said, want) {
			err = fmt.Errorf("it shows %s", firstLine(said))
		}
		return err
	})
}

// kubectlTour runs common kubectl commands.
func (r *run) kubectlTour() {
	applied := func(colour string) string {
		return "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: by-kubectl, namespace: play}\ndata: {colour: " + colour + "}\n"
	}
	r.checkKubectl("version", "", "v1.37")
	r.checkKubectl("auth whoami -o jsonpath={.status.userInfo.username}", "", "conformance-admin")
	r.checkKubectl("apply -f -", applied("red"), "created")
	r.checkKubectl("apply -f -", applied("blue"), "configured")
	r.checkKubectl("apply -f -", applied("blue"), "unchanged")
	r.checkKubectl("apply --server-side --force-conflicts -f -", applied("green"), "serverside-applied")
	// It fails if it sees a difference.
	r.checkKubectl("diff --server-side --force-conflicts -f -", applied("green"), "")
	r.checkKubectl(`-n play patch configmap by-kubectl --type=merge -p {"data":{"shape":"round"}}`, "",
		"patched")
	r.checkKubectl("-n play label configmap by-kubectl kept=no", "", "labeled")
	r.checkKubectl("-n play get configmap by-kubectl -o jsonpath={.data.colour},{.data.shape}", "",
		"green,round")
	r.checkKubectl("-n play create secret generic hidden --from-literal=key=value", "", "created")
	r.checkKubectl("auth can-i create pods", "", "yes")
	r.checkKubectl("get --raw /readyz/etcd", "", "ok")
	r.checkKubectl("-n play delete configmap -l kept=no", "", "deleted")
	said, err := r.kubectl("-n play get configmap by-kubectl --ignore-not-found -o name", "")
	r.check(err == nil && said == "", "kubectl get after delete shows nothing", "%q %v", said, err)
	listed := must.Get(r.plain.CoreV1().ConfigMaps("").List(r.ctx,
		metav1.ListOptions{LabelSelector: ledgerLabel}))
	said, err = r.kubectl("get configmaps -A -l "+ledgerLabel+" --chunk-size=37 -o name", "")
	shown := len(strings.Fields(said))
	r.check(err == nil && shown == len(listed.Items), "kubectl get in chunks shows every object",
		"%d of %d", shown, len(listed.Items))
}
