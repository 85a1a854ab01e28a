package recipes

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"conformance/harness/beside"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/pki"
)

// replayKamaji takes a tenant through its life on two accounts and on two real etcds, and compares every call.
func replayKamaji(p *platform, origin, target *dataStore) {
	// The tenant keeps its schema when it moves, and gets a certificate from the new DataStore's CA.
	schema := origin.schema
	var onEtcd, onAccounts transcript
	replay(p, schema, onEtcd.openEtcd(origin, schema), onEtcd.openEtcd(target, schema))
	replay(p, schema, onAccounts.openAccount(origin, schema), onAccounts.openAccount(target, schema))

	report := beside.Report{Masks: []beside.Mask{beside.NewMask("", `(cluster_id|member_id|raft_term): *\d+`, "$1:...")}}
	expect(len(onEtcd) == len(onAccounts), "etcd got %d calls, and the accounts %d", len(onEtcd), len(onAccounts))
	for i, want := range onEtcd {
		got := onAccounts[i]
		report.Compare(want.request, want.request+"\n"+want.answer, got.request+"\n"+got.answer)
	}
	must.Do(report.Verdict())
}

// replayStore is a DataStore, with the clients of Kamaji and of the tenant's API server.
type replayStore struct{ admin, tenant *clientv3.Client }

// replay goes through the tenant's life for each version of Kamaji: without authentication, as in the recipe, and then with it.
func replay(p *platform, schema string, origin, target replayStore) {
	for _, authenticated := range []bool{false, true} {
		if authenticated {
			origin.enableAuthentication(p)
			target.enableAuthentication(p)
		}
		for _, version := range kamajiVersions {
			life{version: version, schema: schema, authenticated: authenticated, origin: origin, target: target}.live(p)
		}
	}
}

func (s replayStore) enableAuthentication(p *platform) {
	ctx, cancel := p.limited()
	defer cancel()
	must.Get(s.admin.UserAddWithOptions(ctx, "root", "", &clientv3.UserAddOptions{NoPassword: true}))
	must.Get(s.admin.UserGrantRole(ctx, "root", "root"))
	must.Get(s.admin.AuthEnable(ctx))
}

// life is that of one tenant, from its set-up on one DataStore to its removal from another.
type life struct {
	version        kamajiVersion
	schema         string
	authenticated  bool
	origin, target replayStore
}

// The neighbours are keys of other tenants, which sort before and after those of the replayed one.
const (
	earlierNeighbour = "/a_a/key"
	laterNeighbour   = "/z_z/key"
	objectsOfTenant  = 5
)

// live leaves both stores without keys, and without the tenant's user and role.
func (l life) live(p *platform) {
	ctx, cancel := p.limited()
	defer cancel()
	origin := kamajiConnection{ctx: ctx, client: l.origin.admin, version: l.version, schema: l.schema}
	target := kamajiConnection{ctx: ctx, client: l.target.admin, version: l.version, schema: l.schema}
	which := fmt.Sprintf("%s Kamaji, authentication %t", l.version.name, l.authenticated)

	origin.check()
	expect(origin.setUp(), "%s: the first set-up created nothing", which)
	expect(!origin.setUp(), "%s: the second set-up created something", which)

	for i := range objectsOfTenant {
		must.Get(l.origin.tenant.Put(ctx, fmt.Sprintf("%sconfigmaps/%d", origin.prefix(), i), fmt.Sprintf("k8s\x00%d", i)))
	}
	must.Get(l.origin.admin.Put(ctx, earlierNeighbour, "theirs"))
	must.Get(l.origin.admin.Put(ctx, laterNeighbour, "theirs"))
	_, err := l.origin.tenant.Get(ctx, earlierNeighbour)
	expect(errors.Is(err, rpctypes.ErrPermissionDenied) == l.authenticated, "%s: a read outside the prefix gives the error %v", which, err)

	origin.moveTo(target)
	expect(target.setUp(), "%s: the set-up after the move created nothing", which)
	moved := must.Get(l.target.tenant.Get(ctx, target.prefix(), clientv3.WithPrefix())).Count
	expect(moved == objectsOfTenant, "%s: %d keys of the tenant have moved", which, moved)
	// The manual warns of this.
	movedNeighbour := p.count(l.target.admin, laterNeighbour) == 1
	expect(movedNeighbour == l.version.movesNeighbours, "%s: another tenant's key has moved: %t", which, movedNeighbour)

	for _, connection := range []kamajiConnection{origin, target} {
		connection.remove()
		// Kamaji repeats the removal if it could not record the first.
		connection.remove()
		expect(p.count(connection.client, connection.prefix()) == 0, "%s: keys are left after the removal", which)
		must.Get(connection.client.Delete(ctx, "/", clientv3.WithPrefix()))
	}
}

// transcript has the calls that its clients have made, one after the other.
type transcript []call

type call struct{ request, answer string }

func (t *transcript) openAccount(d *dataStore, user string) replayStore {
	return replayStore{
		admin:  d.connect(tlsConfig(d.admin), t.recorder()),
		tenant: d.connect(tlsConfig(d.issue(user)), t.recorder()),
	}
}

// openEtcd starts an etcd that trusts the same CA of the tenant as the DataStore's account, and an administrator of its own.
func (t *transcript) openEtcd(d *dataStore, user string) replayStore {
	authority := must.Get(pki.New(filepath.Join(d.home, "etcd"), "etcd"))
	must.Do(authority.Issue("server", pki.Certificate{CommonName: "etcd"}))
	must.Do(authority.Issue("root", pki.Certificate{CommonName: "root"}))
	ownCA := must.Get(os.ReadFile(authority.Path("ca.crt")))
	tenantCA := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: d.signer.certificate.Raw})
	must.Do(os.WriteFile(authority.Path("clients.crt"), append(tenantCA, ownCA...), 0o644))

	admin := must.Get(authority.Client("root"))
	flags := append(authority.ServerFlags("server"), "--trusted-ca-file="+authority.Path("clients.crt"))
	etcd := d.startEtcd(cluster.ServerOptions{Args: flags, Secure: admin})

	tenant := d.issue(user)
	tenant.CA = string(ownCA)
	return replayStore{
		admin:  d.open(etcd.Endpoint, admin, t.recorder()),
		tenant: d.open(etcd.Endpoint, tlsConfig(tenant), t.recorder()),
	}
}

// recorder makes a client add its calls to the transcript.
func (t *transcript) recorder() grpc.DialOption {
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, response any, connection *grpc.ClientConn,
		invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		err := invoke(ctx, method, request, response, connection, options...)
		*t = append(*t, call{request: fmt.Sprint(method, " ", request), answer: fmt.Sprint(response, "\n", err)})
		return err
	})
}
