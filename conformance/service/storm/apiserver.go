package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

// apiServer is a real kube-apiserver on an account, with a client that creates and reads ConfigMaps.
type apiServer struct {
	*kubernetes.Standalone
	account string
	// issued is the number of its creations. Only the schedule uses it.
	issued int

	mu           sync.Mutex
	acknowledged []string
}

// launchAPIServer creates the account, and does not wait for the server.
func launchAPIServer(ctx context.Context, service *hosts.Service, name string) *apiServer {
	dir := filepath.Join(service.Dir, name)
	authority := must.Get(pki.New(dir, name))
	// The URL is only for kubeconfigs, which nothing here reads.
	must.Do(kubernetes.IssueAll(authority, ""))

	must.Do(service.Admin().Apply(ctx, hosts.Document{Name: name}))
	credentials := must.Get(service.Admin().Issue(ctx, name))
	var flags []string
	for flag, text := range map[string]string{"etcd-cafile": credentials.CA, "etcd-certfile": credentials.Certificate, "etcd-keyfile": credentials.Key} {
		path := filepath.Join(dir, flag+".pem")
		must.Do(os.WriteFile(path, []byte(text), 0o600))
		flags = append(flags, "--"+flag+"="+path)
	}

	store := "https://" + strings.Join(service.Endpoints(), ",https://")
	return &apiServer{account: name, Standalone: must.Get(kubernetes.LaunchStandalone(authority, dir, name, store, flags...))}
}

func (s *apiServer) configMaps() typed.ConfigMapInterface {
	return s.CoreV1().ConfigMaps(metav1.NamespaceDefault)
}

// next draws a creation or a get, both of which reach the store.
func (s *apiServer) next(random *rand.Rand) request {
	if random.IntN(2) == 0 {
		return request{s.account, "get Namespace", func(ctx context.Context) error {
			_, err := s.CoreV1().Namespaces().Get(ctx, metav1.NamespaceDefault, metav1.GetOptions{})
			return err
		}}
	}
	s.issued++
	name := fmt.Sprint("storm-", s.issued)
	return request{s.account, "create ConfigMap", func(ctx context.Context) error { return s.create(ctx, name) }}
}

func (s *apiServer) create(ctx context.Context, name string) error {
	_, err := s.configMaps().Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	// An earlier call of the same request may have made it.
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acknowledged = append(s.acknowledged, name)
	return nil
}

// verify fails unless the server still runs and has every object that it has acknowledged.
func (s *apiServer) verify(ctx context.Context) error {
	stored := map[string]bool{}
	err := process.Await(ctx, settleLimit, s.Process.Name+" to list", func(ctx context.Context) (bool, string) {
		list, err := s.configMaps().List(ctx, metav1.ListOptions{})
		if err != nil {
			return false, err.Error()
		}
		for _, object := range list.Items {
			stored[object.Name] = true
		}
		return true, ""
	}, s.Process)
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range s.acknowledged {
		if !stored[name] {
			return errors.New(s.Process.Name + " has lost " + name)
		}
	}
	return nil
}
