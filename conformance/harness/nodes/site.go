// Package nodes runs real Kubernetes nodes on this machine: kubeadm, the kubelet, kube-proxy, containerd and runc.
//
// A node is a set of namespaces and cgroups (boot.sh). The judge is in a network namespace of its own, which holds the nodes' bridge
// and has no route out. There it is their router, name server, load balancer and database. No registry is needed, because every
// node begins with all images (images.go). It needs root, and guards the machine against accidents only.
//
// The functions end the caller's step with the package must, unless they return an error.
package nodes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"k8s.io/klog/v2"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	// Gateway is the judge's address. Nodes and pods reach the servers that listen on it.
	Gateway = "10.0.0.254"
	// Shared is where every node mounts the same folder, as it would a volume of NFS.
	Shared = "/mnt/archive"

	bridge = "lan"
	// isolatedVariable holds the machine's network namespace once the judge has left it.
	isolatedVariable = "JUDGE_LEFT_NAMESPACE"
)

// Options say what the nodes are given.
type Options struct {
	// Meridian is the program that an operator has on a node. It also goes into the images, unless there is a Release.
	Meridian string
	// Controller, if set, goes into an image likewise.
	Controller string
	// Release is a folder with the images of deploy/release/build.sh.
	Release string
	// Old, if set, is a program of the release OldTag. Its images have that tag.
	Old string
	// Images, if set, adds further images.
	Images func(*Site, *Images)
}

// Flags defines the flags that all areas on nodes share.
func Flags() *Options {
	o := &Options{}
	flag.StringVar(&o.Release, "images", "", "a folder with the images of a release; without it, they are made from -meridian")
	return o
}

// Site is everything around the nodes. A judge has at most one.
type Site struct {
	Ctx context.Context
	Dir string
	// Version is that of Kubernetes, such as v1.34.3.
	Version string
	// Database starts it at the first call.
	Database func() *Database

	images *Images

	mu       sync.Mutex
	nodes    []*Node
	cleanups []func()
}

// Run opens a site for the time of a step. The error of a step that fails describes the nodes.
//
// It first starts the judge again, with the same arguments, in namespaces of its own. So whatever must be downloaded has to be
// there already.
func Run(ctx context.Context, o Options, step func(*Site)) error {
	if err := isolate(); err != nil {
		return err
	}

	// client-go would report every connection that a step cuts.
	klog.SetSlogLogger(slog.New(slog.DiscardHandler))

	s := &Site{Ctx: ctx}
	s.Database = sync.OnceValue(s.startDatabase)
	defer s.close()
	err := must.Try(func() {
		s.open(o)
		step(s)
	})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%s\n\n%w", s.report(), err)
	}
	return err
}

func isolate() (err error) {
	defer must.Return(&err)
	current := must.Get(os.Readlink("/proc/self/ns/net"))
	if left := os.Getenv(isolatedVariable); left != "" && left != current {
		return nil
	}
	if os.Geteuid() != 0 {
		return errors.New("nodes are namespaces, which need root")
	}

	environment := append(os.Environ(), isolatedVariable+"="+current, "NO_PROXY=*")
	arguments := append([]string{"unshare", "--net", "--mount", must.Get(os.Executable())}, os.Args[1:]...)
	return syscall.Exec(must.Get(exec.LookPath("unshare")), arguments, environment)
}

func (s *Site) open(o Options) {
	// An overlay cannot have its upper layer on every tmpfs.
	s.Dir = must.Get(os.MkdirTemp(must.Get(process.DiskDir()), "nodes-"))
	s.AtEnd(func() { process.Discard(s.Dir) })
	// PostgreSQL runs as another user, in a folder below.
	must.Do(os.Chmod(s.Dir, 0o755))
	must.Do(os.Mkdir(s.SharedPath(Shared), 0o755))

	s.Version = strings.TrimSpace(s.Command(Program("kubeadm"), "version", "--output=short"))
	s.openNetwork()
	startBalancer(s)
	s.collectTools(o.Meridian)
	s.images = loadImages(s, o)
}

func (s *Site) openNetwork() {
	s.ip("link set lo up")
	// Without a fixed hardware address a bridge takes that of a port, and changes it when that node ends.
	s.ip("link add " + bridge + " address 02:00:00:00:00:fe up type bridge")
	s.ip("address add " + Gateway + "/24 dev " + bridge)
	must.Do(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))

	s.AtEnd(must.Get(serveNames()).close)
	must.Do(os.WriteFile(s.Path("resolv.conf"), []byte("nameserver "+Gateway+"\n"), 0o644))
	must.Do(syscall.Mount(s.Path("resolv.conf"), "/etc/resolv.conf", "", syscall.MS_BIND, ""))
}

// collectTools gathers the programs of a node in one folder, because a node does not see all of the machine's.
func (s *Site) collectTools(meridian string) {
	for _, name := range []string{"kubeadm", "kubelet", "kubectl", "kube-proxy"} {
		s.place(Program(name), s.Path("tools", name))
	}
	for _, name := range []string{"etcdctl", "etcdutl"} {
		s.place(options.Tool(name), s.Path("tools", name))
	}
	s.place(meridian, s.Path("tools", "meridian"))
}

// place puts a file at a second path, without a copy if it can.
func (s *Site) place(file, path string) {
	must.Do(os.MkdirAll(filepath.Dir(path), 0o755))
	must.Do(os.RemoveAll(path))
	if os.Link(must.Get(filepath.EvalSymlinks(file)), path) != nil {
		s.Command("cp", file, path)
	}
}

// Program is one of Kubernetes that install.sh has installed.
func Program(name string) string { return options.Tool(filepath.Join("nodes-env", "bin", name)) }

// InRepository is the path of a file of the project.
func InRepository(path string) string { return filepath.Join(filepath.Dir(options.Root()), path) }

// Path is that of a file of the judge.
func (s *Site) Path(names ...string) string { return filepath.Join(s.Dir, filepath.Join(names...)) }

// SharedPath is where the judge finds a file that the nodes have below Shared.
func (s *Site) SharedPath(onNodes string) string {
	return s.Path("shared", strings.TrimPrefix(onNodes, Shared))
}

// Command runs a program at the gateway, and returns its output.
func (s *Site) Command(program string, arguments ...string) string {
	return must.Get(process.Run(s.Ctx, program, arguments...))
}

func (s *Site) ip(words string) { s.Command("ip", strings.Fields(words)...) }

// Eventually repeats an attempt until it succeeds. The attempt may also fail with the package must.
func (s *Site) Eventually(what string, attempt func(context.Context) error) {
	must.Do(process.Await(s.Ctx, time.Minute, what, func(ctx context.Context) (bool, string) {
		// An API server whose store is unavailable does not answer at all.
		limited, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()

		err := must.Try(func() { must.Do(attempt(limited)) })
		if err != nil {
			// Most attempts ask an API server, which a faster poll would keep busy.
			process.Pause(ctx, 300*time.Millisecond)
		}
		return err == nil, fmt.Sprint(err)
	}))
}

// AtEnd adds to what is done, in reverse order, when the site closes.
func (s *Site) AtEnd(cleanup func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, cleanup)
}

func (s *Site) close() {
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
}

// Running returns the nodes that have power, the oldest first.
func (s *Site) Running() []*Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *Node) bool { return !n.init.Load().Alive() })
}

// report has the last lines of the kubelets and of the stores under the API servers. Every other log is on the nodes' disks.
func (s *Site) report() string {
	var text strings.Builder
	for _, n := range s.Running() {
		fmt.Fprintf(&text, "\n--- the kubelet of %s\n%s", n.Name, process.Tail(filepath.Join(n.disk, "var/log/kubelet.log"), 3))
		for _, log := range n.logsOf("kube-system_etcd-") {
			fmt.Fprintf(&text, "\n--- %s\n%s", log, process.Tail(log, 4))
		}
	}
	return text.String()
}

// Require ends the step unless the condition holds.
func Require(holds bool, format string, values ...any) {
	if !holds {
		must.Do(fmt.Errorf(format, values...))
	}
}
