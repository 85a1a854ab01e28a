package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"conformance/harness/must"
	"conformance/harness/process"
)

// apiServer is one kube-apiserver with its client and watchers.
type apiServer struct {
	*kubernetes.Clientset
	name, url string
	// etcd are the addresses of the store.
	etcd    string
	config  *rest.Config
	process *process.Process

	watch     *recording
	informers *watchers
	// lists counts the informers' full lists; listed is its value before the latest outage.
	lists  atomic.Int64
	listed int64
}

// startServer starts an API server and waits until it is ready.
func (r *run) startServer(s *apiServer, extra ...string) {
	s.config = clientConfig(r.authority, "admin", s.url)
	s.Clientset = kubernetes.NewForConfigOrDie(s.config)
	// The identity is made of the host's name: two servers of one host would fight over its lease.
	cached := s != r.plain
	args := append(ServerFlags(r.authority, s.url, s.etcd, filepath.Join(r.dir, "generated-"+s.name)),
		fmt.Sprintf("--watch-cache=%t", cached),
		fmt.Sprintf("--feature-gates=APIServerIdentity=%t,UnknownVersionInteroperabilityProxy=%t",
			cached, cached),
		"--etcd-compaction-interval="+r.interval.String(), "--event-ttl="+r.eventTTL.String(),
		"--vmodule=store=4,watcher=4,compact=4,feature_support_checker=4")
	s.process = must.Get(r.launch("apiserver-"+s.name, "kube-apiserver", append(args, extra...)...))
	r.eventually(2*time.Minute, s.name+" API server is ready", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := s.Discovery().RESTClient().Get().AbsPath("/readyz").DoRaw(ctx)
		return err
	}, s.process)
}

// launch starts a program of the control plane with a log of its own.
func (r *run) launch(name, program string, args ...string) (*process.Process, error) {
	return process.Start(process.Spec{Name: name, Binary: r.tool(program), Args: args, Dir: r.dir,
		Log: filepath.Join(r.dir, name+".log")})
}

func (r *run) tool(name string) string { return filepath.Join(r.bin, name) }

// with is a client of the server that hands every request to a function before it is sent.
func (s *apiServer) with(change func(*http.Request) *http.Request) *kubernetes.Clientset {
	config := rest.CopyConfig(s.config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return &changed{next, change} })
	return kubernetes.NewForConfigOrDie(config)
}

type changed struct {
	next   http.RoundTripper
	change func(*http.Request) *http.Request
}

func (c *changed) RoundTrip(request *http.Request) (*http.Response, error) {
	return c.next.RoundTrip(c.change(request))
}

// component is a program that is started again whenever it ends, as a kubelet does with a static pod.
// kube-controller-manager and kube-scheduler end when they lose their lease, which a store that is
// away for more than ten seconds brings about; at any other time an end is a fault.
type component struct {
	name string
	ends incidents
	// current is the process that was started last.
	current atomic.Pointer[process.Process]
	// ended is closed when the program has ended for good, after the run's context.
	ended chan struct{}
}

const restartDelay = 2 * time.Second

// keep starts a component that works as a user and keeps it running until the run's context ends.
func (r *run) keep(name, user string) {
	start := func() (*process.Process, error) {
		args, err := ComponentFlags(r.authority, user, filepath.Join(r.dir, "generated-"+user))
		if err != nil {
			return nil, err
		}
		return r.launch(name, name, args...)
	}
	child := must.Get(start())
	c := &component{name: name, ended: make(chan struct{})}
	c.current.Store(child)
	r.components = append(r.components, c)
	go func() {
		defer close(c.ended)
		for {
			select {
			case <-r.ctx.Done():
				child.Kill()
				return
			case <-child.Done():
			}
			c.ends.add(time.Now(), time.Now(), child.Failure())
			process.Pause(r.ctx, restartDelay)
			next, err := start()
			if err != nil {
				c.ends.add(time.Now(), time.Now(), err.Error())
				return
			}
			child = next
			c.current.Store(child)
		}
	}()
}
