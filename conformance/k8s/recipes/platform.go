package recipes

import (
	"context"
	"fmt"
	"log"
	"path/filepath"
	"slices"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	// serviceName and serviceAddress are those of the chart's release "store" in the namespace "meridian".
	serviceName    = "store-meridian.meridian.svc"
	serviceAddress = serviceName + ":2379"
	// domain gives each account a host name. The recipes need none, but it lets a client ask for another tenant's account.
	domain = "accounts.test"
)

// platform is what the manual expects before it begins: a management cluster, a service of hosts and the controller.
type platform struct {
	ctx           context.Context
	dir, meridian string

	management *apiServer
	hosts      *hosts.Service
	service    *service

	// cleanups end what has been started, and run in reverse order.
	cleanups []func()
}

func (p *platform) start(controller string, quick bool) {
	log.Print("starting a management cluster, hosts and the controller")
	etcd := p.startEtcd(cluster.ServerOptions{})
	p.management = launchAPIServer(filepath.Join(p.dir, "management"), nil, []string{"--etcd-servers=http://" + etcd.Endpoint})
	p.atEnd(p.management.Process.Kill)

	p.startHosts(quick)

	must.Do(p.management.AwaitReady(p.ctx))
	p.shell(inRepository("."), `
		kubectl apply -f deploy/helm/meridian/files/account-crd.yaml
		kubectl wait crd/accounts.meridian.internal --for=condition=Established --timeout=2m`)

	health := fmt.Sprintf("127.0.0.1:%d", must.Get(process.FreePorts(1))[0])
	started := must.Get(process.Start(process.Spec{
		Binary: controller,
		Args:   []string{"--admin", string(p.hosts.Admin()), "--listen-health", health, "--endpoints", "https://" + serviceAddress},
		Env:    []string{"KUBECONFIG=" + p.management.kubeconfig},
		Log:    filepath.Join(p.dir, "controller.log"),
	}))
	p.atEnd(started.Kill)
}

// startHosts starts the hosts and the Service before them. They issue their own certificate, whose CA's key no recipe gets.
func (p *platform) startHosts(quick bool) {
	settings := hosts.Options{Binary: p.meridian, Dir: p.dir,
		Args: []string{"--advertise-client-urls=https://" + serviceAddress, "--domain=" + domain}}
	count := 1
	if !quick {
		database := must.Get(hosts.StartDatabase(p.ctx, p.dir))
		p.atEnd(database.Stop)
		settings.Journal = database.Journal
		count = 3
	}
	p.hosts = must.Get(hosts.Start(p.ctx, settings, count))
	p.atEnd(p.hosts.Remove)

	p.service = must.Get(startService(p.hosts.Endpoints()))
	p.atEnd(p.service.close)
}

// startEtcd starts a real etcd, which runs until the judge ends.
func (p *platform) startEtcd(settings cluster.ServerOptions) *cluster.Server {
	settings.Binary = options.Tool("etcd")
	server := must.Get(cluster.NewServer(settings))
	p.atEnd(server.Remove)
	must.Do(server.Restart())
	return server
}

// shell runs commands in a folder, with a kubectl that administers the management cluster. The first failure ends them.
func (p *platform) shell(dir, commands string) {
	const prelude = `PATH="$1:$PATH"; cd "$2"; export KUBECONFIG="$3" KUBECACHEDIR="$4"` + "\n"
	must.Get(process.Run(p.ctx, "bash", "-euo", "pipefail", "-c", prelude+commands, "bash",
		filepath.Dir(options.Tool("kubectl")), dir, p.management.kubeconfig, filepath.Join(p.dir, "kubectl-cache")))
}

func (p *platform) atEnd(cleanup func()) { p.cleanups = append(p.cleanups, cleanup) }

func (p *platform) stop() {
	for _, cleanup := range slices.Backward(p.cleanups) {
		cleanup()
	}
}
