package regions

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"conformance/harness/cluster"
	"conformance/harness/load"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

const (
	namespace = "kube-system"
	// cachedLists are those with resourceVersion=0, which an API server answers from its watch cache.
	cachedLists = "list from the cache"
)

// apiServer is a kube-apiserver that knows only the member of its own region.
type apiServer struct {
	*clientset.Clientset
	member   *cluster.Member
	informer cache.SharedIndexInformer
	// informerLists counts how often the informer has asked for all objects.
	informerLists atomic.Int64
}

// relists are the counts that a fresh list raises.
type relists struct{ ofWatchCaches, ofInformer int64 }

// underAPIServers has each region create objects through its own API server.
func (r *rehearsal) underAPIServers() {
	authority := must.Get(pki.New(r.dir, "control plane"))
	must.Do(kubernetes.IssueAll(authority, ""))
	var servers []*apiServer
	for _, m := range r.members.Members {
		servers = append(servers, r.startAPIServer(authority, m))
	}
	before := map[*apiServer]relists{}
	for _, server := range servers {
		before[server] = server.relists(r.ctx)
	}

	// acknowledged has the resourceVersion of each object whose creation was.
	var acknowledged sync.Map
	record := load.NewRecord()
	clients := r.background()
	for _, server := range servers {
		clients.every(100*time.Millisecond, func(ctx context.Context) {
			object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{GenerateName: server.member.Name + "-"}}
			if created, err := server.CoreV1().ConfigMaps(namespace).Create(ctx, object, metav1.CreateOptions{}); err == nil {
				acknowledged.Store(created.Name, created.ResourceVersion)
				record.Sign(load.Writes, server.member.Name, record.Now())
			}
		})
		clients.every(200*time.Millisecond, func(ctx context.Context) {
			if _, err := server.CoreV1().Namespaces().List(ctx, metav1.ListOptions{ResourceVersion: "0"}); err == nil {
				record.Sign(cachedLists, server.member.Name, record.Now())
			}
		})
	}
	r.perform(record, []string{load.Writes, cachedLists}, []string{cachedLists})
	clients.stop()

	for _, server := range servers {
		r.checkObjects(server, &acknowledged)
		now := server.relists(r.ctx)
		fmt.Printf("  the API server of %s has filled %d watch caches again, and its informer has listed %d times\n", server.member.Name,
			now.ofWatchCaches-before[server].ofWatchCaches, now.ofInformer-before[server].ofInformer)
		// A watch cache lists again by itself when its member has had no leader for 30 s, as that of the lost region may have.
		if now != before[server] && r.regions[server.member] != home {
			must.Do(fmt.Errorf("the API server of %s has listed again", server.member.Name))
		}
	}
}

func (r *rehearsal) startAPIServer(authority *pki.Authority, m *cluster.Member) *apiServer {
	url := fmt.Sprintf("https://127.0.0.1:%d", must.Get(process.FreePorts(1))[0])
	// The identity is made of the host's name, so the servers of one machine would fight over its lease.
	args := append(kubernetes.ServerFlags(authority, url, "http://"+m.Endpoint, filepath.Join(m.Dir, "generated")),
		"--feature-gates=APIServerIdentity=false,UnknownVersionInteroperabilityProxy=false")
	running := must.Get(process.Start(process.Spec{Name: "API server of " + m.Name, Binary: options.Tool("kube-apiserver"), Args: args,
		Log: filepath.Join(m.Dir, "apiserver.log")}))
	r.atEnd(running.Kill)

	config := &rest.Config{Host: url, QPS: -1, TLSClientConfig: rest.TLSClientConfig{
		CAFile: authority.Path("ca.crt"), CertFile: authority.Path("admin.crt"), KeyFile: authority.Path("admin.key")}}
	server := &apiServer{Clientset: clientset.NewForConfigOrDie(config), member: m}
	must.Do(process.Await(r.ctx, time.Minute, running.Name+" to be ready", func(ctx context.Context) (bool, string) {
		_, err := server.Discovery().RESTClient().Get().AbsPath("/readyz").DoRaw(ctx)
		return err == nil, fmt.Sprint(err)
	}, running))

	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return listCounter{next, &server.informerLists} })
	factory := informers.NewSharedInformerFactoryWithOptions(clientset.NewForConfigOrDie(config), 0, informers.WithNamespace(namespace))
	server.informer = factory.Core().V1().ConfigMaps().Informer()
	ctx, stop := context.WithCancel(r.ctx)
	r.atEnd(stop)
	factory.StartWithContext(ctx)
	r.await("the informer of "+m.Name+" to be in sync", func() (bool, string) { return server.informer.HasSynced(), "" })
	return server
}

// listCounter counts lists, and watches that begin with all objects.
type listCounter struct {
	next  http.RoundTripper
	lists *atomic.Int64
}

func (c listCounter) RoundTrip(request *http.Request) (*http.Response, error) {
	if query := request.URL.Query(); query.Get("watch") == "" || query.Get("sendInitialEvents") == "true" {
		c.lists.Add(1)
	}
	return c.next.RoundTrip(request)
}

func (a *apiServer) relists(ctx context.Context) relists {
	const series = "apiserver_watch_cache_initializations_total"
	counts := relists{ofInformer: a.informerLists.Load()}
	for line := range strings.Lines(string(must.Get(a.Discovery().RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)))) {
		if strings.HasPrefix(line, series+"{") {
			counts.ofWatchCaches += must.Get(strconv.ParseInt(strings.Fields(line)[1], 10, 64))
		}
	}
	if counts.ofWatchCaches == 0 {
		must.Do(fmt.Errorf("the API server of %s has no series %s", a.member.Name, series))
	}
	return counts
}

// checkObjects waits until a consistent list and the informer both have every object as it was acknowledged.
func (r *rehearsal) checkObjects(server *apiServer, acknowledged *sync.Map) {
	r.await("the API server of "+server.member.Name+" to show what was acknowledged", func() (bool, string) {
		list, err := server.CoreV1().ConfigMaps(namespace).List(r.ctx, metav1.ListOptions{})
		if err != nil {
			return false, err.Error()
		}
		listed := map[string]string{}
		for _, object := range list.Items {
			listed[object.Name] = object.ResourceVersion
		}
		informed := map[string]string{}
		for _, item := range server.informer.GetStore().List() {
			object := item.(*corev1.ConfigMap)
			informed[object.Name] = object.ResourceVersion
		}
		for key, version := range acknowledged.Range {
			if name := key.(string); listed[name] != version || informed[name] != version {
				return false, fmt.Sprintf("%s was acknowledged at %s; the list has %q, the informer %q", name, version, listed[name], informed[name])
			}
		}
		return true, ""
	})
}
