package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// clientName is the API servers' identity at the store.
const clientName = "kube-apiserver-etcd-client"

// access checks which clients the API server and the store accept. The store must log those that it refuses.
func (r *run) access() {
	anonymous := kubernetes.NewForConfigOrDie(rest.AnonymousClientConfig(r.cached.config))
	_, err := anonymous.CoreV1().Secrets("default").List(r.ctx, metav1.ListOptions{})
	r.check(apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err),
		"API server refuses a client without a certificate", "%v", err)

	for directory, authority := range map[string]string{"foreign": "another-ca",
		"impostor": authorityName} {
		must.Do(issue(must.Get(pki.New(filepath.Join(r.dir, directory), authority)), "stranger",
			clientName))
	}
	must.Do(r.authority.Issue("expired",
		pki.Certificate{CommonName: clientName, NotAfter: time.Now().Add(-time.Minute)}))
	var peers []string
	for _, c := range []struct{ what, certificate string }{
		{"no certificate", ""},
		{"a certificate of another authority", "foreign/stranger"},
		{"a certificate of an authority of the same name", "impostor/stranger"},
		{"an expired certificate", "expired"},
	} {
		from, _, err := r.health(r.ctx, c.certificate)
		r.check(refused(err), "store refuses a client with "+c.what, "%v", err)
		peers = append(peers, from)
	}
	from, err := ask(r.ctx, nil, strings.Replace(r.store.clients[0], "https:", "http:", 1)+"/health")
	r.check(err != nil, "store refuses plaintext on its TLS port", "%v", err)
	_, err = fetch(r.ctx, http.DefaultClient,
		strings.Replace(r.store.probes, "http:", "https:", 1)+"/livez")
	r.check(err != nil, "store refuses TLS on its plaintext port", "%v", err)
	_, _, err = r.health(r.ctx, "client")
	r.check(err == nil, "store lets the API servers' certificate in", "%v", err)
	log := must.Get(grepFile(r.store.LogPath(), regexp.MustCompile("rejected connection")))
	r.sound(notNamed(append(peers, from), log), "store's log names each peer it refused", "")
}

// notNamed tells which peers no line of a log names.
func notNamed(peers, log []string) findings {
	return slices.DeleteFunc(slices.Clone(peers), func(peer string) bool {
		return strings.Contains(strings.Join(log, "\n"), `"remote-addr":"`+peer+`"`)
	})
}

// refused tells whether an attempt ended in a TLS handshake that failed, not in silence.
func refused(err error) bool {
	return err != nil && regexp.MustCompile("tls:|connection reset|EOF|broken pipe").MatchString(err.Error())
}

// certificates replaces the store's certificate and that of the API servers while writers run, and
// revokes the old one. The restarts that follow show that the API servers come back with the new.
func (r *run) certificates() {
	r.besideWrites("new certificates", func() {
		a := r.authority
		must.Do(issue(a, "store", "store"))
		want := must.Get(a.Read("store"))
		r.eventually(15*time.Second, "store shows its new certificate to new connections",
			func(ctx context.Context) error {
				_, shown, err := r.health(ctx, "client")
				if err == nil && !shown.Equal(want) {
					err = fmt.Errorf("serial %v, not %v", shown.SerialNumber, want.SerialNumber)
				}
				return err
			}, r.store.Process())

		for _, extension := range []string{".crt", ".key"} {
			must.Do(pki.Replace(a.Path("former"+extension),
				must.Get(os.ReadFile(a.Path("client"+extension)))))
		}
		_, _, err := r.health(r.ctx, "former")
		r.check(err == nil, "store lets a certificate in before it is revoked", "%v", err)
		must.Do(issue(a, "client", clientName))
		must.Do(a.Revoke("former"))
		r.eventually(15*time.Second, "store refuses a revoked certificate on new connections",
			func(ctx context.Context) error {
				if _, _, err := r.health(ctx, "former"); !refused(err) {
					return fmt.Errorf("let in: %w", err)
				}
				return nil
			}, r.store.Process())
		_, _, err = r.health(r.ctx, "client")
		r.check(err == nil, "store lets the new certificate in", "%v", err)
		process.Pause(r.ctx, time.Second)
	})
}
