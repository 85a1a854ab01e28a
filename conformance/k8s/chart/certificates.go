package chart

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/pki"
)

// secret is the keys of a Secret.
type secret = map[string][]byte

// certificate and issuer have the fields of cert-manager's objects that the stand-in honours.
type certificate struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		SecretName string   `json:"secretName"`
		IsCA       bool     `json:"isCA"`
		CommonName string   `json:"commonName"`
		DNSNames   []string `json:"dnsNames"`
		Usages     []string `json:"usages"`
		IssuerRef  struct {
			Name string `json:"name"`
		} `json:"issuerRef"`
	} `json:"spec"`
}

type issuer struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		SelfSigned *struct{} `json:"selfSigned"`
		CA         struct {
			SecretName string `json:"secretName"`
		} `json:"ca"`
	} `json:"spec"`
}

// certManager stands in for cert-manager in one namespace. A certificate gets the names and uses that its object asks for, and no
// others, from the CA that its Issuer names.
type certManager struct {
	folder string
	// authorities and issued are by the name of their Secret.
	authorities map[string]*pki.Authority
	issued      map[string]bool
}

func newCertManager(folder string) *certManager {
	return &certManager{folder: folder, authorities: map[string]*pki.Authority{}, issued: map[string]bool{}}
}

// issueNew returns the Secrets of those Certificates that have none yet, and whose Issuer is ready.
func (m *certManager) issueNew(all objects) map[string]secret {
	issuers := map[string]issuer{}
	for _, i := range ofKind[issuer](all, "Issuer") {
		issuers[i.Name] = i
	}
	certificates := ofKind[certificate](all, "Certificate")

	for _, c := range certificates {
		name := c.Spec.SecretName
		if c.Spec.IsCA && issuers[c.Spec.IssuerRef.Name].Spec.SelfSigned != nil && m.authorities[name] == nil {
			m.authorities[name] = must.Get(pki.New(filepath.Join(m.folder, name), c.Spec.CommonName))
		}
	}

	secrets := map[string]secret{}
	for _, c := range certificates {
		name := c.Spec.SecretName
		authority := m.authorities[issuers[c.Spec.IssuerRef.Name].Spec.CA.SecretName]
		if c.Spec.IsCA || authority == nil || m.issued[name] {
			continue
		}
		m.issued[name] = true
		secrets[name] = issue(authority, name, pki.Certificate{CommonName: c.Spec.CommonName, Names: c.Spec.DNSNames, Usages: usagesOf(c)})
	}
	return secrets
}

func usagesOf(c certificate) []x509.ExtKeyUsage {
	usages := []x509.ExtKeyUsage{}
	for _, usage := range c.Spec.Usages {
		switch usage {
		case "server auth":
			usages = append(usages, x509.ExtKeyUsageServerAuth)
		case "client auth":
			usages = append(usages, x509.ExtKeyUsageClientAuth)
		default:
			expect(usage == "digital signature", "the certificate %s has the unknown usage %q", c.Name, usage)
		}
	}
	return usages
}

// issue makes a Secret as cert-manager lays it out.
func issue(authority *pki.Authority, name string, c pki.Certificate) secret {
	// Without this, a certificate that has no names would get those of loopback.
	c.Addresses = []net.IP{}
	must.Do(authority.Issue(name, c))
	return secret{
		"tls.crt": must.Get(os.ReadFile(authority.Path(name + ".crt"))),
		"tls.key": must.Get(os.ReadFile(authority.Path(name + ".key"))),
		"ca.crt":  must.Get(os.ReadFile(authority.Path("ca.crt"))),
	}
}

// clientTLS is the configuration of a client that has mounted this Secret.
func clientTLS(s secret) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{must.Get(tls.X509KeyPair(s["tls.crt"], s["tls.key"]))}}
	if !config.RootCAs.AppendCertsFromPEM(s["ca.crt"]) {
		must.Do(errors.New("the Secret has no ca.crt"))
	}
	return config
}
