package kubernetes

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"conformance/harness/must"
)

// shop is a namespace with an application, which a phase damages and a rollback brings back.
type shop struct {
	*run
	namespace string
}

const (
	// replicas is the size of each Deployment and StatefulSet of a shop.
	replicas = 2
	// controllerLimit leaves a controller manager the time to start, win its Lease and fill its caches.
	controllerLimit = 2 * time.Minute
)

const shopDeployment = `apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  replicas: %[2]d
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: %[3]q}]
`

const shopService = `apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
`

func image(version int) string { return fmt.Sprintf("registry.invalid/shop:%d", version) }

// openShop creates the namespace with the Deployment and the Service "web", and waits until the controllers have added their objects.
func (r *run) openShop(namespace string) shop {
	s := shop{r, namespace}
	r.makeNamespace(namespace)
	s.create(shopService)
	s.deploy("web")
	s.awaitEndpoints()

	r.eventually(controllerLimit, namespace+" has the cluster's CA", func(ctx context.Context) error {
		_, err := r.plain.CoreV1().ConfigMaps(namespace).Get(ctx, "kube-root-ca.crt", metav1.GetOptions{})
		return err
	})
	return s
}

// mustKubectl runs kubectl in the namespace. A failure ends the phase.
func (s shop) mustKubectl(args, stdin string) {
	if said, err := s.kubectl("-n "+s.namespace+" "+args, stdin); err != nil {
		must.Do(fmt.Errorf("kubectl %s: %w\n%s", args, err, said))
	}
}

func (s shop) create(manifest string) { s.mustKubectl("create -f -", manifest) }

func (s shop) deploy(app string) {
	s.create(fmt.Sprintf(shopDeployment, app, replicas, image(1)))
	s.awaitPods(app, 1)
}

// rollOut gives a Deployment or a StatefulSet another image, and waits until all its pods have it.
func (s shop) rollOut(kind, app string, version int) {
	s.mustKubectl(fmt.Sprintf("set image %s/%s main=%s", kind, app, image(version)), "")
	s.awaitPods(app, version)
}

func (s shop) pods(ctx context.Context, app string) ([]corev1.Pod, error) {
	list, err := s.plain.CoreV1().Pods(s.namespace).List(ctx, metav1.ListOptions{LabelSelector: "app=" + app})
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}

func (s shop) awaitPods(app string, version int) {
	name := fmt.Sprintf("%s/%s runs version %d", s.namespace, app, version)
	s.eventually(controllerLimit, name, func(ctx context.Context) error {
		pods, err := s.pods(ctx, app)
		if err != nil {
			return err
		}

		wrong := unbound(pods, s.kubelets)
		if len(pods) != replicas {
			wrong.add("%d pods", len(pods))
		}
		for _, pod := range pods {
			if has := pod.Spec.Containers[0].Image; has != image(version) {
				wrong.add("%s has %s", pod.Name, has)
			}
		}
		return wrong.err()
	})
}

// awaitEndpoints waits until the Service leads to the pods that "web" has now, and to no others.
func (s shop) awaitEndpoints() {
	want := map[string]types.UID{}
	for _, pod := range must.Get(s.pods(s.ctx, "web")) {
		want[pod.Name] = pod.UID
	}

	ofService := metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=web"}
	s.eventually(controllerLimit, s.namespace+"/web has its pods as endpoints", func(ctx context.Context) error {
		list, err := s.plain.DiscoveryV1().EndpointSlices(s.namespace).List(ctx, ofService)
		if err != nil {
			return err
		}

		got := map[string]types.UID{}
		for _, slice := range list.Items {
			for _, endpoint := range slice.Endpoints {
				got[endpoint.TargetRef.Name] = endpoint.TargetRef.UID
			}
		}
		return differences(got, want).err()
	})
}
