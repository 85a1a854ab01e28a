package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
)

const loadNamespaces = 5

// bootstrap starts everything, and begins a raw watch and a set of informers through each API server.
func (r *run) bootstrap() {
	if r.members != nil {
		r.greetMembers()
	}
	if r.store != nil {
		r.greetStore()
	}
	// The first server creates what a fresh cluster lacks; a second one at the same instant would
	// only compete with it.
	r.startServer(r.cached)
	r.startServer(r.plain)
	if !r.quick {
		r.keep(managerName, "manager")
		r.keep(schedulerName, "scheduler")
		r.eventually(time.Minute, "controllers have started", func(ctx context.Context) error {
			_, err := r.plain.CoreV1().ServiceAccounts("default").Get(ctx, "default",
				metav1.GetOptions{})
			return err
		})
		r.startKubelets()
	}
	for _, name := range []string{"play", "work", "paged"} {
		r.makeNamespace(name)
	}
	for i := range loadNamespaces {
		r.makeNamespace(fmt.Sprintf("load-%d", i))
	}
	list := must.Get(r.plain.CoreV1().ConfigMaps("").List(r.ctx, metav1.ListOptions{}))
	r.from = must.Get(strconv.ParseInt(list.ResourceVersion, 10, 64))
	for _, s := range r.servers() {
		s.watch = &recording{at: r.from}
		go s.watch.follow(r.ctx, s.CoreV1().ConfigMaps("").Watch)
		r.startInformers(s)
	}
}

func (r *run) makeNamespace(name string) {
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}
	must.Get(r.cached.CoreV1().Namespaces().Create(r.ctx, namespace, metav1.CreateOptions{}))
}

// greetStore starts the store and asks it all that a kubelet and a monitor ask.
func (r *run) greetStore() {
	r.startStore("store is ready with kubeadm's flags")
	for path, want := range map[string]string{"/livez": "ok", "/readyz": "ok",
		"/health?serializable=true": `"health":"true"`, "/metrics": "etcd_server_has_leader 1"} {
		body, err := fetch(r.ctx, http.DefaultClient, r.store.probes+path)
		r.check(strings.Contains(body, want), "store answers "+path, "%s, %v", firstLine(body), err)
	}
	go r.store.probing.follow(r.ctx, r.store.probes)
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line[:min(120, len(line))]
}
