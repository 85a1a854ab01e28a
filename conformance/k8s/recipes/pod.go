package recipes

import (
	"crypto/tls"
	"os"
	"path/filepath"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/pki"
)

// pod is what a project gives a tenant's kube-apiserver for its store.
type pod struct {
	// root is the folder that stands for the pod's file system.
	root string
	// servers and prefix are the values of --etcd-servers and --etcd-prefix. Without a prefix the flag is left out.
	servers, prefix string
	// caFile, certFile and keyFile are paths in the pod.
	caFile, certFile, keyFile string
	otherFlags                []string
}

// mount puts the entries of a Secret or a ConfigMap into a folder of the pod.
func (p *pod) mount(path string, entries map[string][]byte) {
	must.Do(os.MkdirAll(p.outside(path), 0o755))
	for name, content := range entries {
		must.Do(pki.Replace(filepath.Join(p.outside(path), name), content))
	}
}

// outside is the path by which the judge and its children reach a file of the pod.
func (p *pod) outside(path string) string { return filepath.Join(p.root, path) }

func (p *pod) read(path string) []byte { return must.Get(os.ReadFile(p.outside(path))) }

// expectService checks the endpoint. Only the Service's name leads to the hosts, and a test must not connect to any other.
func (p *pod) expectService() {
	expect(p.servers == "https://"+serviceAddress, "the API server would connect to %q, and not to %s", p.servers, serviceAddress)
}

// flags are those of the API server.
func (p *pod) flags() []string {
	p.expectService()
	flags := []string{
		"--etcd-servers=" + p.servers,
		"--etcd-cafile=" + p.outside(p.caFile),
		"--etcd-certfile=" + p.outside(p.certFile),
		"--etcd-keyfile=" + p.outside(p.keyFile),
	}
	if p.prefix != "" {
		flags = append(flags, "--etcd-prefix="+p.prefix)
	}
	return append(flags, p.otherFlags...)
}

// tlsConfig is that of a client with the files that the pod has now.
func (p *pod) tlsConfig() *tls.Config {
	return tlsConfig(hosts.Credentials{CA: string(p.read(p.caFile)), Certificate: string(p.read(p.certFile)), Key: string(p.read(p.keyFile))})
}

func tlsConfig(credentials hosts.Credentials) *tls.Config { return must.Get(credentials.Config()) }
