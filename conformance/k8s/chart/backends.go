package chart

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"

	"conformance/backends/cosmos"
	"conformance/backends/objectstore"
	"conformance/harness/must"
	"conformance/harness/pods"
	"conformance/harness/process"
)

// backendHost is the name under which pods reach the judge's databases and mocks.
const backendHost = "backend.test"

// serveTLS offers a handler to the pods, and returns its host and port.
func (r *run) serveTLS(handler http.Handler) string {
	pair := must.Get(tls.LoadX509KeyPair(r.backends.Path("server.crt"), r.backends.Path("server.key")))
	return r.serve(handler, &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"}})
}

func (r *run) serve(handler http.Handler, config *tls.Config) string {
	listener := must.Get(net.Listen("tcp", pods.Gateway+":0"))
	address := fmt.Sprint(backendHost, ":", listener.Addr().(*net.TCPAddr).Port)
	if config != nil {
		listener = tls.NewListener(listener, config)
	}

	server := &http.Server{Handler: handler, ErrorLog: silent}
	r.atEnd(func() { server.Close() })
	go server.Serve(listener)
	return address
}

// silent takes the complaints about connections of pods that have ended.
var silent = log.New(io.Discard, "", 0)

func proxyTo(address string) *httputil.ReverseProxy {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ErrorLog = silent
	return proxy
}

// postgres is a PostgreSQL that admits the pods only with TLS and a password.
type postgres struct {
	values  values
	secrets map[string]secret
}

const (
	postgresPort = "5432"
	postgresURL  = "postgres://meridian_secret@" + backendHost + "/meridian"
)

func (r *run) postgres() *postgres {
	if r.startedPostgres != nil {
		return r.startedPostgres
	}
	must.Do(os.Setenv("POSTGRES_BASE", r.folder))
	script := inRepository("conformance/backends/postgres/server.sh")

	// PostgreSQL accepts a key that others can read only if it is root's and they are its group.
	key := r.path("postgres.key")
	must.Get(process.Run(r.ctx, "install", "--group=postgres", "--mode=640", r.backends.Path("server.key"), key))
	must.Get(process.Run(r.ctx, "install", "--mode=644", r.backends.Path("server.crt"), r.path("postgres.crt")))
	rules := "local all all trust\nhostssl all meridian_secret all scram-sha-256\n"
	must.Do(os.WriteFile(r.path("postgres.hba"), []byte(rules), 0o644))

	must.Get(process.Run(r.ctx, script, "start", postgresPort, "listen_addresses="+pods.Gateway, "hba_file="+r.path("postgres.hba"),
		"ssl_cert_file="+r.path("postgres.crt"), "ssl_key_file="+key))
	// It must stop after an interruption too.
	r.atEnd(func() { _, _ = process.Run(context.WithoutCancel(r.ctx), script, "stop", postgresPort) })
	r.sql("CREATE USER meridian_secret PASSWORD 'swordfish'; ALTER DATABASE meridian OWNER TO meridian_secret")

	r.startedPostgres = &postgres{
		values:  values{"journal.url=" + postgresURL, "journal.credentialsSecret.name=database,journal.caSecret.name=backend-ca"},
		secrets: map[string]secret{"database": {"password": []byte("swordfish")}, "backend-ca": r.backendCA()},
	}
	return r.startedPostgres
}

func (r *run) sql(statement string) string {
	script := inRepository("conformance/backends/postgres/server.sh")
	return strings.TrimSpace(must.Get(process.Run(r.ctx, script, "psql", postgresPort, "--no-align", "--tuples-only", "--command", statement)))
}

// bucket is a SeaweedFS behind TLS.
type bucket struct {
	endpoint string
	secrets  map[string]secret
}

func (r *run) startBucket() bucket {
	store := must.Get(objectstore.Start(objectstore.SeaweedFS, r.folder))
	r.atEnd(store.Stop)
	_, address, _ := strings.Cut(store.URL(""), "endpoint=http://")

	keys := secret{}
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
		keys[name] = []byte(os.Getenv(name))
	}
	return bucket{"https://" + r.serveTLS(proxyTo(address)), map[string]secret{"bucket": keys, "backend-ca": r.backendCA()}}
}

// values make the bucket the journal or the archive.
func (b bucket) values(location string) values {
	return values{fmt.Sprintf("%[1]s.url=s3://bucket/%[1]s?endpoint=%[2]s,%[1]s.credentialsSecret.name=bucket,%[1]s.caSecret.name=backend-ca", location, b.endpoint)}
}

// cosmosAccount is the emulated account behind TLS, because Meridian speaks plain HTTP only to its own machine.
type cosmosAccount struct {
	url     string
	key, ca secret
}

func (r *run) startCosmos() cosmosAccount {
	expose := func(_, address string) (string, error) {
		proxy := proxyTo(address)
		proxy.ModifyResponse = secureRegions
		return r.serveTLS(proxy), nil
	}
	service := must.Get(cosmos.Start(cosmos.Options{Expose: expose}, must.Get(os.MkdirTemp(r.folder, "cosmos-"))))
	r.atEnd(service.Stop)
	address, _, _ := strings.Cut(service.Journal(""), "?")

	initialize := process.Command(r.ctx, r.meridian, "cosmos", "init", address+"?key_file="+service.KeyFile)
	initialize.Env = append(initialize.Env, "SSL_CERT_FILE="+r.backends.Path("ca.crt"))
	output, err := initialize.CombinedOutput()
	expect(err == nil, "meridian cosmos init: %v: %s", err, output)
	return cosmosAccount{address, secret{"key": must.Get(os.ReadFile(service.KeyFile))}, r.backendCA()}
}

// secureRegions changes the account's own document, which lists the regions by the emulator's http:// addresses.
func secureRegions(response *http.Response) error {
	if response.Request.URL.Path != "/" {
		return nil
	}
	document, err := io.ReadAll(response.Body)
	response.Body.Close()

	document = bytes.ReplaceAll(document, []byte("http://"), []byte("https://"))
	response.Body = io.NopCloser(bytes.NewReader(document))
	response.Header.Set("Content-Length", fmt.Sprint(len(document)))
	return err
}

func (a cosmosAccount) values() values {
	return values{"journal.url=" + a.url, "journal.credentialsSecret.name=cosmos,journal.caSecret.name=backend-ca"}
}

func (a cosmosAccount) secrets() map[string]secret {
	return map[string]secret{"cosmos": a.key, "backend-ca": a.ca}
}
