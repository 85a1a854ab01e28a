package controlplane

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	client "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

// plane is a store and the control plane on it, all on loopback.
type plane struct {
	size
	dir       string
	authority *pki.Authority
	url       string
	client    client.Interface
	// api sends requests by their paths.
	api      rest.Interface
	store    store
	programs []*process.Process
	log      *os.File
	requests requestLog
	// running ends when the plane is stopped.
	running context.Context
	end     context.CancelFunc
}

// start brings everything up, the store first, and waits until each part works.
func start(ctx context.Context, size size, startStore func(*plane)) (*plane, error) {
	// Flush the dirty pages of an earlier run, so that they do not slow down this one.
	syscall.Sync()
	p := &plane{size: size}
	p.running, p.end = context.WithCancel(context.Background())
	err := must.Try(func() {
		p.prepare()
		startStore(p)
		p.startServer(ctx)
		p.startControllers(ctx)
		p.startKwok()
	})
	if err != nil {
		p.Stop()
		return nil, err
	}
	return p, nil
}

// prepare writes the credentials and makes the clients.
func (p *plane) prepare() {
	p.dir = must.Get(os.MkdirTemp("", "bench-"))
	p.url = fmt.Sprintf("https://127.0.0.1:%d", must.Get(process.FreePorts(1))[0])
	p.authority = must.Get(pki.New(p.dir, "cluster-ca"))
	must.Do(kubernetes.IssueAll(p.authority, p.url))
	config := must.Get(clientcmd.BuildConfigFromFlags("", p.authority.Path("admin.kubeconfig")))
	// The load is paced by the clock; the client's own throttle would come on top.
	config.QPS, config.WarningHandler = -1, rest.NoWarnings{}
	config.ContentType = "application/vnd.kubernetes.protobuf"
	clients := must.Get(client.NewForConfig(config))
	p.client, p.api = clients, clients.CoreV1().RESTClient()
}

func (p *plane) run(output io.Writer, name string, args ...string) {
	p.programs = append(p.programs, must.Get(process.Start(process.Spec{Binary: program(name), Args: args, Dir: p.dir,
		Output: output, Log: filepath.Join(p.dir, name+".log")})))
}

// startServer has events end after two minutes and history be compacted every minute, so that both happen within a run.
func (p *plane) startServer(ctx context.Context) {
	generated := filepath.Join(p.dir, "generated-apiserver")
	flags := append(kubernetes.ServerFlags(p.authority, p.url, p.store.urls, generated),
		"--max-requests-inflight=800", "--max-mutating-requests-inflight=400",
		"--event-ttl=2m", "--etcd-compaction-interval=1m", "--vmodule=httplog=3")
	p.log = must.Get(os.Create(filepath.Join(p.dir, "kube-apiserver.log")))
	p.requests.rest = p.log
	p.run(&p.requests, "kube-apiserver", flags...)
	p.await(ctx, "the API server to be ready", func(ctx context.Context) error {
		return p.api.Get().AbsPath("/readyz").Do(ctx).Error()
	})
}

// startControllers waits until the manager has made something and the scheduler has its lease.
func (p *plane) startControllers(ctx context.Context) {
	for program, user := range map[string]string{"kube-controller-manager": "manager", "kube-scheduler": "scheduler"} {
		flags := must.Get(kubernetes.ComponentFlags(p.authority, user, filepath.Join(p.dir, "generated-"+user)))
		// A busy machine must not end a controller, and with the default throttle (20 and 50) a rollout would measure
		// that alone.
		p.run(nil, program, append(flags, "--leader-elect-lease-duration=90s", "--leader-elect-renew-deadline=60s",
			"--kube-api-qps=100", "--kube-api-burst=150")...)
	}
	p.await(ctx, "controllers and scheduler", func(ctx context.Context) error {
		_, made := p.client.CoreV1().ServiceAccounts("default").Get(ctx, "default", metav1.GetOptions{})
		_, leads := p.client.CoordinationV1().Leases("kube-system").Get(ctx, "kube-scheduler", metav1.GetOptions{})
		return errors.Join(made, leads)
	})
}

// kwokConfig has the stages by which kwok simulates kubelets.
//
//go:embed kwok.yaml
var kwokConfig []byte

func (p *plane) startKwok() {
	config := filepath.Join(p.dir, "kwok.yaml")
	must.Do(os.WriteFile(config, kwokConfig, 0o644))
	p.run(nil, "kwok", "--kubeconfig="+p.authority.Path("admin.kubeconfig"), "--config="+config, "-v=WARN")
}

// await waits until something succeeds.
func (p *plane) await(ctx context.Context, what string, do func(context.Context) error) {
	must.Do(process.Await(ctx, 90*time.Second, what, func(ctx context.Context) (bool, string) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		err := do(ctx)
		return err == nil, fmt.Sprint(err)
	}, p.programs...))
}

// guard fails when the store or a program of the control plane ends by itself.
func guard(ctx context.Context, p *plane) error {
	for ctx.Err() == nil {
		for _, running := range append(p.store.processes(), p.programs...) {
			if failure := running.Failure(); failure != "" {
				return errors.New(failure)
			}
		}
		process.Pause(ctx, time.Second)
	}
	return nil
}

// storeRequests is how many the API server has sent to the store, by its own metrics.
func (p *plane) storeRequests(ctx context.Context) (total float64) {
	page := must.Get(p.api.Get().AbsPath("/metrics").DoRaw(ctx))
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families := must.Get(parser.TextToMetricFamilies(bytes.NewReader(page)))
	for _, series := range families["etcd_requests_total"].GetMetric() {
		total += series.GetCounter().GetValue()
	}
	return total
}

// Stop ends the programs, the store last, and removes all that they left.
func (p *plane) Stop() {
	p.end()
	for _, running := range p.programs {
		running.Kill()
	}
	p.store.stop()
	if p.log != nil {
		p.log.Close()
	}
	os.RemoveAll(p.dir)
}
