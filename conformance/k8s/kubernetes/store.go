package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

// store is the server under test, with the flags that kubeadm gives etcd: two addresses for
// clients, one of its own for probes and metrics, and mutual TLS.
type store struct {
	*cluster.Server
	binary  string
	clients [2]string
	// peers is the URL for other members, probes that for probes and metrics.
	peers, probes string
	probing       probing
}

// newStore prepares a store in the run's directory at addresses of its own. Of several there, one runs at a time.
func (r *run) newStore(binary string) *store {
	a := r.authority
	// The certificate is replaced while the store runs.
	config := must.Get(a.Client(""))
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(a.Path("client.crt"), a.Path("client.key"))
		return &pair, err
	}
	dir := filepath.Join(r.dir, "store")
	must.Do(os.MkdirAll(dir, 0o755))
	server := must.Get(cluster.NewServer(cluster.ServerOptions{Binary: binary, Dir: dir,
		Secure: config}))
	second := strings.Replace(server.Endpoint, "127.0.0.1", "127.0.0.2", 1)
	s := &store{Server: server, binary: binary, clients: [2]string{"https://" + server.Endpoint, "https://" + second},
		peers:  "https://" + server.Peer(),
		probes: fmt.Sprintf("http://127.0.0.1:%d", must.Get(process.FreePorts(1))[0])}
	// They are those of kubeadm's manifest, and a revocation list.
	s.Add("--listen-client-urls="+strings.Join(s.clients[:], ","), "--advertise-client-urls="+s.clients[1],
		"--listen-peer-urls="+s.peers, "--initial-advertise-peer-urls="+s.peers,
		"--initial-cluster=conformance="+s.peers, "--listen-metrics-urls="+s.probes, "--snapshot-count=10000",
		"--feature-gates=InitialCorruptCheck=true", progressNotices, "--client-crl-file="+a.Path("revoked.crl"))
	s.Add(a.ServerFlags("store")...)
	s.Add(a.PeerFlags("peer")...)
	return s
}

// progressNotices let the watch of an idle kind resume after a compaction. kubeadm enables them too.
const progressNotices = "--watch-progress-notify-interval=5s"

// startStore starts the store, or starts it again on the data it left.
func (r *run) startStore(name string) {
	must.Do(r.store.Launch())
	r.awaitStore(name)
}

// awaitStore waits as a kubelet does before it calls the pod started: until /readyz says so.
func (r *run) awaitStore(name string) {
	r.eventually(30*time.Second, name, func(ctx context.Context) error {
		_, err := fetch(ctx, http.DefaultClient, r.store.probes+"/readyz")
		return err
	}, r.store.Process())
}

func (r *run) stopStore(name string) {
	began := time.Now()
	err := r.store.Stop()
	r.check(err == nil, name, "after %.1f s: %v", time.Since(began).Seconds(), err)
}

// dial connects directly to the store.
func (r *run) dial() *grpc.ClientConn {
	if r.account != nil {
		return r.dialAccount()
	}
	if r.members != nil {
		return must.Get(r.members.Members[0].Dial())
	}
	return must.Get(r.store.Dial())
}

// health asks /health on the address for clients, with the named certificate or none. It tells from which address it asked, and
// which certificate the store has shown.
func (r *run) health(ctx context.Context, certificate string) (from string, shown *x509.Certificate,
	err error) {
	config, err := r.authority.Client(certificate)
	if err != nil {
		return "", nil, err
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		shown = state.PeerCertificates[0]
		return nil
	}
	from, err = ask(ctx, config, r.store.clients[0]+"/health")
	return from, shown, err
}

// ask is one GET on a connection of its own.
func ask(ctx context.Context, config *tls.Config, url string) (from string, err error) {
	transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, to string) (net.Conn, error) {
			connection, err := (&net.Dialer{}).DialContext(ctx, network, to)
			if err == nil {
				from = connection.LocalAddr().String()
			}
			return connection, err
		}}
	_, err = fetch(ctx, &http.Client{Transport: transport}, url)
	return from, err
}

// fetch is one plain GET whose answer must be 200.
func fetch(ctx context.Context, client *http.Client, url string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, process.Patient(15*time.Second))
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

// probing asks /livez and /readyz of the store every second, as a kubelet does with kubeadm's manifest.
type probing struct {
	incidents
	asked atomic.Int64
}

func (p *probing) follow(ctx context.Context, base string) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for ; ctx.Err() == nil; process.Pause(ctx, time.Second) {
		for _, path := range []string{"/livez", "/readyz"} {
			began := time.Now()
			body, err := fetch(ctx, client, base+path)
			if ctx.Err() == nil {
				p.take(began, time.Now(), path, body, err)
			}
		}
	}
}

func (p *probing) take(from, to time.Time, path, body string, err error) {
	p.asked.Add(1)
	if err != nil || body != "ok\n" {
		p.add(from, to, fmt.Sprintf("%s: %q %v", path, body, err))
	}
}
