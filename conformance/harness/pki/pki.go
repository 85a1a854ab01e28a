// Package pki issues the certificates of one run: authorities, intermediate authorities, certificates with any names, dates,
// keys and usages, and revocation lists. Everything is written as PEM into the authority's directory, each file in one step,
// so that a file can be replaced under a running server.
package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"conformance/harness/must"
)

// Authority signs certificates. Its own one is in ca.crt.
type Authority struct {
	// Dir holds name.crt and name.key of each certificate.
	Dir string

	certificate *x509.Certificate
	key         crypto.Signer
	serial      int64
	revoked     []x509.RevocationListEntry
}

// Certificate describes a certificate to issue. The zero value is valid for a day, on loopback, for servers and clients.
type Certificate struct {
	CommonName    string
	Organizations []string
	// Names and Addresses are those of a server; localhost, 127.0.0.1, 127.0.0.2 and ::1 if both are nil.
	Names     []string
	Addresses []net.IP
	// NotBefore and NotAfter are two hours ago and tomorrow if zero.
	NotBefore, NotAfter time.Time
	// Usages are servers and clients if nil.
	Usages []x509.ExtKeyUsage
	// Key is an elliptic curve's, P-256, if nil.
	Key func() (crypto.Signer, error)
}

// ECDSA makes keys of a curve.
func ECDSA(curve elliptic.Curve) func() (crypto.Signer, error) {
	return func() (crypto.Signer, error) { return ecdsa.GenerateKey(curve, rand.Reader) }
}

// RSA makes keys of a length.
func RSA(bits int) func() (crypto.Signer, error) {
	return func() (crypto.Signer, error) { return rsa.GenerateKey(rand.Reader, bits) }
}

// Ed25519 makes such a key.
func Ed25519() (crypto.Signer, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	return key, err
}

// New makes an authority that signs itself, and its directory.
func New(dir, name string) (*Authority, error) {
	return NewAuthority(dir, forTwoDays(name), nil)
}

// Intermediate makes an authority that is signed by this one. Its ca.crt is the chain up to this one's.
func (a *Authority) Intermediate(dir, name string) (*Authority, error) {
	return NewAuthority(dir, forTwoDays(name), a)
}

func forTwoDays(name string) Certificate {
	return Certificate{CommonName: name, NotBefore: time.Now().Add(-3 * time.Hour), NotAfter: time.Now().Add(48 * time.Hour)}
}

// NewAuthority makes an authority with the common name and the dates of c. Without a parent it signs itself.
func NewAuthority(dir string, c Certificate, parent *Authority) (*Authority, error) {
	a := &Authority{Dir: dir}
	return a, a.establish(c, parent)
}

func (a *Authority) establish(c Certificate, parent *Authority) (err error) {
	defer must.Return(&err)
	must.Do(os.MkdirAll(a.Dir, 0o755))
	key := must.Get(ECDSA(elliptic.P256())())
	template := &x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: c.CommonName},
		NotBefore: c.NotBefore, NotAfter: c.NotAfter,
		IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature}
	a.key, a.serial = key, 1
	signer, signerKey := template, crypto.Signer(key)
	var above []byte
	if parent != nil {
		signer, signerKey = parent.certificate, parent.key
		above = must.Get(os.ReadFile(parent.Path("ca.crt")))
	}
	der := must.Get(x509.CreateCertificate(rand.Reader, template, signer, key.Public(), signerKey))
	a.certificate = must.Get(x509.ParseCertificate(der))
	return Replace(a.Path("ca.crt"), append(encode("CERTIFICATE", der), above...))
}

// Key is the authority's own, for a program that signs in its place.
func (a *Authority) Key() crypto.Signer { return a.key }

// Path is where a file of the authority is.
func (a *Authority) Path(file string) string { return filepath.Join(a.Dir, file) }

// Issue writes name.crt and name.key; files that are there are replaced, as in a rotation.
func (a *Authority) Issue(name string, c Certificate) (err error) {
	defer must.Return(&err)
	if c.Names == nil && c.Addresses == nil {
		c.Names = []string{"localhost"}
		c.Addresses = []net.IP{net.IPv4(127, 0, 0, 1), net.IPv4(127, 0, 0, 2), net.IPv6loopback}
	}
	if c.Usages == nil {
		c.Usages = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	if c.NotBefore.IsZero() {
		c.NotBefore = time.Now().Add(-2 * time.Hour)
	}
	if c.NotAfter.IsZero() {
		c.NotAfter = time.Now().Add(24 * time.Hour)
	}
	if c.Key == nil {
		c.Key = ECDSA(elliptic.P256())
	}
	key := must.Get(c.Key())
	a.serial++
	template := &x509.Certificate{SerialNumber: big.NewInt(a.serial),
		Subject:   pkix.Name{CommonName: c.CommonName, Organization: c.Organizations},
		NotBefore: c.NotBefore, NotAfter: c.NotAfter, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment,
		ExtKeyUsage: c.Usages, IPAddresses: c.Addresses, DNSNames: c.Names}
	der := must.Get(x509.CreateCertificate(rand.Reader, template, a.certificate, key.Public(), a.key))
	private := must.Get(x509.MarshalPKCS8PrivateKey(key))
	must.Do(Replace(a.Path(name+".key"), encode("PRIVATE KEY", private)))
	return Replace(a.Path(name+".crt"), encode("CERTIFICATE", der))
}

// Read returns a certificate that was issued.
func (a *Authority) Read(name string) (*x509.Certificate, error) {
	text, err := os.ReadFile(a.Path(name + ".crt"))
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s.crt holds no certificate", name)
	}
	return x509.ParseCertificate(block.Bytes)
}

// Revoke adds certificates to the revocation list and writes revoked.crl (DER, as etcd reads it). Without names it writes the
// list as it is.
func (a *Authority) Revoke(names ...string) (err error) {
	defer must.Return(&err)
	for _, name := range names {
		serial := must.Get(a.Read(name)).SerialNumber
		a.revoked = append(a.revoked, x509.RevocationListEntry{SerialNumber: serial, RevocationTime: time.Now()})
	}
	template := &x509.RevocationList{Number: big.NewInt(time.Now().UnixNano()), ThisUpdate: time.Now().Add(-time.Minute),
		NextUpdate: time.Now().Add(24 * time.Hour), RevokedCertificateEntries: a.revoked}
	return Replace(a.Path("revoked.crl"), must.Get(x509.CreateRevocationList(rand.Reader, template, a.certificate, a.key)))
}

// Client is the configuration of a client that trusts this authority and shows the named certificate; none if it is empty.
func (a *Authority) Client(name string) (*tls.Config, error) {
	config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	config.RootCAs.AddCert(a.certificate)
	if name == "" {
		return config, nil
	}
	pair, err := tls.LoadX509KeyPair(a.Path(name+".crt"), a.Path(name+".key"))
	config.Certificates = []tls.Certificate{pair}
	return config, err
}

// ServerFlags make an etcd or a Meridian serve clients with the named certificate and demand one of this authority.
func (a *Authority) ServerFlags(name string) []string {
	return []string{"--cert-file=" + a.Path(name+".crt"), "--key-file=" + a.Path(name+".key"),
		"--trusted-ca-file=" + a.Path("ca.crt"), "--client-cert-auth=true"}
}

// PeerFlags do the same for the connections between members.
func (a *Authority) PeerFlags(name string) []string {
	return []string{"--peer-cert-file=" + a.Path(name+".crt"), "--peer-key-file=" + a.Path(name+".key"),
		"--peer-trusted-ca-file=" + a.Path("ca.crt"), "--peer-client-cert-auth=true"}
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// Replace replaces a file atomically.
func Replace(path string, content []byte) error {
	if err := os.WriteFile(path+".new", content, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
