package kubernetes

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"conformance/harness/must"
	"conformance/harness/process"
)

// kubelet plays one, with the certificate and the rights of one: it registers its Node, renews
// its lease, watches the pods bound to it, calls them ready, and ends those that are deleted.
type kubelet struct {
	name   string
	client *kubernetes.Clientset
	pods   cache.SharedIndexInformer
	// renewed is when the lease was renewed last.
	renewed atomic.Int64
}

const (
	// heartbeat is shorter than a kubelet's ten seconds, so that a run need not wait for it.
	heartbeat = 3 * time.Second
	// requestLimit ends a request that is not answered, as a kubelet's heartbeat does.
	requestLimit = 10 * time.Second
)

// startKubelets registers the nodes and waits until the controllers let pods onto them.
func (r *run) startKubelets() {
	for i := range r.nodes {
		name := fmt.Sprintf("node-%d", i)
		must.Do(issue(r.authority, name, "system:node:"+name, "system:nodes"))
		k := &kubelet{name: name, client: kubernetes.NewForConfigOrDie(clientConfig(r.authority, name,
			r.cached.url))}
		k.register(r.ctx)
		mine := informers.WithTweakListOptions(func(o *metav1.ListOptions) { o.FieldSelector = "spec.nodeName=" + name })
		factory := informers.NewSharedInformerFactoryWithOptions(k.client, 0, mine)
		k.pods = factory.Core().V1().Pods().Informer()
		factory.StartWithContext(r.ctx)
		go k.beat(r.ctx)
		go k.work(r.ctx)
		r.kubelets = append(r.kubelets, k)
	}
	r.eventually(time.Minute, "nodes are ready and without taints", func(ctx context.Context) error {
		nodes, err := r.plain.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		return unsteady(nodes.Items, r.nodes).err()
	})
}

// register makes the Node as a kubelet does, with its status, and the lease it lives by.
func (k *kubelet) register(ctx context.Context) {
	room := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("8"),
		corev1.ResourceMemory: resource.MustParse("16Gi"), corev1.ResourcePods: resource.MustParse("110")}
	now := metav1.Now()
	ready := corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionTrue,
		Reason:            "KubeletReady",
		LastHeartbeatTime: now, LastTransitionTime: now}
	must.Get(k.client.CoreV1().Nodes().Create(ctx, &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: k.name,
			Labels: map[string]string{corev1.LabelHostname: k.name}},
		Status: corev1.NodeStatus{Capacity: room, Allocatable: room,
			Conditions: []corev1.NodeCondition{ready}},
	}, metav1.CreateOptions{}))
	seconds := int32(40)
	must.Get(k.client.CoordinationV1().Leases(corev1.NamespaceNodeLease).Create(ctx,
		&coordinationv1.Lease{
			ObjectMeta: metav1.ObjectMeta{Name: k.name},
			Spec: coordinationv1.LeaseSpec{HolderIdentity: &k.name, LeaseDurationSeconds: &seconds,
				RenewTime: &metav1.MicroTime{Time: now.Time}},
		}, metav1.CreateOptions{}))
}

// beat renews the lease. One that fails is tried again soon, as kubelets do.
func (k *kubelet) beat(ctx context.Context) {
	for wait := heartbeat; ctx.Err() == nil; process.Pause(ctx, wait) {
		body := fmt.Appendf(nil, `{"spec":{"renewTime":%q}}`,
			time.Now().UTC().Format(metav1.RFC3339Micro))
		limited, cancel := context.WithTimeout(ctx, requestLimit)
		_, err := k.client.CoordinationV1().Leases(corev1.NamespaceNodeLease).Patch(limited, k.name,
			types.MergePatchType, body, metav1.PatchOptions{})
		cancel()
		wait = time.Second
		if err == nil {
			wait = heartbeat
			k.renewed.Store(time.Now().UnixNano())
		}
	}
}

// awaitBeats waits until every node has renewed its lease since a moment.
func (r *run) awaitBeats(since time.Time) {
	must.Do(process.Await(r.ctx, 3*requestLimit, "the nodes to renew their leases",
		func(context.Context) (bool, string) {
			late := slices.IndexFunc(r.kubelets,
				func(k *kubelet) bool { return k.renewed.Load() < since.UnixNano() })
			return late < 0, fmt.Sprintf("node-%d has not", late)
		}))
}

// work reconciles each pod with its spec. Failures are retried in the next round.
func (k *kubelet) work(ctx context.Context) {
	for ; ctx.Err() == nil; process.Pause(ctx, 100*time.Millisecond) {
		for _, item := range k.pods.GetStore().List() {
			pod := item.(*corev1.Pod)
			if pod.DeletionTimestamp == nil && ready(pod) {
				continue
			}
			limited, cancel := context.WithTimeout(ctx, requestLimit)
			if k.settle(limited, pod) != nil {
				process.Pause(limited, 200*time.Millisecond)
			}
			cancel()
		}
	}
}

func (k *kubelet) settle(ctx context.Context, pod *corev1.Pod) error {
	pods := k.client.CoreV1().Pods(pod.Namespace)
	if pod.DeletionTimestamp != nil {
		now := int64(0)
		return pods.Delete(ctx, pod.Name,
			metav1.DeleteOptions{GracePeriodSeconds: &now,
				Preconditions: &metav1.Preconditions{UID: &pod.UID}})
	}
	body := fmt.Appendf(nil,
		`{"status":{"phase":"Running","podIP":%q,"conditions":[{"type":"Ready","status":"True","lastTransitionTime":%q}]}}`,
		addressOf(pod), time.Now().UTC().Format(time.RFC3339))
	_, err := pods.Patch(ctx, pod.Name, types.StrategicMergePatchType, body, metav1.PatchOptions{},
		"status")
	return err
}

// addressOf makes up the address without which a pod is no endpoint of a Service. Nothing connects to it.
func addressOf(pod *corev1.Pod) string {
	sum := crc32.ChecksumIEEE([]byte(pod.UID))
	return fmt.Sprintf("10.244.%d.%d", byte(sum>>8), byte(sum))
}

func ready(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// unsteady tells which nodes are missing, tainted, not ready, or were once not ready since they
// registered.
func unsteady(nodes []corev1.Node, want int) (wrong findings) {
	if len(nodes) != want {
		wrong.add("%d nodes, registered %d", len(nodes), want)
	}
	for _, n := range nodes {
		for _, taint := range n.Spec.Taints {
			wrong.add("%s is tainted %s", n.Name, taint.Key)
		}
		if !slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue &&
				c.LastTransitionTime.Sub(n.CreationTimestamp.Time) < 10*time.Second
		}) {
			wrong.add("%s is not ready, or was not at some time", n.Name)
		}
	}
	return wrong
}

// unbound tells which pods the scheduler has not put onto a known node, or the node not started.
func unbound(pods []corev1.Pod, kubelets []*kubelet) (wrong findings) {
	for _, pod := range pods {
		known := slices.ContainsFunc(kubelets,
			func(k *kubelet) bool { return k.name == pod.Spec.NodeName })
		if !known || pod.Status.Phase != corev1.PodRunning || !ready(&pod) {
			wrong.add("%s on node %q is %s", pod.Name, pod.Spec.NodeName, pod.Status.Phase)
		}
	}
	return wrong
}
