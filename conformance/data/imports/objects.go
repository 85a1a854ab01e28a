package imports

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/k8s/kubernetes"
)

// newControlPlaneAuthority issues the certificates of API servers and of their store.
func (s *stage) newControlPlaneAuthority() *pki.Authority {
	authority := must.Get(pki.New(s.path("pki"), "import"))
	// The address is for kubeconfigs, which this area does not use.
	must.Do(kubernetes.IssueAll(authority, ""))
	return authority
}

// launchAPIServer starts a kube-apiserver for the rest of the stage, and does not wait for it.
func (s *stage) launchAPIServer(authority *pki.Authority, name, store string, extra ...string) *kubernetes.Standalone {
	server := must.Get(kubernetes.LaunchStandalone(authority, s.dir, name, store, extra...))
	s.atEnd(server.Process.Kill)
	return server
}

// configMaps are the objects that this area writes. Without controllers, nothing else writes one in their namespace.
func configMaps(server *kubernetes.Standalone) typed.ConfigMapInterface {
	return server.CoreV1().ConfigMaps(metav1.NamespaceDefault)
}

// createThrough writes a ConfigMap.
func createThrough(server *kubernetes.Standalone) write {
	return func(ctx context.Context, name string) (int64, error) {
		object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: map[string]string{"name": name}}
		created, err := configMaps(server).Create(ctx, object, metav1.CreateOptions{})
		if err != nil {
			return 0, err
		}
		return strconv.ParseInt(created.ResourceVersion, 10, 64)
	}
}

// foundThrough returns the revisions of all ConfigMaps, by name.
func (s *stage) foundThrough(server *kubernetes.Standalone) map[string]int64 {
	found := map[string]int64{}
	for _, object := range must.Get(configMaps(server).List(s.ctx, metav1.ListOptions{})).Items {
		found[object.Name] = must.Get(strconv.ParseInt(object.ResourceVersion, 10, 64))
	}
	return found
}

// objectWatch is one watch of the ConfigMaps. Unlike a client's, it is not taken up again if it ends.
type objectWatch struct {
	mu        sync.Mutex
	delivered facts
	ended     bool
}

func event(kind watch.EventType, name string, revision any) string {
	return fmt.Sprintf("%s %s at %v", kind, name, revision)
}

// openWatch watches for the rest of the stage.
func (s *stage) openWatch(server *kubernetes.Standalone, resourceVersion string) *objectWatch {
	stream := must.Get(configMaps(server).Watch(s.ctx, metav1.ListOptions{ResourceVersion: resourceVersion}))
	s.atEnd(stream.Stop)
	w := &objectWatch{}
	go func() {
		for e := range stream.ResultChan() {
			text := fmt.Sprint(e.Type, " ", e.Object)
			if object, ok := e.Object.(metav1.Object); ok {
				text = event(e.Type, object.GetName(), object.GetResourceVersion())
			}
			w.mu.Lock()
			w.delivered = append(w.delivered, text)
			w.mu.Unlock()
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.ended = true
	}()
	return w
}

// checkWatch is an error unless a watch delivers exactly these events, in this order, and is still open.
func (s *stage) checkWatch(w *objectWatch, want facts) (err error) {
	defer must.Return(&err)
	var got facts
	var ended bool
	must.Do(s.await("the last event of a watch", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		got, ended = slices.Clone(w.delivered), w.ended
		return expect(ended || slices.Contains(got, want[len(want)-1]), "%d of %d events have come", len(got), len(want))
	}))

	must.Do(same("the events of a watch", want, got))
	must.Do(expect(slices.Equal(want, got), "the events of a watch are out of order"))
	return expect(!ended, "the watch has ended")
}
