package nodes

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"conformance/harness/must"
)

// kubeletConfig asks for no higher limit and no negative OOM score, which root may be refused in a container. Nothing is evicted or
// collected for lack of disk, because the disk is the machine's. A container that has ended waits at most ten seconds for its restart.
const kubeletConfig = `---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
oomScoreAdj: 0
maxOpenFiles: %d
resolvConf: /etc/resolv.conf
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 0%%, imagefs.available: 0%%}
featureGates: {KubeletCrashLoopBackOffMax: true}
crashLoopBackOff: {maxContainerRestartPeriod: 10s}
`

// initConfig lets pods run on the first node. kube-proxy is a process of each node (boot.sh).
const initConfig = `---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration: {taints: []}
skipPhases: [addon/kube-proxy]
`

const joinConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
nodeRegistration: {taints: []}
discovery:
  bootstrapToken: {apiServerEndpoint: %q, token: %q, caCertHashes: [%q]}
`

// corefile is kubeadm's without its cache, whose options conda-forge's CoreDNS does not know. kubeadm turns that cache off for the
// cluster's own names.
const corefile = `.:53 {
  errors
  health
  ready
  kubernetes cluster.local in-addr.arpa ip6.arpa {
    pods insecure
    fallthrough in-addr.arpa ip6.arpa
    ttl 30
  }
  forward . /etc/resolv.conf
}
`

// Configure completes a ClusterConfiguration for these nodes. The result ends with an InitConfiguration, to which lines can be added.
func (s *Site) Configure(cluster string) string {
	cluster = regexp.MustCompile(`(?m)^(kubernetesVersion|controlPlaneEndpoint): .*\n`).ReplaceAllString(cluster, "")
	return cluster + "kubernetesVersion: " + s.Version + "\ncontrolPlaneEndpoint: " + APIHost + ":6443\n" + KubeletConfig() + initConfig
}

// KubeletConfig is the document that every kubeadm.yaml for these nodes needs.
func KubeletConfig() string {
	var files syscall.Rlimit
	must.Do(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	return fmt.Sprintf(kubeletConfig, files.Max)
}

// Cluster is a Kubernetes cluster, as its administrator sees it.
type Cluster struct {
	*kubernetes.Clientset
	// Kubeconfig is the file of an administrator.
	Kubeconfig string

	site *Site
	// invitation is the output of kubeadm that has the command for a join.
	invitation string
}

// Init runs `kubeadm init` with a configuration that Configure has completed.
func (s *Site) Init(n *Node, config string) *Cluster {
	n.Write(Home+"/kubeadm.yaml", config)
	return s.Adopt(n, n.Run("kubeadm init --config kubeadm.yaml --upload-certs"))
}

// Adopt completes a cluster for which `kubeadm init` has just printed this output.
func (s *Site) Adopt(n *Node, output string) *Cluster {
	c := s.Connect(n.Read("/etc/kubernetes/admin.conf"), output)
	c.StartProxy(n)

	// The pods of CoreDNS that exist by now read the new file when they are restarted.
	patch := fmt.Sprintf(`{"data": {"Corefile": %q}}`, corefile)
	c.Kubectl("--namespace=kube-system", "patch", "configmap/coredns", "--patch", patch)
	c.Kubectl("--namespace=kube-system", "scale", "deployment/coredns", "--replicas=1")
	return c
}

// Connect returns the cluster of an administrator's kubeconfig. The invitation has a command `kubeadm join`.
func (s *Site) Connect(kubeconfig, invitation string) *Cluster {
	file := must.Get(os.CreateTemp(s.Dir, "kubeconfig-"))
	defer file.Close()
	must.Get(file.WriteString(kubeconfig))

	c := &Cluster{Kubeconfig: file.Name(), site: s, invitation: invitation}
	c.Clientset = must.Get(kubernetes.NewForConfig(c.Config()))
	return c
}

// Config is that of a client which does not limit its rate.
func (c *Cluster) Config() *rest.Config {
	config := must.Get(clientcmd.BuildConfigFromFlags("", c.Kubeconfig))
	config.QPS = -1
	return config
}

// At returns a client of one node's API server.
func (c *Cluster) At(n *Node) *kubernetes.Clientset {
	config := c.Config()
	config.Host = "https://" + n.Address + ":6443"
	return must.Get(kubernetes.NewForConfig(config))
}

// Kubectl runs that program, and returns its output.
func (c *Cluster) Kubectl(arguments ...string) string {
	return c.site.Command(Program("kubectl"), append([]string{"--kubeconfig", c.Kubeconfig, "--cache-dir", c.site.Path("cache")}, arguments...)...)
}

// Apply creates or changes the objects of a manifest.
func (c *Cluster) Apply(manifest string) {
	file := must.Get(os.CreateTemp(c.site.Dir, "manifest-"))
	defer file.Close()
	must.Get(file.WriteString(manifest))
	c.Kubectl("apply", "--filename", file.Name())
}

// JoinConfig is the JoinConfiguration of a worker, to which lines can be added.
func (c *Cluster) JoinConfig() string {
	return fmt.Sprintf(joinConfig, c.invited("kubeadm join"), c.invited("--token"), c.invited("--discovery-token-ca-cert-hash"))
}

// ControlPlaneConfig is the JoinConfiguration of a further control plane.
func (c *Cluster) ControlPlaneConfig() string {
	return c.JoinConfig() + fmt.Sprintf("controlPlane: {certificateKey: %q}\n", c.invited("--certificate-key"))
}

// invited is the word that follows these in the invitation.
func (c *Cluster) invited(before string) string {
	match := regexp.MustCompile(before + ` (\S+)`).FindStringSubmatch(c.invitation)
	Require(match != nil, "kubeadm has not printed %q:\n%s", before, c.invitation)
	return match[1]
}

// Join runs `kubeadm join` with this configuration, and waits until the node is ready.
func (c *Cluster) Join(n *Node, config string) {
	n.Write(Home+"/join.yaml", config)
	n.Run("kubeadm join --config join.yaml")
	c.StartProxy(n)
	c.AwaitNode(n, corev1.ConditionTrue)
}

// StartProxy gives the node's kube-proxy its credentials, which `kubeadm reset` deletes.
func (c *Cluster) StartProxy(n *Node) {
	n.Write("/var/lib/kubelet/kube-proxy.conf", string(must.Get(os.ReadFile(c.Kubeconfig))))
}

// AwaitNode waits until the node's condition Ready has this status. That of a lost node becomes unknown.
func (c *Cluster) AwaitNode(n *Node, ready corev1.ConditionStatus) {
	c.site.Eventually(n.Name+" to have Ready="+string(ready), func(ctx context.Context) error {
		conditions := must.Get(c.CoreV1().Nodes().Get(ctx, n.Name, metav1.GetOptions{})).Status.Conditions
		for _, condition := range conditions {
			if condition.Type == corev1.NodeReady && condition.Status == ready {
				return nil
			}
		}
		return fmt.Errorf("%v", conditions)
	})
}

// SpreadDNS runs so many pods of CoreDNS, which prefer different nodes, and waits for them.
func (c *Cluster) SpreadDNS(pods int) {
	c.Kubectl("--namespace=kube-system", "scale", "deployment/coredns", fmt.Sprint("--replicas=", pods))
	c.Kubectl("--namespace=kube-system", "rollout", "status", "deployment/coredns", "--timeout=5m")
}

// Grow boots workers with these names, and joins them side by side.
func (c *Cluster) Grow(names ...string) (workers []*Node) {
	for _, name := range names {
		workers = append(workers, c.site.NewNode(name))
	}
	must.Do(must.Each(workers, len(workers), func(n *Node) { c.Join(n, c.JoinConfig()) }))
	return workers
}

// Describe lists the pods and the warnings of a namespace, for the report of a failure.
func (c *Cluster) Describe(namespace string) string {
	var text strings.Builder
	_ = must.Try(func() {
		text.WriteString(c.Kubectl("--namespace", namespace, "get", "pods", "--output=wide"))
		text.WriteString(c.Kubectl("--namespace", namespace, "events", "--types=Warning"))
	})
	return text.String()
}
