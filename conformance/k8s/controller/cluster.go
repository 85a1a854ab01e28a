package controller

// The API servers, and what a user of the cluster does and sees.

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clients "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

// namespace has the Secrets and the controller's service account.
const namespace = "default"

// apiServer is a kube-apiserver with a client that may do everything.
type apiServer struct {
	*clients.Clientset
	url       string
	authority *pki.Authority
	spec      process.Spec
	process   *process.Process
}

// resource is an Account as the API server has it.
type resource struct {
	Metadata metav1.ObjectMeta
	Status   struct {
		ID                 string
		Adopted            bool
		CertificateExpires metav1.Time
		Conditions         []metav1.Condition
	}
}

// launchCluster gives the cluster a store of its own, so that it stays when the hosts are taken away.
func (r *run) launchCluster() {
	store := "http://" + freeAddress()
	r.start(process.Spec{Name: "store", Binary: r.meridian, Args: []string{"--data-dir=" + r.path("store"),
		"--listen-client-urls=" + store, "--advertise-client-urls=" + store, "--listen-peer-urls=http://" + freeAddress()}})
	r.cluster = r.launchServer("cluster", store)
}

// launchServer does not wait. A flag in extra replaces an earlier one.
func (r *run) launchServer(name, store string, extra ...string) *apiServer {
	s := &apiServer{url: "https://" + freeAddress(), authority: must.Get(pki.New(r.path(name), name))}
	must.Do(kubernetes.IssueAll(s.authority, s.url))
	s.Clientset = must.Get(clients.NewForConfig(&rest.Config{Host: s.url, QPS: -1, Timeout: limit, TLSClientConfig: rest.TLSClientConfig{
		CAFile: s.authority.Path("ca.crt"), CertFile: s.authority.Path("admin.crt"), KeyFile: s.authority.Path("admin.key")}}))

	args := kubernetes.ServerFlags(s.authority, s.url, store, r.path(name+"-generated"))
	s.spec = process.Spec{Name: name, Binary: options.Tool("kube-apiserver"), Args: append(args, extra...)}
	s.process = r.start(s.spec)
	return s
}

func (r *run) awaitServer(s *apiServer) {
	must.Do((&kubernetes.Standalone{Clientset: s.Clientset, Process: s.process}).AwaitReady(r.ctx))
}

// tryKubectl runs kubectl as the administrator of the cluster, with arguments that are separated by spaces.
func (r *run) tryKubectl(args, input string) (string, error) {
	ctx, cancel := context.WithTimeout(r.ctx, process.Patient(limit))
	defer cancel()
	command := process.Command(ctx, options.Tool("kubectl"), strings.Fields(args)...)
	command.Env = append(command.Env, "HOME="+r.dir, "KUBECONFIG="+r.cluster.authority.Path("admin.kubeconfig"))
	command.Stdin = strings.NewReader(input)

	said, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("kubectl %s: %w: %s", args, err, said)
	}
	return string(said), err
}

func (r *run) kubectl(args string) string { return must.Get(r.tryKubectl(args, "")) }

func (r *run) apply(manifest string) { must.Get(r.tryKubectl("apply -f -", manifest)) }

// manifest is an Account with these fields of its spec.
func manifest(name string, fields ...string) string {
	const form = "---\napiVersion: meridian.internal/v1alpha1\nkind: Account\nmetadata: {name: %s}\nspec: {%s}\n"
	return fmt.Sprintf(form, name, strings.Join(fields, ", "))
}

// secretField asks for a Secret of this name.
func secretField(name string, more ...string) string {
	fields := append([]string{"namespace: " + namespace, "name: " + name}, more...)
	return "secret: {" + strings.Join(fields, ", ") + "}"
}

// declare applies an Account with a Secret of the same name, and waits until it is ready.
func (r *run) declare(name string, fields ...string) resource {
	r.apply(manifest(name, append(fields, secretField(name))...))
	return r.awaitReady(name)
}

func (r *run) resource(name string) (account resource) {
	request := r.cluster.Discovery().RESTClient().Get().AbsPath("/apis/meridian.internal/v1alpha1/accounts", name)
	must.Do(json.Unmarshal(must.Get(request.DoRaw(r.ctx)), &account))
	return account
}

// condition must exist, and be about the present generation.
func (a resource) condition(kind string) (found metav1.Condition) {
	for _, condition := range a.Status.Conditions {
		if condition.Type == kind {
			found = condition
		}
	}
	expectEqual("the observed generation of "+kind, found.ObservedGeneration, a.Metadata.Generation)
	return found
}

func (r *run) awaitCondition(name string, status metav1.ConditionStatus, reason string) (account resource) {
	r.await(fmt.Sprintf("%s to have Ready=%s for the reason %s", name, status, reason), func() {
		account = r.resource(name)
		ready := account.condition("Ready")
		expect(ready.Status == status && ready.Reason == reason, "it has %v", ready)
	}, r.controller.process)
	return account
}

func (r *run) awaitReady(name string) resource {
	return r.awaitCondition(name, metav1.ConditionTrue, "Reconciled")
}

// awaitProblem returns the message with which an Account is not ready.
func (r *run) awaitProblem(name, reason string) string {
	return r.awaitCondition(name, metav1.ConditionFalse, reason).condition("Ready").Message
}

// follow runs the first command that a message names in single quotes.
func (r *run) follow(message string) {
	for quoted := range strings.SplitSeq(message, "'") {
		if args, found := strings.CutPrefix(quoted, "kubectl "); found {
			r.kubectl(args)
			return
		}
		if args, found := strings.CutPrefix(quoted, "meridian "); found {
			r.command(args)
			return
		}
	}
	must.Do(fmt.Errorf("no command is named in: %s", message))
}

func (r *run) secret(name string) *corev1.Secret {
	return must.Get(r.cluster.CoreV1().Secrets(namespace).Get(r.ctx, name, metav1.GetOptions{}))
}

func (r *run) createSecret(name string, entries map[string][]byte) *corev1.Secret {
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: entries}
	return must.Get(r.cluster.CoreV1().Secrets(namespace).Create(r.ctx, secret, metav1.CreateOptions{}))
}

func (r *run) updateSecret(secret *corev1.Secret) {
	must.Get(r.cluster.CoreV1().Secrets(namespace).Update(r.ctx, secret, metav1.UpdateOptions{}))
}

func (r *run) deleteSecret(name string) {
	must.Do(r.cluster.CoreV1().Secrets(namespace).Delete(r.ctx, name, metav1.DeleteOptions{}))
}

// awaitNewCertificate returns the Secret once it has another certificate than before.
func (r *run) awaitNewCertificate(before *corev1.Secret) (secret *corev1.Secret) {
	r.await("a new certificate in "+before.Name, func() {
		secret = r.secret(before.Name)
		expect(string(secret.Data["tls.crt"]) != string(before.Data["tls.crt"]), "it has the old one")
	}, r.controller.process)
	return secret
}
