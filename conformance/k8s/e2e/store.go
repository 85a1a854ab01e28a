package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/nodes"
	"conformance/harness/process"
)

const (
	account = "cluster"
	// restartInterval is the time from one host's being ready again to the stop of the next.
	restartInterval = 20 * time.Second

	stackedConfig  = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"
	externalConfig = stackedConfig + `etcd:
  external:
    endpoints: [https://%s]
    caFile: /etc/kubernetes/pki/account/ca.crt
    certFile: /etc/kubernetes/pki/account/client.crt
    keyFile: /etc/kubernetes/pki/account/client.key
`
)

// service is three hosts on PostgreSQL, which run at the gateway.
type service struct {
	*hosts.Service
	site *nodes.Site
}

func startService(site *nodes.Site, meridian string) service {
	must.Do(os.WriteFile(site.Path("password"), []byte(nodes.DatabasePassword), 0o600))
	journal := fmt.Sprintf("postgres://meridian@%s/meridian?sslmode=verify-full&sslrootcert=%s&password_file=%s",
		nodes.DatabaseHost, site.Database().CAFile, site.Path("password"))

	started := must.Get(hosts.Start(site.Ctx, hosts.Options{
		Binary: meridian, Address: nodes.Gateway, Dir: site.Dir, Journal: func(string) string { return journal },
		Args: []string{"--watch-progress-notify-interval=5s"},
	}, 3))
	site.AtEnd(started.Remove)
	return service{started, site}
}

// configure creates the account, gives the first node its credentials, and returns the ClusterConfiguration.
func (s service) configure(first *nodes.Node) string {
	must.Do(s.Admin().Apply(s.site.Ctx, hosts.Document{Name: account}))
	credentials := must.Get(s.Admin().Issue(s.site.Ctx, account))
	first.Write("/etc/kubernetes/pki/account/ca.crt", credentials.CA)
	first.Write("/etc/kubernetes/pki/account/client.crt", credentials.Certificate)
	first.Write("/etc/kubernetes/pki/account/client.key", credentials.Key)
	return fmt.Sprintf(externalConfig, strings.Join(s.Endpoints(), ", https://"))
}

func stackedEtcd(*nodes.Node) string { return stackedConfig }

// restartInTurn stops and starts one host after the other, as an upgrade does, until the returned function asks how often.
func (s service) restartInTurn() (finish func() int) {
	wanted, stop := context.WithCancel(s.site.Ctx)
	s.site.AtEnd(stop)
	restarts := 0
	ended := make(chan error, 1)

	go func() {
		ended <- must.Try(func() {
			for process.Pause(wanted, restartInterval); wanted.Err() == nil; process.Pause(wanted, restartInterval) {
				host := s.Hosts[restarts%len(s.Hosts)]
				must.Do(host.Stop())
				must.Do(host.Start(s.site.Ctx))
				restarts++
			}
		})
	}()
	return func() int {
		stop()
		must.Do(<-ended)
		return restarts
	}
}
