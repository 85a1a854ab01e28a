package cluster

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// With -account, a server that is not etcd is an account of `meridian host`, and a tunnel at its endpoint adds the TLS.

// account is that form of a server.
type account struct {
	// id is known once a host has been launched.
	id string
	// endpoint is the client listener of the process.
	endpoint  string
	admin     hosts.Admin
	authority *pki.Authority
	tunnel    io.Closer
}

const accountName = "conformance"

// isAccount tells whether the next launch is that of a host.
func (s *Server) isAccount() bool {
	return options.InAccount() && filepath.Base(s.options.Binary) != "etcd"
}

func (s *Server) newAccount() *account {
	ports := must.Get(process.FreePorts(2))
	authority := must.Get(pki.New(filepath.Join(s.Dir, "pki"), "account"))
	must.Do(authority.Issue("host", pki.Certificate{CommonName: "host"}))
	// A common name would be the user of every request that has no token.
	must.Do(authority.Issue("client", pki.Certificate{Organizations: []string{"conformance"}}))
	return &account{endpoint: fmt.Sprintf("127.0.0.1:%d", ports[0]), admin: hosts.Admin(fmt.Sprintf("http://127.0.0.1:%d", ports[1])),
		authority: authority}
}

// launchBehindTunnel runs a host or an etcd and opens the tunnel, which closes when the process ends.
func (s *Server) launchBehindTunnel() (err error) {
	defer must.Return(&err)
	if s.account == nil {
		s.account = s.newAccount()
	}
	a := s.account
	if a.tunnel != nil {
		a.tunnel.Close()
	}

	var launched *process.Process
	if !s.isAccount() {
		trust := []string{"--client-cert-auth", "--trusted-ca-file=" + a.authority.Path("ca.crt")}
		launched = must.Get(s.launch(slices.Concat(s.flags(), a.listener(), trust)))
	} else {
		flags, document := a.translate(s.flags())
		launched = must.Get(s.launch(flags))
		must.Do(a.admin.AwaitReady(context.Background(), launched))
		must.Do(a.admin.Apply(context.Background(), document))
		a.id = must.Get(a.admin.Show(context.Background(), accountName)).ID
	}

	tunnel := must.Get(hosts.Tunnel(s.Endpoint, a.endpoint, must.Get(a.authority.Client("client"))))
	a.tunnel = tunnel
	go func() {
		<-launched.Done()
		tunnel.Close()
	}()
	return nil
}

// listener returns the flags with which a process takes the connections of the tunnel.
func (a *account) listener() []string {
	return []string{"--listen-client-urls=https://" + a.endpoint,
		"--cert-file=" + a.authority.Path("host.crt"), "--key-file=" + a.authority.Path("host.key")}
}

// translate divides the flags of a server between a host and the document of its account.
func (a *account) translate(server []string) (host []string, document hosts.Document) {
	host = append([]string{"host", "--listen-admin-urls=" + string(a.admin)}, a.listener()...)
	document = hosts.Document{Name: accountName, Retention: hosts.Retention{History: "0s"},
		Clients: hosts.Clients{CA: string(must.Get(os.ReadFile(a.authority.Path("ca.crt"))))}}

	for _, flag := range server {
		switch name, value, _ := strings.Cut(flag, "="); name {
		case "--listen-client-urls":
			// The tunnel has that address.
		case "--advertise-client-urls":
			host = append(host, name+"="+secure(value))
		case "--quota-backend-bytes":
			document.Quota = value
		case "--listen-peer-urls", "--initial-cluster", "--initial-cluster-token", "--initial-cluster-state":
			// A host with files has no peers, and the service names its stores.
		default:
			host = append(host, flag)
		}
	}
	return host, document
}

func secure(url string) string { return strings.Replace(url, "http://", "https://", 1) }

// Twin returns the flags that give an etcd the member id and URLs of this account, if both have SameIdentity. It is nil for a
// server. The cluster id still differs: an account's follows from its token alone, so that it is the same on every host.
func (s *Server) Twin() []string {
	if s.account == nil {
		return nil
	}
	return []string{"--initial-cluster-token=meridian." + s.account.id, "--advertise-client-urls=" + secure(identityClients)}
}
