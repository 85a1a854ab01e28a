package kubeadm

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"conformance/harness/process"
)

const (
	writeInterval = 200 * time.Millisecond
	// requestLimit is for requests that are repeated. An API server whose member is unavailable does not answer.
	requestLimit = 10 * time.Second
)

// write is a ConfigMap whose creation was acknowledged.
type write struct{ name, resourceVersion string }

// writer creates ConfigMaps through the load balancer whenever there is a cluster. Requests may fail, as they do with etcd when an
// API server loses its member.
type writer struct {
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu    sync.Mutex
	acked []write
}

func startWriter(ctx context.Context, admin *atomic.Pointer[kubernetes.Clientset]) *writer {
	ctx, cancel := context.WithCancel(ctx)
	w := &writer{cancel: cancel}
	w.done.Go(func() {
		for number := 0; ctx.Err() == nil; number++ {
			if client := admin.Load(); client != nil {
				w.create(ctx, client, fmt.Sprintf("write-%d", number))
			}
			process.Pause(ctx, writeInterval)
		}
	})
	return w
}

func (w *writer) create(ctx context.Context, client *kubernetes.Clientset, name string) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}
	created, err := client.CoreV1().ConfigMaps(metav1.NamespaceDefault).Create(ctx, object, metav1.CreateOptions{})
	if err != nil {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.acked = append(w.acked, write{name: name, resourceVersion: created.ResourceVersion})
}

func (w *writer) acknowledged() []write {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.acked)
}

func (w *writer) count() int { return len(w.acknowledged()) }

func (w *writer) stop() {
	w.cancel()
	w.done.Wait()
}
