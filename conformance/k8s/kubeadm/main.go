// Package kubeadm judges kubeadm's stacked control plane on a shared journal. The real kubeadm creates, joins, replaces, upgrades and
// resets nodes that are namespaces, with the configuration and the commands of docs/deploy/kubernetes.md. On each node a stand-in for the kubelet
// runs the member and a real kube-apiserver from kubeadm's manifests. A client writes throughout, and every step ends with the checks
// of verdict.go. steps.go has the steps. With an etcd as -meridian, those that need a shared journal are left out. It needs root.
package kubeadm

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pods"
	"conformance/harness/process"
)

// Main is the area `kubeadm`.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	only := flag.String("only", "", "after the first step, run only those whose name contains this")
	keep := flag.Bool("keep", false, "keep the nodes' files and logs")
	common := options.Parse(nil)
	must.Do(pods.Isolate())

	// client-go would report every connection that a step cuts.
	klog.SetSlogLogger(slog.New(slog.DiscardHandler))

	dir := must.Get(os.MkdirTemp("", "kubeadm-"))
	if *keep {
		log.Printf("the files are in %s", dir)
	} else {
		defer process.Discard(dir)
	}

	version := must.Get(process.Run(ctx, common.Meridian, "--version"))
	s := &site{ctx: ctx, dir: dir, binary: common.Meridian, isEtcd: !strings.Contains(strings.ToLower(version), "meridian")}
	defer s.close()
	s.open()

	steps := fullSteps
	if common.Quick {
		steps = quickSteps
	}
	for i, step := range steps {
		if (step.needsJournal && s.isEtcd) || (i > 0 && !strings.Contains(step.name, *only)) {
			continue
		}
		began := time.Now()
		err := must.Try(func() { step.run(s) })
		if ctx.Err() != nil {
			return fmt.Errorf("%s: interrupted", step.name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w\n%s", step.name, err, s.podLogs())
		}
		log.Printf("ok  %s (%v; %d writes so far)", step.name, time.Since(began).Round(time.Second), s.writer.count())
	}
	return nil
}
