package kubernetes

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// account is a store that is an account of three hosts on PostgreSQL.
type account struct {
	service  *hosts.Service
	database *hosts.Database
}

const accountName = "control-plane"

// startAccount starts the hosts, and declares an account that trusts the API servers' certificate by its authority and name.
func (r *run) startAccount() {
	a, authority := r.account, r.authority
	a.database = must.Get(hosts.StartDatabase(r.ctx, process.TempDir()))
	args := []string{progressNotices, "--cert-file=" + authority.Path("store.crt"), "--key-file=" + authority.Path("store.key")}
	a.service = must.Get(hosts.Start(r.ctx, hosts.Options{Binary: r.binary, Journal: a.database.Journal, Dir: r.dir, Args: args}, 3))

	clients := hosts.Clients{CA: string(must.Get(os.ReadFile(authority.Path("ca.crt")))), Names: []string{clientName}}
	must.Do(a.service.Admin().Apply(r.ctx, hosts.Document{Name: accountName, Clients: clients}))
}

func (a *account) stop() {
	if a.service != nil {
		for _, h := range a.service.Hosts {
			h.Process.Kill()
		}
	}
	if a.database != nil {
		a.database.Stop()
	}
}

func (a *account) endpoints() string {
	return "https://" + strings.Join(a.service.Endpoints(), ",https://")
}

func (r *run) dialAccount() *grpc.ClientConn {
	return must.Get(hosts.Dial(r.account.service.Hosts[0].Endpoint, must.Get(r.authority.Client("client"))))
}

// hostOfAccount waits until the account runs where it belongs, and nowhere else.
func (r *run) hostOfAccount() (host *hosts.Host) {
	service := r.account.service
	must.Do(process.Await(r.ctx, 30*time.Second, "one host to run the account", func(ctx context.Context) (bool, string) {
		status, err := service.Admin().Show(ctx, accountName)
		if err != nil || !status.IsSettled() {
			return false, fmt.Sprint(status, err)
		}
		host = service.Named(status.Hosts()[0])
		return true, ""
	}))
	return host
}

// moveAccount moves the account away and back by a drain, and again by a restart of its host. That is no outage: no write may fail,
// and the API servers may count and log no error.
func (r *run) moveAccount() {
	service := r.account.service
	r.besideWrites("moves between hosts", func() {
		host := r.hostOfAccount()
		must.Do(service.Drain(r.ctx, host))
		r.check(r.hostOfAccount() != host, "the account has left the drained host", "")
		must.Do(service.Undrain(r.ctx, host))

		host = r.hostOfAccount()
		must.Do(host.Stop())
		r.check(r.hostOfAccount() != host, "the account has left the stopped host", "")
		must.Do(host.Start(r.ctx))
		process.Pause(r.ctx, time.Second)
	})
}

func (r *run) hostKilled() {
	r.endure("death of the host", func(*writers) {
		host := r.hostOfAccount()
		host.Process.Kill()
		process.Pause(r.ctx, restartDelay)
		must.Do(host.Start(r.ctx))
	}, func() { r.checkEvents("on leases survive the death of the host") })
}
