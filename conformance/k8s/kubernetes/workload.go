package kubernetes

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"conformance/harness/must"
	"conformance/harness/process"
)

const deploymentManifest = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: work}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: web, image: "registry.invalid/web:1"}]
`

// deployment lets the controllers make pods, the scheduler bind them and the nodes start them,
// while kubectl watches.
func (r *run) deployment() {
	watching := must.Get(process.Start(process.Spec{Binary: r.tool("kubectl"),
		Env:  r.kubectlEnvironment(),
		Args: strings.Fields("-n work get pods --watch --output-watch-events --no-headers"), Log: r.authority.Path("kubectl-watch.log")}))
	defer watching.Kill()
	r.checkKubectl("apply -f -", deploymentManifest, "created")
	r.scaledTo(1)
	sets := must.Get(r.plain.AppsV1().ReplicaSets("work").List(r.ctx, metav1.ListOptions{}))
	r.check(len(sets.Items) == 1, "controllers made one replica set", "%d", len(sets.Items))

	deployments := r.cached.AppsV1().Deployments("work")
	// The controllers write the same object.
	must.Do(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		scale, err := deployments.GetScale(r.ctx, "web", metav1.GetOptions{})
		if err != nil {
			return err
		}
		scale.Spec.Replicas = 12
		_, err = deployments.UpdateScale(r.ctx, "web", scale, metav1.UpdateOptions{})
		return err
	}))
	r.scaledTo(12)
	pod := must.Get(r.plain.CoreV1().Pods("work").List(r.ctx, metav1.ListOptions{})).Items[0].Name
	r.awaitKubectl("-n work describe pod "+pod, "Successfully assigned work/"+pod)
	r.awaitKubectl("-n work describe deployment web", "Scaled up replica set web-")
	r.checkKubectl("-n work scale deployment/web --replicas=3", "", "scaled")
	r.scaledTo(3)
	r.eventually(20*time.Second, "kubectl get --watch sees pods come and go",
		func(context.Context) error {
			shown, err := os.ReadFile(watching.Log)
			added, deleted := strings.Count(string(shown), "ADDED "), strings.Count(string(shown),
				"DELETED ")
			if err == nil && (added != 12 || deleted != 9) {
				err = fmt.Errorf("%d added, %d deleted", added, deleted)
			}
			return err
		})
}

// scaledTo waits for exactly n pods in the store and in both servers' informers, all of them bound to nodes and started.
func (r *run) scaledTo(n int) {
	r.eventually(2*time.Minute, fmt.Sprintf("%d pods are made, scheduled and run", n),
		func(ctx context.Context) error {
			pods, err := r.plain.CoreV1().Pods("work").List(ctx, metav1.ListOptions{})
			if err != nil {
				return err
			}
			wrong := unbound(pods.Items, r.kubelets)
			for _, s := range r.servers() {
				if informed := len(s.informers.pods.GetStore().List()); len(pods.Items) != n ||
					informed != n {
					wrong.add("%d pods are listed, %s informers have %d", len(pods.Items), s.name, informed)
				}
			}
			return wrong.err()
		})
}

// rollout changes the image until kubectl calls the rollout complete; then scales to nothing.
func (r *run) rollout() {
	const status = "-n work rollout status deployment/web --timeout=60s"
	r.checkKubectl(status, "", "successfully rolled out")
	r.checkKubectl("-n work set image deployment/web web=registry.invalid/web:2", "", "image updated")
	r.checkKubectl(status, "", "successfully rolled out")
	r.scaledTo(3)
	sizes := map[string]int32{}
	for _, set := range must.Get(r.plain.AppsV1().ReplicaSets("work").List(r.ctx,
		metav1.ListOptions{})).Items {
		sizes[set.Spec.Template.Spec.Containers[0].Image] = *set.Spec.Replicas
	}
	r.sound(differences(sizes, map[string]int32{"registry.invalid/web:1": 0,
		"registry.invalid/web:2": 3}),
		"rollout moved all replicas to the new set", "")
	r.checkKubectl("-n work rollout history deployment/web", "", "deployment.apps/web")
	r.checkKubectl("-n work rollout undo deployment/web", "", "rolled back")
	r.checkKubectl(status, "", "successfully rolled out")
	r.checkKubectl("-n work scale deployment/web --replicas=0", "", "scaled")
	r.scaledTo(0)
}

// comeBack waits until the controllers and the scheduler lead again after the outages, which
// outlast their leases, and checks that they work: a deployment grows, shrinks and is deleted.
func (r *run) comeBack() {
	r.checkKubectl("create namespace work", "", "created")
	r.checkKubectl("create -f -", deploymentManifest, "created")
	r.scaledTo(1)
	for _, c := range r.components {
		inside, outside := c.ends.split(r.outages)
		r.sound(outside, c.name+" ends only when the store is away", "%d times in the outages",
			len(inside))
	}
	for _, n := range []int{9, 2} {
		r.checkKubectl(fmt.Sprintf("-n work scale deployment/web --replicas=%d", n), "", "scaled")
		r.scaledTo(n)
	}
	r.checkKubectl("-n work delete deployment web", "", "deleted")
	r.scaledTo(0)
	nodes := must.Get(r.plain.CoreV1().Nodes().List(r.ctx, metav1.ListOptions{}))
	r.sound(unsteady(nodes.Items, r.nodes), "nodes were ready all the time", "")
}
