package kubernetes

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// Standalone is a kube-apiserver for an area that brings its own store and workload, with a client that may do everything.
type Standalone struct {
	*kubernetes.Clientset
	Process *process.Process
}

// LaunchStandalone starts an API server on a store and does not wait for it. The authority has the certificates of IssueAll, and
// the log is in dir.
func LaunchStandalone(a *pki.Authority, dir, name, store string, extra ...string) (s *Standalone, err error) {
	defer must.Return(&err)
	url := fmt.Sprintf("https://127.0.0.1:%d", must.Get(process.FreePorts(1))[0])
	client := must.Get(kubernetes.NewForConfig(clientConfig(a, "admin", url)))

	// The identity is made of the host's name: two servers of one host would fight over its lease.
	args := append(ServerFlags(a, url, store, filepath.Join(dir, "generated-"+name)),
		"--feature-gates=APIServerIdentity=false,UnknownVersionInteroperabilityProxy=false")
	started := must.Get(process.Start(process.Spec{Name: name, Binary: options.Tool("kube-apiserver"), Args: append(args, extra...),
		Dir: dir, Log: filepath.Join(dir, name+".log")}))
	return &Standalone{Clientset: client, Process: started}, nil
}

// AwaitReady waits until the server is ready and has made the namespace "default".
func (s *Standalone) AwaitReady(ctx context.Context) error {
	return process.Await(ctx, 2*time.Minute, s.Process.Name+" to be ready", func(ctx context.Context) (bool, string) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := s.Discovery().RESTClient().Get().AbsPath("/readyz").DoRaw(ctx)
		if err == nil {
			_, err = s.CoreV1().Namespaces().Get(ctx, metav1.NamespaceDefault, metav1.GetOptions{})
		}
		return err == nil, fmt.Sprint(err)
	}, s.Process)
}

// Series returns the values of a metric by their labels. It fails if the server has no such metric.
func (s *Standalone) Series(ctx context.Context, name string) (values map[string]float64, err error) {
	defer must.Return(&err)
	values = map[string]float64{}
	for _, sample := range (&apiServer{Clientset: s.Clientset}).scrape(ctx) {
		if has(sample, name, nil) {
			values[sample.Metric.String()] = float64(sample.Value)
		}
	}
	if len(values) == 0 {
		return nil, fmt.Errorf("%s has no metric %s", s.Process.Name, name)
	}
	return values, nil
}
