package nodes

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
)

const workload = `apiVersion: apps/v1
kind: Deployment
metadata: {namespace: default, name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: ` + BusyboxImage + `
          command: [sh, -c, "echo served >/tmp/index.html; exec httpd -f -p 80 -h /tmp"]
          resources: {requests: {cpu: 50m}}
          readinessProbe: {httpGet: {port: 80}, periodSeconds: 2, timeoutSeconds: 10}
---
apiVersion: v1
kind: Service
metadata: {namespace: default, name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
`

// Workload is two web servers behind a Service, which are asked all the time. Nothing that is done to the store may disturb them.
type Workload struct {
	cluster *Cluster
	asker   *Asker
	pods    []string
}

// Deploy starts the workload, and asks it from a node.
func (c *Cluster) Deploy(from *Node) *Workload {
	c.Apply(workload)
	c.Kubectl("--namespace=default", "rollout", "status", "deployment/web", "--timeout=5m")
	address := must.Get(c.CoreV1().Services(metav1.NamespaceDefault).Get(c.site.Ctx, "web", metav1.GetOptions{})).Spec.ClusterIP

	client := http.Client{Transport: &http.Transport{DialContext: from.Dial, DisableKeepAlives: true}}
	w := &Workload{cluster: c}
	w.pods = w.listPods(c.site.Ctx)
	w.asker = c.site.Ask("the workload", func(ctx context.Context) error {
		response, err := client.Do(must.Get(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address, nil)))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if page, err := io.ReadAll(response.Body); err != nil || string(page) != "served\n" {
			return fmt.Errorf("the page is %q: %w", page, err)
		}
		return nil
	})
	return w
}

// listPods has the UID of each pod with the number of its restarts.
func (w *Workload) listPods(ctx context.Context) (pods []string) {
	for _, pod := range must.Get(w.cluster.CoreV1().Pods(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{LabelSelector: "app=web"})).Items {
		for _, container := range pod.Status.ContainerStatuses {
			pods = append(pods, fmt.Sprint(pod.UID, " ", container.RestartCount))
		}
	}
	return pods
}

// Finish sees that no request has failed and no pod was disturbed, and that the control plane can still add a pod.
func (w *Workload) Finish() {
	record := w.asker.Finish()
	log.Printf("the workload: %v", record)
	Require(record.Failures == 0, "the workload was interrupted: %v", record)

	c := w.cluster
	var pods []string
	c.site.Eventually("the workload's pods", func(ctx context.Context) error {
		pods = w.listPods(ctx)
		return nil
	})
	Require(slices.Equal(pods, w.pods), "the workload's pods were %v, and are %v", w.pods, pods)

	c.Kubectl("--namespace=default", "scale", "deployment/web", "--replicas=3")
	c.Kubectl("--namespace=default", "rollout", "status", "deployment/web", "--timeout=5m")
}
