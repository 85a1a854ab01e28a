package recipes

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

// apiServer is the kube-apiserver of the management cluster or of a tenant.
type apiServer struct {
	kubernetes.Standalone
	kubeconfig string
}

// launchAPIServer starts one and does not wait for it. It has no flags for its store but the given ones. If there is a wrapper, that
// command starts it.
func launchAPIServer(dir string, wrapper, storeFlags []string) *apiServer {
	url := fmt.Sprintf("https://127.0.0.1:%d", must.Get(process.FreePorts(1))[0])
	authority := must.Get(pki.New(dir, "cluster"))
	must.Do(kubernetes.IssueAll(authority, url))

	s := &apiServer{kubeconfig: authority.Path("admin.kubeconfig")}
	config := must.Get(clientcmd.BuildConfigFromFlags("", s.kubeconfig))
	config.QPS = -1
	s.Clientset = must.Get(clientset.NewForConfig(config))

	flags := kubernetes.ServerFlags(authority, url, "", filepath.Join(dir, "generated"))
	flags = slices.DeleteFunc(flags, func(flag string) bool { return strings.HasPrefix(flag, "--etcd-") })
	command := slices.Concat(wrapper, []string{options.Tool("kube-apiserver"), "--advertise-address=127.0.0.1"}, flags, storeFlags)
	s.Process = must.Get(process.Start(process.Spec{
		Name: "kube-apiserver in " + dir, Binary: command[0], Args: command[1:],
		// gRPC would send a name that is not localhost to a proxy of the environment.
		Env: []string{"NO_PROXY=*"},
		Log: filepath.Join(dir, "kube-apiserver.log"),
	}))
	return s
}
