package kubernetes

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"conformance/harness/must"
)

const widgetDefinition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.conformance.invalid}
spec:
  group: conformance.invalid
  scope: Namespaced
  names: {kind: Widget, plural: widgets, singular: widget, listKind: WidgetList}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties: {size: {type: integer, minimum: 1}}
          status:
            type: object
            properties: {phase: {type: string}}
`

// customResources defines a kind, uses it, and takes it away again.
func (r *run) customResources() {
	kind := schema.GroupVersionResource{Group: "conformance.invalid", Version: "v1",
		Resource: "widgets"}
	widgets := dynamic.NewForConfigOrDie(r.cached.config).Resource(kind).Namespace("play")
	create := func(name string, size int) error {
		_, err := widgets.Create(r.ctx, &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": "conformance.invalid/v1", "kind": "Widget",
			"metadata": map[string]any{"name": name}, "spec": map[string]any{"size": int64(size)},
		}}, metav1.CreateOptions{})
		return err
	}
	r.checkKubectl("apply -f -", widgetDefinition, "created")
	r.checkKubectl("wait --for=condition=Established crd/widgets.conformance.invalid --timeout=30s", "",
		"condition met")
	r.eventually(30*time.Second, "custom kind is served", func(ctx context.Context) error {
		_, err := widgets.List(ctx, metav1.ListOptions{})
		return err
	})
	list := must.Get(widgets.List(r.ctx, metav1.ListOptions{}))
	stream := must.Get(widgets.Watch(r.ctx,
		metav1.ListOptions{ResourceVersion: list.GetResourceVersion()}))
	defer stream.Stop()
	for i := range 20 {
		must.Do(create(fmt.Sprintf("widget-%02d", i), i+1))
	}
	err := create("wrong", 0)
	r.check(apierrors.IsInvalid(err), "custom object outside its schema is refused", "%v", err)
	must.Get(widgets.Patch(r.ctx, "widget-07", types.MergePatchType,
		[]byte(`{"status":{"phase":"Done"}}`), metav1.PatchOptions{}, "status"))
	list = must.Get(widgets.List(r.ctx, metav1.ListOptions{Limit: 7}))
	others := must.Get(widgets.List(r.ctx,
		metav1.ListOptions{Limit: 100, Continue: list.GetContinue()}))
	r.check(len(list.Items) == 7 && len(others.Items) == 13, "custom objects list in pages",
		"%d and %d", len(list.Items), len(others.Items))
	kinds := gather(stream, 21)
	r.check(fmt.Sprint(kinds) == "map[ADDED:20 MODIFIED:1]", "custom objects are watched", "%v", kinds)
	r.checkKubectl("-n play get widgets", "", "widget-07")
	r.checkKubectl("delete crd widgets.conformance.invalid --timeout=60s", "", "deleted")
	r.eventually(30*time.Second, "custom kind and its objects are gone",
		func(ctx context.Context) error {
			if _, err := widgets.List(ctx, metav1.ListOptions{}); !apierrors.IsNotFound(err) {
				return fmt.Errorf("answered %v", err)
			}
			return nil
		})
}
