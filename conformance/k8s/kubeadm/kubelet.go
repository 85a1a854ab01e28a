package kubeadm

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"conformance/harness/pods"
	"conformance/harness/process"
)

const (
	member    = "etcd"
	apiServer = "kube-apiserver"

	kubeletInterval = 100 * time.Millisecond
)

var (
	// started are the components that run. The others are only reported as running, because `kubeadm upgrade` looks for them.
	started    = []string{member, apiServer}
	components = []string{member, apiServer, "kube-controller-manager", "kube-scheduler"}
)

// staticPod is one version of a manifest.
type staticPod struct {
	manifest *corev1.Pod
	hash     string
	// running is nil for a component that is not started, and while the pod's image or a volume is missing.
	running *pods.Pod
}

// kubelet follows a node's /etc/kubernetes/manifests, and publishes what it finds there (mirror.go).
type kubelet struct {
	site *site
	node *pods.Node

	cancel context.CancelFunc
	loops  sync.WaitGroup

	mu   sync.Mutex
	pods map[string]staticPod
}

func startKubelet(s *site, node *pods.Node) *kubelet {
	ctx, cancel := context.WithCancel(s.ctx)
	k := &kubelet{site: s, node: node, cancel: cancel, pods: map[string]staticPod{}}

	// The API server depends on the pods, so waiting for it must not delay them.
	k.loops.Go(func() { k.publish(ctx) })
	k.loops.Go(func() {
		for ctx.Err() == nil {
			for _, component := range components {
				k.follow(component)
			}
			process.Pause(ctx, kubeletInterval)
		}
	})
	return k
}

// follow stops a pod whose manifest has changed or gone, and starts the present one.
func (k *kubelet) follow(component string) {
	current := k.snapshot()[component]
	wanted := k.readManifest(component)
	if wanted.hash != current.hash {
		if current.running != nil {
			// As under a kubelet, a pod that needs longer than its grace period is killed, and that is all.
			_ = current.running.Stop()
		}
		current = wanted
	}

	if current.manifest != nil && current.running == nil && slices.Contains(started, component) {
		// A pod that cannot start stays pending, and is tried again.
		if pod, err := k.node.Start(current.manifest, pods.Sources{Image: k.site.image}); err == nil {
			current.running = pod
		}
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	k.pods[component] = current
}

// readManifest returns the zero value if the file is missing or only partly written.
func (k *kubelet) readManifest(component string) staticPod {
	text, err := os.ReadFile(filepath.Join(k.node.Root, "etc/kubernetes/manifests", component+".yaml"))
	var manifest corev1.Pod
	if err != nil || yaml.UnmarshalStrict(text, &manifest) != nil || len(manifest.Spec.Containers) == 0 {
		return staticPod{}
	}

	manifest.Name += "-" + k.node.Name
	manifest.Spec.NodeName = k.node.Name
	return staticPod{manifest: &manifest, hash: fmt.Sprintf("%x", sha256.Sum256(text))}
}

func (k *kubelet) snapshot() map[string]staticPod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.pods)
}

// pod is nil if the component has not been started.
func (k *kubelet) pod(component string) *pods.Pod { return k.snapshot()[component].running }

func (k *kubelet) isReady(component string) bool {
	pod := k.pod(component)
	return pod != nil && pod.Ready()
}

// stop ends the kubelet. Its containers go on, but are not started again.
func (k *kubelet) stop() {
	k.cancel()
	k.loops.Wait()
	for _, component := range started {
		if pod := k.pod(component); pod != nil {
			pod.Orphan()
		}
	}
}

func (k *kubelet) killPods() {
	for _, component := range started {
		if pod := k.pod(component); pod != nil {
			pod.Kill()
		}
	}
}
