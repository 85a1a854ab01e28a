package chart

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/pods"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

const (
	apiPort  = "6443"
	apiURL   = "https://" + pods.Gateway + ":" + apiPort
	apiStore = "http://127.0.0.1:12379"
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

// cluster is a real control plane, with stand-ins for the rest of Kubernetes.
type cluster struct {
	*run
	client    *clientset.Clientset
	dynamic   *dynamic.DynamicClient
	informers informers.SharedInformerFactory
	kubelet   *kubelet
	proxies   *services
	// problems holds the last error of each stand-in, for the report of a failure.
	problems sync.Map
}

func (r *run) cluster() *cluster {
	if r.startedCluster == nil {
		c := &cluster{run: r}
		c.startControlPlane()
		c.defineForeignKinds()
		c.startStandIns()
		r.startedCluster = c
	}
	return r.startedCluster
}

func (c *cluster) startControlPlane() {
	authority := must.Get(pki.New(c.path("kubernetes"), "kubernetes"))
	must.Do(kubernetes.IssueAll(authority, apiURL))
	must.Do(authority.Issue("apiserver", pki.Certificate{Addresses: []net.IP{net.ParseIP(pods.Gateway)}}))

	c.start("store", c.meridian, "--data-dir="+c.path("store"), "--listen-client-urls="+apiStore, "--advertise-client-urls="+apiStore)
	flags := kubernetes.ServerFlags(authority, apiURL, apiStore, c.path("generated"))
	c.start("kube-apiserver", options.Tool("kube-apiserver"), append(flags, "--bind-address="+pods.Gateway, "--advertise-address="+pods.Gateway)...)
	c.await("kube-apiserver", func() (bool, string) {
		_, err := c.fetch(must.Get(authority.Client("admin")), http.MethodGet, apiURL+"/readyz", "")
		return err == nil, fmt.Sprint(err)
	})

	kubeconfig := authority.Path("admin.kubeconfig")
	c.start("kube-controller-manager", options.Tool("kube-controller-manager"), "--kubeconfig="+kubeconfig, "--leader-elect=false",
		"--secure-port=0", "--root-ca-file="+authority.Path("ca.crt"),
		"--controllers=statefulset,deployment,replicaset,endpointslice,disruption,serviceaccount,garbagecollector,root-ca-cert-publisher")

	config := must.Get(clientcmd.BuildConfigFromFlags("", kubeconfig))
	config.QPS = -1
	c.client = must.Get(clientset.NewForConfig(config))
	c.dynamic = must.Get(dynamic.NewForConfig(config))
}

func (c *cluster) start(name, binary string, flags ...string) {
	c.atEnd(must.Get(process.Start(process.Spec{Name: name, Binary: binary, Args: flags, Log: c.path(name + ".log")})).Kill)
}

func (c *cluster) defineForeignKinds() {
	var manifest strings.Builder
	for kind, resource := range foreignKinds {
		fmt.Fprintf(&manifest, definition, resource.Resource, resource.Group, kind)
	}
	must.Get(c.command(manifest.String(), "kubectl", "apply", "--filename=-"))
	must.Get(c.command("", "kubectl", "wait", "--for=condition=Established", "--timeout=5m", "crd", "--all"))
}

func (c *cluster) startStandIns() {
	for _, node := range c.nodes {
		must.Get(c.client.CoreV1().Nodes().Create(c.ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node.Name}}, metav1.CreateOptions{}))
	}
	c.informers = informers.NewSharedInformerFactory(c.client, 0)
	c.kubelet = newKubelet(c)
	c.proxies = newServices(c)
	c.atEnd(c.kubelet.killAll)

	running, stop := context.WithCancel(c.ctx)
	c.informers.Start(running.Done())
	c.informers.WaitForCacheSync(running.Done())

	var loops sync.WaitGroup
	repeat := func(name string, interval time.Duration, step func()) {
		loops.Go(func() {
			for ; running.Err() == nil; process.Pause(running, interval) {
				c.try(name, step)
			}
		})
	}
	managers := map[string]*certManager{}
	repeat("kubelet", 100*time.Millisecond, c.kubelet.sync)
	repeat("services", 100*time.Millisecond, c.proxies.sync)
	repeat("cert-manager", time.Second, func() { c.issueCertificates(managers) })
	c.atEnd(func() {
		stop()
		loops.Wait()
	})
}

// try runs a step that will be repeated if it fails, as those of Kubernetes' own components are.
func (c *cluster) try(name string, step func()) {
	if err := must.Try(step); err != nil {
		c.problems.Store(name, err)
	} else {
		c.problems.Delete(name)
	}
}

func (c *cluster) issueCertificates(managers map[string]*certManager) {
	byNamespace := map[string]objects{}
	for _, kind := range []string{"Certificate", "Issuer"} {
		for _, object := range must.Get(c.dynamic.Resource(foreignKinds[kind]).List(c.ctx, metav1.ListOptions{})).Items {
			byNamespace[object.GetNamespace()] = append(byNamespace[object.GetNamespace()], object)
		}
	}

	for namespace, all := range byNamespace {
		if managers[namespace] == nil {
			managers[namespace] = newCertManager(c.path("cert-manager", namespace))
		}
		c.createSecrets(namespace, managers[namespace].issueNew(all))
	}
}

func (c *cluster) createSecrets(namespace string, secrets map[string]secret) {
	for name, data := range secrets {
		object := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}
		must.Get(c.client.CoreV1().Secrets(namespace).Create(c.ctx, object, metav1.CreateOptions{}))
	}
}

// report describes the pods and the stand-ins after a failure. It may be asked of nil.
func (c *cluster) report() string {
	if c == nil {
		return ""
	}
	var text strings.Builder
	for name, problem := range c.problems.Range {
		fmt.Fprintf(&text, "\n%s: %v", name, problem)
	}
	for _, pod := range c.kubelet.podsIn("") {
		text.WriteString("\n" + pod.Tail(12))
	}
	return text.String()
}
