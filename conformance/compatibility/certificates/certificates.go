// Package certificates makes some hundred chains of certificates, good ones and all kinds of others, and shows
// them to a real etcd and to Meridian: as a client, as a server that is called, as a server's own, and as the file
// of trusted CAs. Both must let in and refuse the same.
package certificates

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"
	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// quickRows are those in which only the certificate of the client or server itself is unusual.
const quickRows = "leaf: "

// answers are the errors of both sides; nil is "taken".
type answers struct{ etcd, meridian error }

func (a answers) agree() bool { return (a.etcd == nil) == (a.meridian == nil) }

// judge compares one row after the other.
type judge struct {
	dir     string
	sides   [2]string
	verbose bool
	// counts are of answers: taken by both, refused by both, explained, wrong.
	taken, refused, explained, wrong int
}

// Main is the area certificates.
func Main(ctx context.Context) error {
	verbose := flag.Bool("v", false, "print every answer")
	only := flag.String("rows", "", "compare only rows with this in their names")
	common := options.Parse(map[string]string{"rows": quickRows})
	dir, err := os.MkdirTemp(process.TempDir(), "certificates-")
	if err != nil {
		return err
	}
	defer process.Discard(dir)
	j := &judge{dir: dir, sides: [2]string{options.Tool("etcd"), common.Meridian}, verbose: *verbose}
	chosen := slices.DeleteFunc(rows(time.Now(), false), func(row testCase) bool { return !strings.Contains(row.name, *only) })
	for _, part := range []func(context.Context, []testCase) error{j.asClient, j.asServer, j.asCalled, j.asAuthority} {
		if err := part(ctx, chosen); err != nil {
			return err
		}
	}
	fmt.Printf("%d rows, %d comparisons: %d taken by both, %d refused by both, %d differ for a known reason, %d differ\n",
		len(chosen), j.taken+j.refused+j.explained+j.wrong, j.taken, j.refused, j.explained, j.wrong)
	if j.wrong > 0 {
		return fmt.Errorf("%d answers differ", j.wrong)
	}
	return nil
}

func (j *judge) compare(part string, row testCase, a answers) {
	reason := explain(part, row.name)
	verdict := "same"
	switch {
	case a.agree() && a.etcd == nil:
		j.taken++
	case a.agree():
		j.refused++
	case reason != "":
		j.explained++
		verdict = "known: " + reason
	default:
		j.wrong++
		verdict = "DIFFERENT"
	}
	if j.verbose || verdict == "DIFFERENT" {
		fmt.Printf("%s: %s, %s\n\tetcd:     %v\n\tmeridian: %v\n", verdict, part, row.name, a.etcd, a.meridian)
	}
}

// both starts the two servers on a pair of their own and these CAs.
func (j *judge) both(ctx context.Context, part string, cas []byte) ([2]*server, error) {
	var both [2]*server
	m := &maker{keys: newKeys(), now: time.Now()}
	top := m.ca("root", nil)
	own := m.leaf(top)
	for at, binary := range j.sides {
		dir := filepath.Join(j.dir, part, fmt.Sprint(at))
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return both, err
		}
		for name, text := range map[string][]byte{"server.crt": pems([]*entity{own}), "server.key": keyFile(own), "ca.crt": cas} {
			if err := pki.Replace(filepath.Join(dir, name), text); err != nil {
				return both, err
			}
		}
		started, err := launch(binary, dir, cas != nil)
		if err != nil {
			return both, err
		}
		both[at] = started
	}
	return both, nil
}

func keyFile(of *entity) []byte {
	der, err := x509.MarshalPKCS8PrivateKey(of.key)
	if err != nil {
		return nil
	}
	return block("PRIVATE KEY", der)
}

// hasFile tells whether the row is about a file and not about certificates.
func (s testCase) hasFile() bool {
	return s.trustedFile != nil || s.shownFile != nil || s.keyFile != nil
}

func (s testCase) rootsFile() []byte {
	if s.trustedFile != nil {
		return s.trustedFile
	}
	return pems(s.trusted)
}

func (s testCase) chainFile() []byte {
	if s.shownFile != nil {
		return s.shownFile
	}
	return pems(s.shown)
}

func ders(all []*entity) [][]byte {
	var out [][]byte
	for _, one := range all {
		out = append(out, one.der)
	}
	return out
}

var versions = map[uint16]string{tls.VersionTLS12: "TLS 1.2", tls.VersionTLS13: "TLS 1.3"}

// asClient shows each chain to servers that trust the roots of all rows.
func (j *judge) asClient(ctx context.Context, all []testCase) error {
	var cas []byte
	var usable []testCase
	for _, row := range all {
		// A server does not start with a root that it cannot parse.
		if row.hasFile() || strings.Contains(row.name, newlyParsed) {
			continue
		}
		if _, err := readRoots(j.dir, row.rootsFile()); err == nil {
			cas = append(cas, row.rootsFile()...)
			usable = append(usable, row)
		}
	}
	both, err := j.both(ctx, "client", cas)
	if err != nil {
		return err
	}
	for _, s := range both {
		defer s.Kill()
		if ok, err := s.listens(ctx); !ok || err != nil {
			return fmt.Errorf("no server: %w %s", err, process.Tail(s.Log, 1))
		}
	}
	for _, row := range usable {
		for version, name := range versions {
			shown := identity(ders(row.shown), row.shown[0].key)
			config := &tls.Config{InsecureSkipVerify: true, MaxVersion: version,
				GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return shown, nil }}
			j.compare("client over "+name, row, answers{calls(both[0].address, config), calls(both[1].address, config)})
		}
	}
	return nil
}

func readRoots(dir string, text []byte) (*x509.CertPool, error) {
	path := filepath.Join(dir, "roots.pem")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		return nil, err
	}
	return tlsutil.NewCertPool([]string{path})
}

// asServer gives each chain to the servers as their own, and calls them as a Go client does.
func (j *judge) asServer(ctx context.Context, all []testCase) error {
	both, err := j.both(ctx, "server", nil)
	if err != nil {
		return err
	}
	for _, s := range both {
		defer s.Kill()
		if ok, err := s.listens(ctx); !ok || err != nil {
			return fmt.Errorf("no server: %w %s", err, process.Tail(s.Log, 1))
		}
	}
	for _, row := range all {
		key := row.keyFile
		if key == nil {
			key = keyFile(row.shown[0])
		}
		if row.trustedFile != nil || key == nil {
			continue
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(row.rootsFile())
		for _, s := range both {
			if err := pki.Replace(s.path("server.key"), key); err != nil {
				return err
			}
			if err := pki.Replace(s.path("server.crt"), row.chainFile()); err != nil {
				return err
			}
		}
		for version, name := range versions {
			config := expects(roots, row.shown[0].der, version)
			j.compare("server over "+name, row, answers{calls(both[0].address, config), calls(both[1].address, config)})
		}
	}
	return nil
}

// asCalled has both call a server that shows each chain: etcd's own client code, and meridian probe.
func (j *judge) asCalled(ctx context.Context, all []testCase) error {
	file := filepath.Join(j.dir, "called.pem")
	for _, row := range all {
		if row.shownFile != nil || row.keyFile != nil {
			continue
		}
		if err := os.WriteFile(file, row.rootsFile(), 0o600); err != nil {
			return err
		}
		for version, name := range versions {
			listener, err := shows(identity(ders(row.shown), row.shown[0].key), version)
			if err != nil {
				return err
			}
			address := listener.Addr().String()
			both := answers{callAsEtcd(address, file), j.probe(ctx, address, file)}
			if err := listener.Close(); err != nil {
				return err
			}
			j.compare("called over "+name, row, both)
		}
	}
	return nil
}

func callAsEtcd(address, roots string) error {
	config, err := transport.TLSInfo{TrustedCAFile: roots}.ClientConfig()
	if err != nil {
		return err
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	config.ServerName = host
	return calls(address, config)
}

// probe has the judged server's own client code call; an etcd has no command for that.
func (j *judge) probe(ctx context.Context, address, roots string) error {
	if filepath.Base(j.sides[1]) == "etcd" {
		return callAsEtcd(address, roots)
	}
	command := process.Command(ctx, j.sides[1], "probe", "https://"+address+"/version")
	command.Env = append(command.Env, "ETCDCTL_CACERT="+roots)
	if text, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(text)))
	}
	return nil
}

// asAuthority starts the servers on the roots of those rows where the file itself is unusual. Files that can be
// read were tried by asClient.
func (j *judge) asAuthority(ctx context.Context, all []testCase) error {
	for at, row := range all {
		if _, err := readRoots(j.dir, row.rootsFile()); row.keyFile != nil || err == nil && row.trustedFile == nil {
			continue
		}
		both, err := j.both(ctx, fmt.Sprint("authority", at), row.rootsFile())
		if err != nil {
			return err
		}
		shown := identity(ders(row.shown), row.shown[0].key)
		config := &tls.Config{InsecureSkipVerify: true,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return shown, nil }}
		var found [2]error
		for side, s := range both {
			started, err := s.listens(ctx)
			if err != nil {
				return err
			}
			if started {
				found[side] = calls(s.address, config)
			} else {
				found[side] = fmt.Errorf("does not start: %s", process.Tail(s.Log, 1))
			}
			s.Kill()
		}
		j.compare("file of CAs", row, answers{found[0], found[1]})
	}
	return nil
}
