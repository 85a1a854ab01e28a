package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	applyv1 "k8s.io/client-go/applyconfigurations/core/v1"

	"conformance/harness/must"
)

// These change and delete objects in every way that the API knows, through one server.

func plainMap(name string, data map[string]string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}
}

func (r *run) patches(s *apiServer) {
	configMaps := s.CoreV1().ConfigMaps("play")
	name := "patched-" + s.name
	last := revisionOf(must.Get(configMaps.Create(r.ctx,
		plainMap(name, map[string]string{"a": "1", "b": "2"}), metav1.CreateOptions{})))
	patch := func(kind types.PatchType, body string) (*corev1.ConfigMap, error) {
		return configMaps.Patch(r.ctx, name, kind, []byte(body), metav1.PatchOptions{})
	}
	for _, p := range []struct {
		kind types.PatchType
		body string
		want map[string]string
	}{
		{types.JSONPatchType, `[{"op":"test","path":"/data/a","value":"1"},{"op":"replace","path":"/data/a","value":"json"}]`,
			map[string]string{"a": "json", "b": "2"}},
		{types.MergePatchType, `{"data":{"b":null,"c":"merge"}}`,
			map[string]string{"a": "json", "c": "merge"}},
		{types.StrategicMergePatchType, `{"data":{"d":"strategic"}}`,
			map[string]string{"a": "json", "c": "merge", "d": "strategic"}},
	} {
		got := must.Get(patch(p.kind, p.body))
		again := must.Get(configMaps.Get(r.ctx, name, metav1.GetOptions{}))
		r.check(maps.Equal(again.Data, p.want) && revisionOf(got) > last &&
			again.ResourceVersion == got.ResourceVersion,
			s.name+" "+string(p.kind), "%v at %s", again.Data, again.ResourceVersion)
		last = revisionOf(got)
	}
	_, err := patch(types.JSONPatchType, `[{"op":"test","path":"/data/a","value":"other"}]`)
	r.check(apierrors.IsInvalid(err), s.name+" JSON patch whose test fails is refused", "%v", err)
}

func (r *run) conflicts(s *apiServer) {
	configMaps := s.CoreV1().ConfigMaps("play")
	old := must.Get(configMaps.Create(r.ctx, plainMap("stale-"+s.name, map[string]string{"n": "1"}),
		metav1.CreateOptions{}))
	newer := old.DeepCopy()
	newer.Data["n"] = "2"
	newer = must.Get(configMaps.Update(r.ctx, newer, metav1.UpdateOptions{}))
	old.Data["n"] = "3"
	_, err := configMaps.Update(r.ctx, old, metav1.UpdateOptions{})
	r.check(apierrors.IsConflict(err), s.name+" stale update conflicts", "%v", err)
	_, err = configMaps.Create(r.ctx, plainMap(old.Name, nil), metav1.CreateOptions{})
	r.check(apierrors.IsAlreadyExists(err), s.name+" second create is refused", "%v", err)
	err = configMaps.Delete(r.ctx, old.Name,
		metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: &old.ResourceVersion}})
	r.check(apierrors.IsConflict(err), s.name+" delete at a stale resourceVersion conflicts", "%v", err)
	same := must.Get(configMaps.Update(r.ctx, newer, metav1.UpdateOptions{}))
	r.check(same.ResourceVersion == newer.ResourceVersion && same.Data["n"] == "2",
		s.name+" update that changes nothing keeps its resourceVersion", "%s", same.ResourceVersion)
}

// serverSideApply has two managers, a conflict, and force.
func (r *run) serverSideApply(s *apiServer) {
	apply := func(manager string, force bool) (*corev1.ConfigMap, error) {
		wanted := applyv1.ConfigMap("applied-"+s.name,
			"play").WithData(map[string]string{"owner": manager})
		return s.CoreV1().ConfigMaps("play").Apply(r.ctx, wanted,
			metav1.ApplyOptions{FieldManager: manager, Force: force})
	}
	must.Get(apply("first", false))
	_, err := apply("second", false)
	r.check(apierrors.IsConflict(err), s.name+" apply conflicts with another manager", "%v", err)
	got := must.Get(apply("second", true))
	r.check(got.Data["owner"] == "second", s.name+" forced apply takes the field over", "%d managers",
		len(got.ManagedFields))
}

func (r *run) finalizers(s *apiServer) {
	configMaps := s.CoreV1().ConfigMaps("play")
	object := plainMap("finalized-"+s.name, nil)
	object.Finalizers = []string{"conformance.invalid/hold"}
	made := must.Get(configMaps.Create(r.ctx, object, metav1.CreateOptions{}))
	stream := must.Get(configMaps.Watch(r.ctx,
		metav1.ListOptions{ResourceVersion: made.ResourceVersion,
			FieldSelector: "metadata.name=" + made.Name}))
	defer stream.Stop()
	must.Do(configMaps.Delete(r.ctx, made.Name, metav1.DeleteOptions{}))
	held := must.Get(configMaps.Get(r.ctx, made.Name, metav1.GetOptions{}))
	r.check(held.DeletionTimestamp != nil, s.name+" finalizer holds a deleted object", "")
	must.Get(configMaps.Patch(r.ctx, made.Name, types.MergePatchType,
		[]byte(`{"metadata":{"finalizers":null}}`), metav1.PatchOptions{}))
	_, err := configMaps.Get(r.ctx, made.Name, metav1.GetOptions{})
	r.check(apierrors.IsNotFound(err), s.name+" object goes when its finalizer does", "%v", err)
	kinds := gather(stream, 2)
	r.check(kinds[watch.Modified] == 1 && kinds[watch.Deleted] == 1,
		s.name+" watch sees the mark and then the end", "%v", kinds)
}

// collections deletes by selector, a part of the ledger's objects among them.
func (r *run) collections(s *apiServer) {
	configMaps := s.CoreV1().ConfigMaps("play")
	groups := []string{"keep-" + s.name, "drop-" + s.name}
	for i := range 60 {
		object := plainMap(fmt.Sprintf("collected-%s-%02d", s.name, i), nil)
		object.Labels = map[string]string{"group": groups[i%2], ledgerLabel: "ledger"}
		made := must.Get(configMaps.Create(r.ctx, object, metav1.CreateOptions{}))
		must.Do(r.ledger.settle(keyOf(made), watch.Added, 0, made, nil))
	}
	selected := func(group string) metav1.ListOptions { return metav1.ListOptions{LabelSelector: "group=" + group} }
	for _, object := range must.Get(configMaps.List(r.ctx, selected(groups[1]))).Items {
		must.Do(r.ledger.removed(keyOf(&object), nil))
	}
	must.Do(configMaps.DeleteCollection(r.ctx, metav1.DeleteOptions{}, selected(groups[1])))
	kept := len(must.Get(configMaps.List(r.ctx, selected(groups[0]))).Items)
	left := len(must.Get(configMaps.List(r.ctx, selected(groups[1]))).Items)
	r.check(kept == 30 && left == 0, s.name+" collection is deleted, the rest stays",
		"%d kept, %d left", kept, left)
}

// namespaceDeletion deletes namespaces full of objects of several kinds and waits for their end.
func (r *run) namespaceDeletion() {
	core := r.cached.CoreV1()
	r.makeNamespace("doomed")
	for i := range 40 {
		name := fmt.Sprintf("object-%02d", i)
		must.Get(core.ConfigMaps("doomed").Create(r.ctx, plainMap(name, nil), metav1.CreateOptions{}))
		must.Get(core.Secrets("doomed").Create(r.ctx,
			&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{}))
	}
	names := []string{"doomed", "work"}
	for _, name := range names {
		must.Do(core.Namespaces().Delete(r.ctx, name, metav1.DeleteOptions{}))
	}
	for _, name := range names {
		r.eventually(90*time.Second, "namespace "+name+" is gone", func(ctx context.Context) error {
			got, err := r.plain.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
			if apierrors.IsNotFound(err) {
				return nil
			}
			return fmt.Errorf("%v %w", got.Status.Conditions, err)
		})
		left := must.Get(r.plain.CoreV1().ConfigMaps(name).List(r.ctx, metav1.ListOptions{}))
		r.check(len(left.Items) == 0, "all in namespace "+name+" is gone", "")
	}
}
