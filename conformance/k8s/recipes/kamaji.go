package recipes

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/hosts"
	"conformance/harness/must"
)

func judgeKamaji(p *platform) {
	log.Print("kamaji: its calls are answered as by etcd")
	origin := readDataStore(p.follow("kamaji", "origin"))
	target := readDataStore(p.follow("kamaji", "target"))
	replayKamaji(p, origin, target)

	log.Print("kamaji: an API server runs on a certificate that Kamaji would sign, and the account compacts")
	shop := readDataStore(p.follow("kamaji", exampleTenant))
	shop.run(shop.pod(), expectCompaction)

	log.Print("kamaji: a tenant's CA opens no other account")
	expectIsolation(shop, origin)
}

// dataStore is a tenant's DataStore, with the contents of the Secrets that it names.
type dataStore struct {
	*tenant
	endpoints []string
	signer    signer
	// admin is for Kamaji's own connection.
	admin hosts.Credentials
	// schema is the tenant's user, role and key prefix. Older versions of Kamaji make it of the control plane's namespace and name.
	schema string
}

func readDataStore(t *tenant) *dataStore {
	type reference struct {
		SecretReference struct{ Namespace, Name, KeyPath string }
	}
	type pair struct{ Certificate, PrivateKey reference }
	var store struct {
		Metadata metav1.ObjectMeta
		Spec     struct {
			Driver    string
			Endpoints []string
			TLSConfig struct{ CertificateAuthority, ClientCertificate pair }
		}
	}
	var controlPlane struct {
		Metadata metav1.ObjectMeta
		Spec     struct{ DataStore string }
	}
	t.decode("control-plane.yaml", &store, &controlPlane)
	expect(store.Spec.Driver == "etcd", "the DataStore's driver is %q", store.Spec.Driver)
	expect(controlPlane.Spec.DataStore == store.Metadata.Name, "the control plane uses the DataStore %q", controlPlane.Spec.DataStore)

	content := func(r reference) []byte {
		return t.secret(r.SecretReference.Namespace, r.SecretReference.Name)[r.SecretReference.KeyPath]
	}
	authority := store.Spec.TLSConfig.CertificateAuthority
	client := store.Spec.TLSConfig.ClientCertificate
	return &dataStore{
		tenant:    t,
		endpoints: store.Spec.Endpoints,
		signer:    readSigner(content(authority.Certificate), content(authority.PrivateKey)),
		admin: hosts.Credentials{
			CA:          string(content(authority.Certificate)),
			Certificate: string(content(client.Certificate)),
			Key:         string(content(client.PrivateKey)),
		},
		schema: controlPlane.Metadata.Namespace + "_" + controlPlane.Metadata.Name,
	}
}

// issue signs a certificate with the peculiarities of Kamaji's: it is valid only from this second, outlasts its CA, has a constant
// key identifier, and is also for servers and for signing code.
func (d *dataStore) issue(user string) hosts.Credentials {
	now := time.Now()
	return d.signer.sign(&x509.Certificate{
		Subject:      pkix.Name{CommonName: user, Organization: []string{"system:masters"}},
		NotBefore:    now,
		NotAfter:     now.AddDate(10, 0, 0),
		SubjectKeyId: []byte{1, 2, 3, 4, 6},
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageCodeSigning},
	})
}

// pod follows Kamaji's internal/builders/controlplane/deployment.go.
func (d *dataStore) pod() *pod {
	const folder = "/etc/kubernetes/pki/etcd"
	credentials := d.issue(d.schema)
	p := d.newPod()
	p.mount(folder, map[string][]byte{
		"ca.crt":     []byte(credentials.CA),
		"server.crt": []byte(credentials.Certificate),
		"server.key": []byte(credentials.Key),
	})

	p.servers = "https://" + strings.Join(d.endpoints, ",https://")
	p.prefix = "/" + d.schema
	p.caFile = folder + "/ca.crt"
	p.certFile = folder + "/server.crt"
	p.keyFile = folder + "/server.key"
	p.otherFlags = []string{"--etcd-compaction-interval=0"}
	return p
}

// expectCompaction shortens the Account's history, and sees the account compact under an API server that never does.
func expectCompaction(t *tenant, p *pod, server *apiServer) {
	client := t.inspect()
	readFirstRevision := func(ctx context.Context) error {
		_, err := client.Get(ctx, "any", clientv3.WithRev(1))
		return err
	}
	t.eventually("the history to be there at first", readFirstRevision)

	t.shell(t.home, fmt.Sprintf(`kubectl patch account %s --type=merge -p '{"spec": {"retention": {"history": "1s"}}}'`, t.name))
	t.eventually("the account to compact", func(ctx context.Context) error {
		if err := readFirstRevision(ctx); !errors.Is(err, rpctypes.ErrCompacted) {
			return fmt.Errorf("a read of the first revision gives the error %v", err)
		}
		return nil
	})

	t.expectStored(p, server, "after-compaction")
	must.Do(server.AwaitReady(t.ctx))
}
