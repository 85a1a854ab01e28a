package chart

import (
	"fmt"
	"sync"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	listers "k8s.io/client-go/listers/core/v1"

	"conformance/harness/must"
	"conformance/harness/pods"
)

// kubelet stands in for the scheduler and for the kubelets of all nodes. It gives pods to the nodes in turn, runs them, reports
// their status, and completes their deletion.
type kubelet struct {
	*cluster
	lister listers.PodLister
	turn   int

	mu      sync.Mutex
	started map[types.UID]*startedPod
}

type startedPod struct {
	*pods.Pod
	// stopped is nil until the pod is deleted, and closed when its containers have ended.
	stopped chan struct{}
	// killed is set before that if they did not end within the grace period.
	killed error
	gone   bool
}

func newKubelet(c *cluster) *kubelet {
	return &kubelet{cluster: c, lister: c.informers.Core().V1().Pods().Lister(), started: map[types.UID]*startedPod{}}
}

func (k *kubelet) sync() {
	k.mu.Lock()
	defer k.mu.Unlock()

	listed := map[types.UID]bool{}
	for _, pod := range must.Get(k.lister.List(labels.Everything())) {
		listed[pod.UID] = true
		k.try("pod "+pod.Namespace+"/"+pod.Name, func() { k.syncPod(pod) })
	}

	// The API server deletes a pod that has completed without waiting for its kubelet.
	for uid, started := range k.started {
		if !listed[uid] && !started.gone {
			started.gone = true
			started.Kill()
		}
	}
}

func (k *kubelet) syncPod(pod *corev1.Pod) {
	started := k.started[pod.UID]
	switch {
	case pod.DeletionTimestamp != nil:
		k.terminate(pod, started)
	case pod.Spec.NodeName == "":
		k.turn++
		binding := &corev1.Binding{ObjectMeta: metav1.ObjectMeta{Name: pod.Name, UID: pod.UID}}
		binding.Target = corev1.ObjectReference{Kind: "Node", Name: k.nodes[k.turn%len(k.nodes)].Name}
		must.Do(k.client.CoreV1().Pods(pod.Namespace).Bind(k.ctx, binding, metav1.CreateOptions{}))
	case started == nil:
		for _, node := range k.nodes {
			if node.Name == pod.Spec.NodeName {
				k.started[pod.UID] = &startedPod{Pod: must.Get(node.Start(pod, k.sources(pod.Namespace, pod.Spec.ServiceAccountName)))}
			}
		}
	default:
		k.reportStatus(pod, started.Pod)
	}
}

func (k *kubelet) terminate(pod *corev1.Pod, started *startedPod) {
	if started != nil {
		if started.stopped == nil {
			started.stopped = make(chan struct{})
			go func() {
				started.killed = started.Stop()
				close(started.stopped)
			}()
		}
		select {
		case <-started.stopped:
		default:
			return
		}
	}

	options := metav1.NewDeleteOptions(0)
	options.Preconditions = metav1.NewUIDPreconditions(string(pod.UID))
	must.Do(k.client.CoreV1().Pods(pod.Namespace).Delete(k.ctx, pod.Name, *options))
}

func (k *kubelet) reportStatus(pod *corev1.Pod, running *pods.Pod) {
	ready := corev1.ConditionFalse
	if running.Ready() {
		ready = corev1.ConditionTrue
	}
	phase := running.Phase()
	if pod.Status.PodIP != "" && pod.Status.Phase == phase && pod.Status.Conditions[0].Status == ready {
		return
	}

	pod = pod.DeepCopy()
	pod.Status.Phase = phase
	pod.Status.PodIP = running.Address
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.Now()}}
	must.Get(k.client.CoreV1().Pods(pod.Namespace).UpdateStatus(k.ctx, pod, metav1.UpdateOptions{}))
}

func (k *kubelet) sources(namespace, account string) pods.Sources {
	core := k.client.CoreV1()
	return pods.Sources{
		Image: k.image,
		Env:   []string{"KUBERNETES_SERVICE_HOST=" + pods.Gateway, "KUBERNETES_SERVICE_PORT=" + apiPort},
		Secret: func(name string) (*corev1.Secret, error) {
			return core.Secrets(namespace).Get(k.ctx, name, metav1.GetOptions{})
		},
		ConfigMap: func(name string) (*corev1.ConfigMap, error) {
			return core.ConfigMaps(namespace).Get(k.ctx, name, metav1.GetOptions{})
		},
		Claim: func(name string) (string, error) {
			_, err := core.PersistentVolumeClaims(namespace).Get(k.ctx, name, metav1.GetOptions{})
			return k.claimFolder(namespace, name), err
		},
		Token: func(projection *corev1.ServiceAccountTokenProjection) (string, error) {
			request := &authenticationv1.TokenRequest{}
			if projection.Audience != "" {
				request.Spec.Audiences = []string{projection.Audience}
			}
			answer, err := core.ServiceAccounts(namespace).CreateToken(k.ctx, account, request, metav1.CreateOptions{})
			return answer.Status.Token, err
		},
	}
}

func (c *cluster) claimFolder(namespace, name string) string {
	return c.path("claims", namespace, name)
}

// podsIn returns the pods that exist in a namespace, or in all if that is empty.
func (k *kubelet) podsIn(namespace string) []*pods.Pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	var found []*pods.Pod
	for _, started := range k.started {
		if !started.gone && (namespace == "" || started.Manifest.Namespace == namespace) {
			found = append(found, started.Pod)
		}
	}
	return found
}

// uncleanStop names a deleted pod whose server has crashed at some time, has ended with an error, or had to be killed.
func (k *kubelet) uncleanStop(namespace string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, started := range k.started {
		if !started.gone || started.stopped == nil || started.Manifest.Namespace != namespace {
			continue
		}
		<-started.stopped
		if state := started.Containers()[0]; started.killed != nil || state.Exits > 1 || state.ExitCode != 0 {
			return fmt.Errorf("a pod did not run and stop cleanly (exit code %d, %v):\n%s", state.ExitCode, started.killed, started.Tail(40))
		}
	}
	return nil
}

func (k *kubelet) killAll() {
	for _, pod := range k.podsIn("") {
		pod.Kill()
	}
}
