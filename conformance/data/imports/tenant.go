package imports

import (
	"context"
	"fmt"
	"os"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
)

// The tenants are called by these names, which are also those of their users and roles. One name begins with the other.
const (
	leaving = "tenant"
	staying = "tenant2"
)

func prefixOf(tenant string) string { return "/" + tenant + "/" }

// fromTenant is the part tenant.
func fromTenant(s *stage) {
	authority := must.Get(pki.New(s.path("pki"), "shared etcd"))
	etcd := s.startSharedEtcd(authority)
	connect := func(user string) *clientv3.Client { return s.connect(must.Get(authority.Client(user)), etcd.Endpoint) }
	tenant, prefix := connect(leaving), prefixOf(leaving)
	_, err := tenant.Get(s.ctx, prefixOf(staying))
	must.Do(expect(err != nil, "the tenant can read the keys of the other, so the import would not be shown to do without that"))

	neighbour := connect(staying)
	neighbours := s.startWriters("neighbour", 50, putBelow(neighbour, prefixOf(staying)))
	must.Do(s.awaitWrites(neighbours))
	s.change(tenant, prefix, "copied")

	account, flags := s.createAccount()
	imports := importer{s, append(flags, "--from=https://"+etcd.Endpoint, "--prefix="+prefix, "--cacert="+authority.Path("ca.crt"),
		"--cert="+authority.Path(leaving+".crt"), "--key="+authority.Path(leaving+".key"))}
	imports.follow()
	followedFrom := s.revision(tenant, prefix)
	s.change(tenant, prefix, "followed")

	// A prefix cannot be fenced. The command ends at the first write that it sees, so the long time is never waited for.
	own := s.startWriters("own", 50, putBelow(tenant, prefix))
	err = imports.cutOver("--quiet-for=5m")
	must.Do(expect(strings.Contains(fmt.Sprint(err), "clients still write"), "a cut-over while the tenant writes has ended with: %v", err))
	own.stop()

	// The tenant's clients can have seen a revision that only the other tenant has written.
	must.Do(s.awaitWrites(neighbours))
	seen := s.revision(tenant, prefix)
	must.Do(imports.cutOver("--quiet-for=1s"))

	keys := s.keyFacts(tenant, prefix)
	must.Do(same("all keys of the account", keys, s.keyFacts(account, "")))
	must.Do(own.checkKept(s.foundBelow(account, prefix)))

	// The same last write ends the history in both.
	must.Get(tenant.Put(s.ctx, prefix+endOfHistory, ""))
	next := must.Get(account.Put(s.ctx, prefix+endOfHistory, "")).Header.Revision
	must.Do(expect(next > seen, "the account has given revision %d, and the tenant had seen %d", next, seen))
	history := s.historyFacts(tenant, prefix, followedFrom)
	must.Do(same("the events since the copy", history, s.historyFacts(account, prefix, followedFrom)))

	must.Do(s.awaitWrites(neighbours))
	neighbours.stop()
	must.Do(expect(neighbours.failures == 0, "%d writes of the other tenant have failed: %v", neighbours.failures, neighbours.lastFailure))
	must.Do(neighbours.checkKept(s.foundBelow(neighbour, prefixOf(staying))))
	s.say("the account has the tenant's keys, leases and %d events, and no others; the other tenant has made %d writes without a failure",
		len(history), len(neighbours.acknowledged))
}

// startSharedEtcd starts an etcd as Kamaji uses one: each tenant has a prefix, a role for it, and a user without a password who is
// known by the common name of a certificate.
func (s *stage) startSharedEtcd(authority *pki.Authority) *cluster.Server {
	for _, name := range []string{"store", "root", leaving, staying} {
		must.Do(authority.Issue(name, pki.Certificate{CommonName: name}))
	}
	config := must.Get(authority.Client("root"))
	etcd := s.newServer("etcd", cluster.ServerOptions{Binary: options.Tool("etcd"), Secure: config, Args: authority.ServerFlags("store")})
	must.Do(etcd.Restart())

	root := s.connect(config, etcd.Endpoint)
	s.addUser(root, "root", "", "/")
	s.addUser(root, leaving, "", prefixOf(leaving))
	s.addUser(root, staying, "", prefixOf(staying))
	must.Get(root.AuthEnable(s.ctx))
	return etcd
}

// addUser adds a user, who may have no password, with a role of the same name that reads and writes a prefix.
func (s *stage) addUser(c *clientv3.Client, name, password, prefix string) {
	must.Get(c.UserAddWithOptions(s.ctx, name, password, &clientv3.UserAddOptions{NoPassword: password == ""}))
	must.Get(c.RoleAdd(s.ctx, name))
	must.Get(c.RoleGrantPermission(s.ctx, name, prefix, clientv3.GetPrefixRangeEnd(prefix), clientv3.PermissionType(clientv3.PermReadWrite)))
	must.Get(c.UserGrantRole(s.ctx, name, name))
}

// createAccount starts a host with an empty account. It returns a client of that, and the flags by which an import reaches it.
func (s *stage) createAccount() (*clientv3.Client, []string) {
	service := must.Get(hosts.Start(s.ctx, hosts.Options{Binary: s.Meridian, Dir: s.dir}, 1))
	s.atEnd(service.Remove)
	must.Do(service.Admin().Apply(s.ctx, hosts.Document{Name: leaving}))
	credentials := must.Get(service.Admin().Issue(s.ctx, leaving))

	endpoint := service.Hosts[0].Endpoint
	flags := []string{"--to=https://" + endpoint}
	for flag, text := range map[string]string{"to-cacert": credentials.CA, "to-cert": credentials.Certificate, "to-key": credentials.Key} {
		must.Do(os.WriteFile(s.path(flag), []byte(text), 0o600))
		flags = append(flags, "--"+flag+"="+s.path(flag))
	}
	return s.connect(must.Get(credentials.Config()), endpoint), flags
}

// endOfHistory is the key, below a prefix, whose event ends historyFacts.
const endOfHistory = "end"

// historyFacts describes the events that a watch on a prefix delivers after a revision, with their places in the order.
func (s *stage) historyFacts(c *clientv3.Client, prefix string, after int64) (f facts) {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	responses := c.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(after+1))
	for {
		response, open := <-responses
		must.Do(expect(open && response.Err() == nil, "the watch has ended after %d events: %v", len(f), response.Err()))
		for _, e := range response.Events {
			if string(e.Kv.Key) == prefix+endOfHistory {
				return f
			}
			f.add("event %d: %s %s", len(f), e.Type, describe(e.Kv))
		}
	}
}
