package chart

import (
	"bytes"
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
	"conformance/harness/nodes"
	"conformance/harness/process"
)

// serveTLS offers a handler to the pods, and returns its host and port.
func (r *run) serveTLS(handler http.Handler) string {
	pair := must.Get(tls.LoadX509KeyPair(r.backends.Path("server.crt"), r.backends.Path("server.key")))
	return r.serve(handler, &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"}})
}

func (r *run) serve(handler http.Handler, config *tls.Config) string {
	listener := must.Get(net.Listen("tcp", nodes.Gateway+":0"))
	address := fmt.Sprint(nodes.BackendHost, ":", listener.Addr().(*net.TCPAddr).Port)
	if config != nil {
		listener = tls.NewListener(listener, config)
	}

	server := &http.Server{Handler: handler, ErrorLog: silent}
	r.site.AtEnd(func() { server.Close() })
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

func postgresURL(database string) string {
	return "postgres://meridian@" + nodes.DatabaseHost + "/" + database
}

// inDatabase are the values of a journal in that database. They need the Secret of createDatabaseSecret.
func inDatabase(name string) values {
	return values{"journal.url=" + postgresURL(name), "journal.credentialsSecret.name=database,journal.caSecret.name=database"}
}

func (r *release) createDatabaseSecret() {
	r.createSecrets(r.namespace, map[string]secret{"database": {"password": []byte(nodes.DatabasePassword), "ca.crt": []byte(r.site.Database().CA)}})
}

// ownDatabase creates a database with the name of the namespace, and its Secret.
func (r *release) ownDatabase() values {
	r.site.Database().Create(r.namespace)
	r.createDatabaseSecret()
	return inDatabase(r.namespace)
}

func (r *run) backendCA() secret {
	return secret{"ca.crt": must.Get(os.ReadFile(r.backends.Path("ca.crt")))}
}

// bucket is a SeaweedFS behind TLS.
type bucket struct {
	endpoint string
	secrets  map[string]secret
}

func (r *run) startBucket() bucket {
	store := must.Get(objectstore.Start(objectstore.SeaweedFS, r.site.Dir))
	r.site.AtEnd(store.Stop)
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
	service := must.Get(cosmos.Start(cosmos.Options{Expose: expose}, must.Get(os.MkdirTemp(r.site.Dir, "cosmos-"))))
	r.site.AtEnd(service.Stop)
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
