package kubernetes

import (
	"fmt"
	"os"
	"strings"

	"k8s.io/client-go/rest"

	"conformance/harness/pki"
	"conformance/harness/process"
)

// issue writes the certificate of a user of the control plane.
func issue(a *pki.Authority, name, user string, groups ...string) error {
	return a.Issue(name, pki.Certificate{CommonName: user, Organizations: groups})
}

// IssueAll writes the certificates of a control plane and its store, the key that signs tokens, and the kubeconfigs by which its
// users reach the API server at url.
func IssueAll(a *pki.Authority, url string) error {
	if err := a.Issue("service-account", pki.Certificate{CommonName: "service accounts", Key: pki.RSA(2048)}); err != nil {
		return err
	}
	for name, subject := range map[string][2]string{
		"apiserver": {"kube-apiserver", ""},
		"store":     {"store", ""},
		"peer":      {"store", ""},
		"client":    {"kube-apiserver-etcd-client", ""},
		"admin":     {"conformance-admin", "system:masters"},
		"manager":   {"system:kube-controller-manager", ""},
		"scheduler": {"system:kube-scheduler", ""},
	} {
		if err := issue(a, name, subject[0], strings.Fields(subject[1])...); err != nil {
			return err
		}
	}
	for _, user := range []string{"admin", "manager", "scheduler"} {
		text := fmt.Sprintf(kubeconfig, url, a.Path("ca.crt"), a.Path(user+".crt"), a.Path(user+".key"))
		if err := os.WriteFile(a.Path(user+".kubeconfig"), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// kubeconfig is the file by which a user reaches an API server.
const kubeconfig = `apiVersion: v1
kind: Config
current-context: conformance
clusters:
- name: conformance
  cluster: {server: %q, certificate-authority: %q}
users:
- name: user
  user: {client-certificate: %q, client-key: %q}
contexts:
- name: conformance
  context: {cluster: conformance, user: user}
`

// clientConfig is the same for the Go client, whose own throttle would hide how fast the store is.
func clientConfig(a *pki.Authority, user, url string) *rest.Config {
	return &rest.Config{Host: url, QPS: -1, TLSClientConfig: rest.TLSClientConfig{
		CAFile: a.Path("ca.crt"), CertFile: a.Path(user + ".crt"), KeyFile: a.Path(user + ".key")}}
}

// ServerFlags are those that a kube-apiserver needs at url, on a store by plaintext or mutual TLS. It keeps what it makes itself in
// the directory generated.
func ServerFlags(a *pki.Authority, url, store, generated string) []string {
	flags := []string{"--etcd-servers=" + store, "--secure-port=" + url[strings.LastIndexByte(url, ':')+1:], "--bind-address=127.0.0.1",
		// Without an address it would look for a default route, which a step of .ci/run does not have.
		"--advertise-address=127.0.0.1",
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
		"--tls-cert-file=" + a.Path("apiserver.crt"), "--tls-private-key-file=" + a.Path("apiserver.key"),
		"--client-ca-file=" + a.Path("ca.crt"), "--authorization-mode=Node,RBAC",
		"--requestheader-client-ca-file=" + a.Path("ca.crt"), "--requestheader-allowed-names=front-proxy-client",
		"--service-account-issuer=https://conformance.invalid", "--service-account-key-file=" + a.Path("service-account.key"),
		"--service-account-signing-key-file=" + a.Path("service-account.key"), "--cert-dir=" + generated}
	if strings.HasPrefix(store, "https:") {
		flags = append(flags, "--etcd-cafile="+a.Path("ca.crt"), "--etcd-certfile="+a.Path("client.crt"), "--etcd-keyfile="+a.Path("client.key"))
	}
	return flags
}

// ComponentFlags are those of a program that works through an API server as a user and elects a leader: the controller manager or
// the scheduler.
func ComponentFlags(a *pki.Authority, user, generated string) ([]string, error) {
	ports, err := process.FreePorts(1)
	if err != nil {
		return nil, err
	}
	file := a.Path(user + ".kubeconfig")
	flags := []string{"--kubeconfig=" + file, "--authentication-kubeconfig=" + file, "--authorization-kubeconfig=" + file,
		"--bind-address=127.0.0.1", fmt.Sprintf("--secure-port=%d", ports[0]), "--leader-elect=true", "--cert-dir=" + generated}
	if user == "manager" {
		flags = append(flags, "--use-service-account-credentials=true", "--root-ca-file="+a.Path("ca.crt"),
			"--service-account-private-key-file="+a.Path("service-account.key"))
	}
	return flags, nil
}
