package recipes

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
)

var hyperShift = recipe{name: "hypershift", derive: deriveHyperShift}

// deriveHyperShift follows HyperShift's control-plane-operator: its reconcilePKI, its reconcileUnmanagedEtcd, and the Deployment
// and configuration of its kube-apiserver.
func deriveHyperShift(t *tenant) *pod {
	var cluster struct {
		Metadata metav1.ObjectMeta
		Spec     struct {
			Etcd struct {
				ManagementType string
				Unmanaged      struct {
					Endpoint string
					TLS      struct{ ClientSecret struct{ Name string } }
				}
			}
		}
	}
	t.decode("hosted-cluster.yaml", &cluster)
	etcd := cluster.Spec.Etcd
	expect(etcd.ManagementType == "Unmanaged", "HyperShift would start an etcd")

	// It signs certificates for an etcd of its own even though it starts none, so it must be able to use the signer.
	signerSecret := t.secret(cluster.Metadata.Namespace+"-"+cluster.Metadata.Name, "etcd-signer")
	signer := readSigner(signerSecret["ca.crt"], signerSecret["ca.key"])

	client := t.secret(cluster.Metadata.Namespace, etcd.Unmanaged.TLS.ClientSecret.Name)
	expect(len(client["etcd-client-ca.crt"]) > 0, "HyperShift refuses a Secret without etcd-client-ca.crt, though it uses the signer's")
	expectKeptByHyperShift(must.Get(x509.ParseCertificate(firstBlock(client["etcd-client.crt"]))))

	p := t.newPod()
	p.mount("/etc/kubernetes/certs/etcd-ca", map[string][]byte{"ca.crt": signer.file})
	p.mount("/etc/kubernetes/certs/etcd", client)
	p.servers = etcd.Unmanaged.Endpoint
	p.prefix = "kubernetes.io"
	p.caFile = "/etc/kubernetes/certs/etcd-ca/ca.crt"
	p.certFile = "/etc/kubernetes/certs/etcd/etcd-client.crt"
	p.keyFile = "/etc/kubernetes/certs/etcd/etcd-client.key"
	return p
}

// expectKeptByHyperShift has the conditions under which its support/certs/tls.go leaves the client certificate as it is.
func expectKeptByHyperShift(c *x509.Certificate) {
	subject := pkix.Name{CommonName: "etcd-client", Organization: []string{"kubernetes"}}
	expect(c.Subject.String() == subject.String(), "HyperShift would replace a certificate for %s", c.Subject)
	expect(c.KeyUsage == x509.KeyUsageDigitalSignature|x509.KeyUsageKeyEncipherment, "HyperShift would replace the key usage %d", c.KeyUsage)
	expect(slices.Equal(c.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}), "HyperShift would replace the usages %v", c.ExtKeyUsage)
	expect(!c.IsCA && len(c.DNSNames) == 0 && len(c.IPAddresses) == 0, "HyperShift would replace the certificate of a CA or a server")
	expect(time.Until(c.NotAfter) > 30*24*time.Hour, "HyperShift would replace a certificate that expires at %v", c.NotAfter)
}
