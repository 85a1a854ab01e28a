package chart

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"

	"conformance/harness/must"
	"conformance/harness/nodes"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// foreignKinds are the custom resources of other projects that the chart renders. The API server takes any content for them; the
// part "schemas" checks that.
var foreignKinds = map[string]schema.GroupVersionResource{
	"Certificate":    {Group: "cert-manager.io", Version: "v1", Resource: "certificates"},
	"Issuer":         {Group: "cert-manager.io", Version: "v1", Resource: "issuers"},
	"ServiceMonitor": {Group: "monitoring.coreos.com", Version: "v1", Resource: "servicemonitors"},
	"PrometheusRule": {Group: "monitoring.coreos.com", Version: "v1", Resource: "prometheusrules"},
}

const definition = `---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]s.%[2]s}
spec:
  group: %[2]s
  scope: Namespaced
  names: {plural: %[1]s, kind: %[3]s}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`

func addImages(_ *nodes.Site, images *nodes.Images) {
	images.Tag(nodes.ServerImage, "localhost/meridian:next")
	images.NewTree().Add(must.Get(os.Executable()), kmsProgram).Load(nodes.Config{Entrypoint: []string{kmsProgram}}, kmsImage)
}

func (r *run) startCluster(isQuick bool) {
	first := r.site.NewNode("node-1")
	r.cluster = r.site.Init(first, r.site.Configure(nodes.Page("deploy/kubernetes.md").Block("single.yaml")))
	r.nodes = []*nodes.Node{first}
	r.cluster.SpreadDNS(1)
	if !isQuick {
		r.nodes = append(r.nodes, r.cluster.Grow("node-2", "node-3")...)
		r.cluster.SpreadDNS(len(r.nodes))
	}
	log.Printf("kubeadm has created a cluster of Kubernetes %s on Meridian", r.site.Version)

	r.backends = must.Get(pki.New(r.site.Path("backends"), "backends"))
	must.Do(r.backends.Issue("server", pki.Certificate{Names: []string{nodes.BackendHost}}))
	r.createVolumes()
	r.defineForeignKinds()

	running, stop := context.WithCancel(r.ctx)
	r.site.AtEnd(stop)
	r.followPods(running)
	go r.playCertManager(running)
}

func (r *run) defineForeignKinds() {
	var manifest strings.Builder
	for kind, resource := range foreignKinds {
		fmt.Fprintf(&manifest, definition, resource.Resource, resource.Group, kind)
	}
	r.cluster.Apply(manifest.String())
	r.cluster.Kubectl("wait", "--for=condition=Established", "--timeout=5m", "crd", "--all")
}

// followPods fills lastSeen. The kubelet reports how the containers have ended before it lets a pod go.
func (r *run) followPods(ctx context.Context) {
	note := func(object any) {
		if pod, isPod := object.(*corev1.Pod); isPod {
			r.lastSeen.Store(pod.UID, pod)
		}
	}
	informer := informers.NewSharedInformerFactory(r.cluster, 0).Core().V1().Pods().Informer()
	must.Get(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: note, UpdateFunc: func(_, now any) { note(now) }, DeleteFunc: note}))
	go informer.RunWithContext(ctx)
}

func (r *run) playCertManager(ctx context.Context) {
	client := must.Get(dynamic.NewForConfig(r.cluster.Config()))
	managers := map[string]*certManager{}
	for ; ctx.Err() == nil; process.Pause(ctx, time.Second) {
		if err := must.Try(func() { r.issueCertificates(client, managers) }); err != nil && ctx.Err() == nil {
			log.Printf("cert-manager: %v", err)
		}
	}
}

func (r *run) issueCertificates(client dynamic.Interface, managers map[string]*certManager) {
	byNamespace := map[string]objects{}
	for _, kind := range []string{"Certificate", "Issuer"} {
		for _, object := range must.Get(client.Resource(foreignKinds[kind]).List(r.ctx, metav1.ListOptions{})).Items {
			byNamespace[object.GetNamespace()] = append(byNamespace[object.GetNamespace()], object)
		}
	}

	for namespace, all := range byNamespace {
		if managers[namespace] == nil {
			managers[namespace] = newCertManager(r.site.Path("cert-manager", namespace))
		}
		r.createSecrets(namespace, managers[namespace].issueNew(all))
	}
}

func (r *run) createSecrets(namespace string, secrets map[string]secret) {
	for name, data := range secrets {
		object := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}
		must.Get(r.cluster.CoreV1().Secrets(namespace).Create(r.ctx, object, metav1.CreateOptions{}))
	}
}
