package recipes

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/yaml"

	"conformance/harness/must"
	"conformance/harness/process"
)

// tenant is one for which a recipe has been followed. Its account and its namespace have its name.
type tenant struct {
	*platform
	name string
	// manifests is the folder with its copy of the recipe, and home the one in which its commands have run.
	manifests, home string
}

// exampleTenant is the word that the manual tells its reader to replace.
const exampleTenant = "shop"

// markedBlock matches a block of the manual's commands, after a comment with the recipes that it belongs to.
var markedBlock = regexp.MustCompile("(?s)<!-- recipes: ([a-z0-9 ]+) -->\\s+```sh\n(.*?)```")

// follow does what the manual says for a recipe, up to the command that needs the other project.
func (p *platform) follow(recipe, name string) *tenant {
	t := &tenant{platform: p, name: name, home: filepath.Join(p.dir, "tenant-"+name)}
	t.manifests = filepath.Join(t.home, "deploy/recipes", recipe)
	must.Do(os.MkdirAll(t.manifests, 0o755))
	for _, file := range must.Get(filepath.Glob(inRepository("deploy/recipes/" + recipe + "/*"))) {
		text := strings.ReplaceAll(string(must.Get(os.ReadFile(file))), exampleTenant, name)
		must.Do(os.WriteFile(filepath.Join(t.manifests, filepath.Base(file)), []byte(text), 0o644))
	}

	manual := string(must.Get(os.ReadFile(inRepository("docs/service/controller.md"))))
	for _, block := range markedBlock.FindAllStringSubmatch(manual, -1) {
		if slices.Contains(strings.Fields(block[1]), recipe) {
			p.shell(t.home, strings.ReplaceAll(block[2], exampleTenant, name))
		}
	}
	return t
}

// decode reads the documents of one of the tenant's manifests, in their order.
func (t *tenant) decode(file string, documents ...any) {
	opened := must.Get(os.Open(filepath.Join(t.manifests, file)))
	defer opened.Close()
	decoder := yaml.NewYAMLToJSONDecoder(opened)
	for _, document := range documents {
		must.Do(decoder.Decode(document))
	}
}

func (t *tenant) secret(namespace, name string) map[string][]byte {
	return must.Get(t.management.CoreV1().Secrets(namespace).Get(t.ctx, name, metav1.GetOptions{})).Data
}

// volume has the files of a Secret or a ConfigMap in the tenant's namespace.
func (t *tenant) volume(source corev1.VolumeSource) map[string][]byte {
	if source.Secret != nil {
		return t.secret(t.name, source.Secret.SecretName)
	}
	expect(source.ConfigMap != nil, "a volume is neither a Secret nor a ConfigMap: %v", source)
	configMap := must.Get(t.management.CoreV1().ConfigMaps(t.name).Get(t.ctx, source.ConfigMap.Name, metav1.GetOptions{}))
	files := map[string][]byte{}
	for name, content := range configMap.Data {
		files[name] = []byte(content)
	}
	return files
}

func (t *tenant) newPod() *pod { return &pod{root: filepath.Join(t.home, "pod")} }

// connect opens a client by the Service's name, for which the hosts' certificate must be valid.
func (p *platform) connect(config *tls.Config, options ...grpc.DialOption) *clientv3.Client {
	return p.open(serviceAddress, config, append(options, grpc.WithContextDialer(p.service.dial))...)
}

// open gives an official client, until the judge ends. Like Kamaji's, its endpoint has no scheme.
func (p *platform) open(endpoint string, config *tls.Config, options ...grpc.DialOption) *clientv3.Client {
	client := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: config, Logger: zap.NewNop(), DialOptions: options}))
	p.atEnd(func() { client.Close() })
	return client
}

// inspect opens the tenant's account with a certificate from the admin API, which no mistake in a recipe can lead elsewhere.
func (t *tenant) inspect() *clientv3.Client {
	return t.connect(tlsConfig(must.Get(t.hosts.Admin().Issue(t.ctx, t.name))))
}

// expectOpened checks that the pod's files open the tenant's account.
func (t *tenant) expectOpened(p *pod) {
	p.expectService()
	ctx, cancel := t.limited()
	defer cancel()
	must.Get(t.connect(p.tlsConfig()).Put(ctx, "/opened", ""))
	expect(t.count(t.inspect(), "/opened") == 1, "the files of %s open another account", t.name)
}

// run starts the pod's API server, checks that its objects arrive in the tenant's account, and stops it after the further checks.
func (t *tenant) run(p *pod, whileRunning func(*tenant, *pod, *apiServer)) {
	// A mount namespace gives the process its own /etc/hosts, in place of the cluster's DNS.
	p.mount("/etc", map[string][]byte{"hosts": fmt.Appendf(nil, "127.0.0.1 localhost\n%s %s\n", t.service.ip, serviceName)})
	wrapper := []string{"unshare", "--map-root-user", "--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, p.outside("/etc/hosts")}
	server := launchAPIServer(filepath.Join(t.home, "apiserver"), wrapper, p.flags())
	defer server.Process.Kill()

	must.Do(server.AwaitReady(t.ctx))
	t.expectStored(p, server, "first")
	if whileRunning != nil {
		whileRunning(t, p, server)
	}
}

// expectStored creates a ConfigMap through the API server, and finds it in the account below the pod's prefix.
func (t *tenant) expectStored(p *pod, server *apiServer, name string) {
	t.eventually("the API server to create the ConfigMap "+name, func(ctx context.Context) error {
		configMap := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}
		_, err := server.CoreV1().ConfigMaps(metav1.NamespaceDefault).Create(ctx, configMap, metav1.CreateOptions{})
		// An earlier try may have succeeded without an answer.
		if apierrors.IsAlreadyExists(err) {
			return nil
		}
		return err
	})

	prefix := p.prefix
	if prefix == "" {
		prefix = "/registry"
	}
	key := path.Join("/", prefix, "configmaps/default", name)
	expect(t.count(t.inspect(), key) == 1, "the account %s has no key %s", t.name, key)
}

// count is the number of keys with a prefix.
func (p *platform) count(client *clientv3.Client, prefix string) int64 {
	ctx, cancel := p.limited()
	defer cancel()
	return must.Get(client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())).Count
}

// limited bounds calls of etcd's client, which would wait for ever for a store that refuses it.
func (p *platform) limited() (context.Context, context.CancelFunc) {
	return context.WithTimeout(p.ctx, process.Patient(30*time.Second))
}

// eventually repeats something until it succeeds.
func (p *platform) eventually(what string, try func(context.Context) error) {
	must.Do(process.Await(p.ctx, time.Minute, what, func(ctx context.Context) (bool, string) {
		err := try(ctx)
		return err == nil, fmt.Sprint(err)
	}))
}

func expect(holds bool, format string, arguments ...any) {
	if !holds {
		must.Do(fmt.Errorf(format, arguments...))
	}
}
