package chart

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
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
		Addresses  []string `json:"ipAddresses"`
		Usages     []string `json:"usages"`
		Subject    struct {
			Organizations []string `json:"organizations"`
		} `json:"subject"`
		IssuerRef struct {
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

	secrets := map[string]secret{}
	for _, c := range certificates {
		name := c.Spec.SecretName
		if c.Spec.IsCA && issuers[c.Spec.IssuerRef.Name].Spec.SelfSigned != nil && m.authorities[name] == nil {
			m.authorities[name] = must.Get(pki.New(filepath.Join(m.folder, name), c.Spec.CommonName))
			own := must.Get(os.ReadFile(m.authorities[name].Path("ca.crt")))
			secrets[name] = secret{"tls.crt": own, "tls.key": encodeKey(m.authorities[name].Key()), "ca.crt": own}
		}
	}

	for _, c := range certificates {
		name := c.Spec.SecretName
		authority := m.authorities[issuers[c.Spec.IssuerRef.Name].Spec.CA.SecretName]
		if c.Spec.IsCA || authority == nil || m.issued[name] {
			continue
		}
		m.issued[name] = true
		wanted := pki.Certificate{CommonName: c.Spec.CommonName, Organizations: c.Spec.Subject.Organizations, Names: c.Spec.DNSNames, Usages: usagesOf(c)}
		for _, address := range c.Spec.Addresses {
			wanted.Addresses = append(wanted.Addresses, net.ParseIP(address))
		}
		secrets[name] = issue(authority, name, wanted)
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
	c.Addresses = append([]net.IP{}, c.Addresses...)
	must.Do(authority.Issue(name, c))
	pair := must.Get(tls.LoadX509KeyPair(authority.Path(name+".crt"), authority.Path(name+".key")))
	return secret{
		"tls.crt": must.Get(os.ReadFile(authority.Path(name + ".crt"))),
		"tls.key": encodeKey(pair.PrivateKey),
		"ca.crt":  must.Get(os.ReadFile(authority.Path("ca.crt"))),
	}
}

// encodeKey has cert-manager's default encoding for the key of a curve, and PKCS #8 for any other.
func encodeKey(key crypto.PrivateKey) []byte {
	if ofCurve, is := key.(*ecdsa.PrivateKey); is {
		return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: must.Get(x509.MarshalECPrivateKey(ofCurve))})
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must.Get(x509.MarshalPKCS8PrivateKey(key))})
}

// clientTLS is the configuration of a client that has mounted this Secret.
func clientTLS(s secret) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{must.Get(tls.X509KeyPair(s["tls.crt"], s["tls.key"]))}}
	if !config.RootCAs.AppendCertsFromPEM(s["ca.crt"]) {
		must.Do(errors.New("the Secret has no ca.crt"))
	}
	return config
}
