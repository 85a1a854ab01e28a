package alerts

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

const day = 24 * time.Hour

// The days that a certificate has left. All are a year old.
const (
	fresh  = 365
	ending = 20
	urgent = 3
)

var (
	fileWarning   = alert{"MeridianWarning", `check="certificate"`}
	clientWarning = alert{"MeridianWarning", `check="client-certificate"`}
)

func lastingFor(name string, days time.Duration) pki.Certificate {
	return pki.Certificate{CommonName: name, NotBefore: time.Now().Add(-365 * day), NotAfter: time.Now().Add(days * day)}
}

// authority makes a CA, which is a root if it has no parent.
func (s *stage) authority(name string, days time.Duration, parent *pki.Authority) *pki.Authority {
	return must.Get(pki.NewAuthority(s.path(name), lastingFor(name, days), parent))
}

func read(path string) []byte { return must.Get(os.ReadFile(path)) }

// trust makes a file the bundle of these CAs.
func trust(file string, authorities ...*pki.Authority) {
	var bundle []byte
	for _, a := range authorities {
		bundle = append(bundle, read(a.Path("ca.crt"))...)
	}
	must.Do(pki.Replace(file, bundle))
}

// withEndingFile provokes an alert by a certificate file that the CA issues anew, and renews it afterwards.
func (s *stage) withEndingFile(url, what string, ca *pki.Authority, name string) {
	s.provoke(url, what, once, func() { must.Do(ca.Issue(name, lastingFor(name, ending))) }, fileWarning)
	must.Do(ca.Issue(name, lastingFor(name, fresh)))
}

// withEndingCA does the same with a file that holds the CA.
func (s *stage) withEndingCA(url, what string, ca *pki.Authority, file string) {
	s.provoke(url, what, once, func() { trust(file, s.authority("old", ending, nil)) }, fileWarning)
	trust(file, ca)
}

// visit makes one request over a connection of its own, which is closed before anybody scrapes.
func (s *stage) visit(address string, config *tls.Config) error {
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: process.Patient(limit)}
	response, err := client.Do(must.Get(http.NewRequestWithContext(s.ctx, http.MethodGet, "https://"+address+"/version", nil)))
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// showing is the configuration of a client that trusts these roots, with a new certificate and the chain of its issuer.
func showing(roots *x509.CertPool, issuer *pki.Authority, days time.Duration) *tls.Config {
	must.Do(issuer.Issue("job", lastingFor("job", days)))
	chain := slices.Concat(read(issuer.Path("job.crt")), read(issuer.Path("ca.crt")))
	pair := must.Get(tls.X509KeyPair(chain, read(issuer.Path("job.key"))))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}
}

func serverCertificates(s *stage) {
	ca := s.authority("ca", fresh, nil)
	roots := must.Get(ca.Client("")).RootCAs
	bundle := s.path("bundle.crt")
	trust(bundle, ca)
	must.Do(ca.Issue("server", lastingFor("server", fresh)))
	flags := append(ca.ServerFlags("server"), "--trusted-ca-file="+bundle)
	one := s.start(cluster.ServerOptions{Args: flags, Secure: showing(roots, ca, fresh)})

	s.withEndingFile(one.metrics, "--cert-file", ca, "server")
	s.withEndingCA(one.metrics, "--trusted-ca-file", ca, bundle)
	s.provoke(one.metrics, "one CA of several", once, func() { trust(bundle, ca, s.authority("old", ending, nil)) },
		alert{name: "MeridianTrustedCertificateExpires"})

	visit := func(issuer *pki.Authority, days time.Duration) {
		must.Do(s.visit(one.Endpoint, showing(roots, issuer, days)))
	}
	s.provoke(one.metrics, "a client that has come and gone", once, func() { visit(ca, ending) }, clientWarning)
	visit(ca, fresh)
	s.provoke(one.metrics, "a client's intermediate CA", once, func() { visit(s.authority("middle", ending, ca), fresh) }, clientWarning)
}

func generatedCertificate(s *stage) {
	binary, advance := s.withClock()
	unverified := &tls.Config{InsecureSkipVerify: true}
	one := s.start(cluster.ServerOptions{Binary: binary, Args: []string{"--auto-tls"}, Secure: unverified})
	file := filepath.Join(one.Data(), "fixtures", "client", "cert.pem")
	first := read(file)

	s.provoke(one.metrics, "--auto-tls on day 345", once, func() { advance(345 * day) }, fileWarning)
	must.Do(s.visit(one.Endpoint, unverified))
	if !bytes.Equal(read(file), first) {
		must.Do(fmt.Errorf("%s was replaced while clients may trust a copy of it", file))
	}

	// The first client after the end must already get the new certificate.
	advance(366 * day)
	connection := must.Get(tls.Dial("tcp", one.Endpoint, unverified))
	served := connection.ConnectionState().PeerCertificates[0]
	must.Do(connection.Close())
	saved, _ := pem.Decode(read(file))
	if time.Until(served.NotAfter) < 730*day || !bytes.Equal(served.Raw, saved.Bytes) {
		must.Do(fmt.Errorf("on day 366 the server shows a certificate that ends at %v, or has not saved it", served.NotAfter))
	}
	s.provoke(one.metrics, "--auto-tls a year after its renewal", once, func() { advance(711 * day) }, fileWarning)
}

// secured returns the address of the database with a checked certificate. The function has the CA issue that anew.
func (d database) secured(ca *pki.Authority, bundle string) (journal string, issue func(days time.Duration)) {
	folder := d.do("certs")
	issue = func(days time.Duration) {
		must.Do(ca.Issue("database", lastingFor("database", days)))
		// The files keep their owner.
		must.Do(os.WriteFile(filepath.Join(folder, "localhost.pem"), read(ca.Path("database.crt")), 0))
		must.Do(os.WriteFile(filepath.Join(folder, "localhost.key"), read(ca.Path("database.key")), 0))
		d.do("psql", "-c", "SELECT pg_reload_conf()")
	}
	issue(fresh)
	trust(bundle, ca)
	return strings.Replace(d.journal(), "sslmode=disable", "sslmode=verify-full&sslrootcert="+bundle, 1), issue
}

func databaseCertificates(s *stage) {
	ca := s.authority("ca", fresh, nil)
	journal, issue := s.database().secured(ca, s.path("root.crt"))
	must.Do(ca.Issue("peer", lastingFor("peer", fresh)))
	one := s.prepare(cluster.ServerOptions{Args: append(ca.PeerFlags("peer"), "--journal="+journal)})
	peer := "https://" + one.Peer()
	one.Add("--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=conformance="+peer)
	must.Do(one.Restart())

	s.withEndingFile(one.metrics, "--peer-cert-file", ca, "peer")
	s.withEndingCA(one.metrics, "sslrootcert", ca, s.path("root.crt"))
	s.provoke(one.metrics, "the certificate of PostgreSQL", once, func() { issue(ending) }, fileWarning)
}

func hostCertificates(s *stage) {
	ca := s.authority("ca", fresh, nil)
	must.Do(ca.Issue("server", lastingFor("server", fresh)))
	must.Do(ca.Issue("admin", lastingFor("admin", fresh)))
	bundle := s.path("administrators.crt")
	trust(bundle, ca)
	db := s.database()
	backend, issue := db.secured(ca, s.path("root.crt"))
	must.Do(os.WriteFile(s.path("backends.yaml"), fmt.Appendf(nil, "second:\n  journal: %s\n", backend), 0o600))

	secure, url := freeAddress(), "http://"+freeAddress()
	service := must.Get(hosts.New(hosts.Options{Binary: s.meridian, Dir: s.dir}))
	s.atEnd(service.Remove)
	h := must.Get(service.Add(
		"--cert-file="+ca.Path("server.crt"), "--key-file="+ca.Path("server.key"), "--backends="+s.path("backends.yaml"),
		"--listen-admin-urls=https://"+secure, "--admin-trusted-ca-file="+bundle,
		"--admin-cert-file="+ca.Path("admin.crt"), "--admin-key-file="+ca.Path("admin.key"),
		"--listen-metrics-urls="+url))
	must.Do(h.Launch())
	must.Do(hosts.Admin(url).AwaitReady(s.ctx, h.Process))

	s.withEndingFile(url, "a host's --cert-file", ca, "server")
	s.withEndingFile(url, "--admin-cert-file", ca, "admin")
	s.withEndingCA(url, "--admin-trusted-ca-file", ca, bundle)
	s.withEndingCA(url, "sslrootcert of a named backend", ca, s.path("root.crt"))
	s.provoke(url, "an administrator's certificate", once, func() {
		must.Do(s.visit(secure, showing(must.Get(ca.Client("")).RootCAs, ca, ending)))
	}, clientWarning)
	s.provoke(url, "the certificate of a named backend's PostgreSQL", once, func() { issue(ending) }, fileWarning)
}

func accountCertificates(s *stage) {
	h := s.host(hosts.Options{Args: []string{"--unload-after=200ms"}})
	url := string(h.Admin)
	declare := func(name string, authorities ...*pki.Authority) {
		trust(s.path("bundle.crt"), authorities...)
		must.Do(h.Admin.Apply(s.ctx, hosts.Document{Name: name, Clients: hosts.Clients{CA: string(read(s.path("bundle.crt")))}}))
	}

	s.provoke(url, "an account's only CA", once, func() { declare("soon", s.authority("soon", ending, nil)) },
		about("MeridianAccountCertificateExpires", "soon"))
	s.provoke(url, "an account's only CA in its last week", once, func() { declare("urgent", s.authority("urgent", urgent, nil)) },
		about("MeridianAccountCertificateExpires", "urgent"))
	s.provoke(url, "one of an account's CAs", once, func() {
		declare("both", s.authority("old", ending, nil), s.authority("new", fresh, nil))
	}, about("MeridianTrustedCertificateExpires", "both"))

	ca := s.authority("ca", fresh, nil)
	declare("visited", ca)
	roots := must.Get(must.Get(h.Admin.Issue(s.ctx, "visited")).Config()).RootCAs
	s.provoke(url, "the client of an account that was unloaded since", once, func() {
		must.Do(s.visit(h.Endpoint, showing(roots, ca, ending)))
		s.await("the account to be unloaded", func() error {
			if members := must.Get(h.Admin.Show(s.ctx, "visited")).Members; len(members) > 0 {
				return fmt.Errorf("it has %v", members)
			}
			return nil
		})
	}, about("MeridianAccountCertificateExpires", "visited"))
}

// issuedCredentials lets a year pass for the credentials of the README, whose client does not connect meanwhile.
func issuedCredentials(s *stage) {
	binary, advance := s.withClock()
	h := s.host(hosts.Options{Binary: binary})
	url := string(h.Admin)
	config := must.Get(h.Admin.Create(s.ctx, hosts.Document{Name: "shop"}))
	must.Do(s.visit(h.Endpoint, config))

	s.provoke(url, "day 345 of issued credentials", once, func() { advance(345 * day) }, about("MeridianAccountCertificateExpires", "shop"))

	// The client checks the host's certificate on day 366, which passes only if the host has renewed it.
	config.Time = func() time.Time { return time.Now().Add(366 * day) }
	s.provoke(url, "day 366 of issued credentials", once, func() {
		advance(366 * day)
		if s.visit(h.Endpoint, config) == nil {
			must.Do(fmt.Errorf("%s has accepted a certificate that has expired", h.Name))
		}
	}, about("MeridianAccountCertificateExpired", "shop"))
}
