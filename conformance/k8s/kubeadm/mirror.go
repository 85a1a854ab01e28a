package kubeadm

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"conformance/harness/process"
)

const (
	// hashAnnotation is how kubeadm sees that the kubelet has taken up a new manifest.
	hashAnnotation = "kubernetes.io/config.hash"
	// requestLimit is for requests that are repeated. An API server whose member is away does not answer.
	requestLimit = 10 * time.Second
)

// mirror is what the API server has been told about a static pod.
type mirror struct {
	hash  string
	phase corev1.PodPhase
}

// publish keeps the Node object and the mirror pods up to date, from whose annotations kubeadm learns the addresses of the members and
// of the node's API server. A request that fails is repeated in the next round. Nothing is deleted when a node goes, so kubeadm also
// meets the addresses of members that are gone.
func (k *kubelet) publish(ctx context.Context) {
	published := map[string]mirror{}
	for ; ctx.Err() == nil; process.Pause(ctx, kubeletInterval) {
		client := k.site.admin.Load()
		if client == nil {
			continue
		}
		for component, pod := range k.snapshot() {
			if pod.manifest == nil {
				continue
			}
			current := mirror{hash: pod.hash, phase: phase(component, pod)}
			if published[component] != current && k.publishPod(ctx, client, pod.manifest, current) == nil {
				published[component] = current
			}
		}
	}
}

func phase(component string, pod staticPod) corev1.PodPhase {
	switch {
	case !slices.Contains(started, component):
		return corev1.PodRunning
	case pod.running == nil || pod.running.Phase() == corev1.PodPending:
		return corev1.PodPending
	}
	return corev1.PodRunning
}

func (k *kubelet) publishPod(ctx context.Context, client *kubernetes.Clientset, manifest *corev1.Pod, state mirror) error {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()

	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: k.node.Name}}
	if _, err := client.CoreV1().Nodes().Create(ctx, node, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		return err
	}

	// A pod's specification cannot be changed, so a new version is a new object.
	all := client.CoreV1().Pods(manifest.Namespace)
	pod, err := all.Get(ctx, manifest.Name, metav1.GetOptions{})
	if err == nil && pod.Annotations[hashAnnotation] != state.hash {
		if err := all.Delete(ctx, manifest.Name, *metav1.NewDeleteOptions(0)); err != nil {
			return err
		}
		pod, err = all.Get(ctx, manifest.Name, metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) {
		pod = manifest.DeepCopy()
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, hashAnnotation, state.hash)
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, corev1.MirrorPodAnnotationKey, state.hash)
		pod, err = all.Create(ctx, pod, metav1.CreateOptions{})
	}
	if err != nil {
		return err
	}

	pod.Status.Phase = state.phase
	_, err = all.UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	return err
}

// awaitMirrors waits until kubeadm can find the node's present pods.
func (n *node) awaitMirrors() {
	n.site.eventually("the mirror pods of "+n.Name, func(ctx context.Context) error {
		for component, static := range n.kubelet.snapshot() {
			pod, err := n.site.admin.Load().CoreV1().Pods(metav1.NamespaceSystem).Get(ctx, component+"-"+n.Name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			if pod.Annotations[hashAnnotation] != static.hash || pod.Status.Phase != corev1.PodRunning {
				return fmt.Errorf("%s is not up to date", pod.Name)
			}
		}
		return nil
	})
}
