package nodes

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	// Home is where an operator's commands run, and where the files are that the operator brings along.
	Home = "/var/lib/operator"

	path = "/run/bin:/run/tools:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
	// mostNodes is the number of nodes to whose pods boot.sh makes routes.
	mostNodes = 30
)

// Node is a machine. Its disk outlasts a loss of power, but so does the page cache.
type Node struct {
	Name, Address string

	site   *Site
	number int
	disk   string
	// init and groups are those of the last boot. The process is in all namespaces of the node but that of its PIDs.
	init   atomic.Pointer[process.Process]
	groups cgroups
}

// NewNode boots a machine at the next free address, beginning with 10.0.0.1.
func (s *Site) NewNode(name string) *Node { return s.newNode(name, 0) }

// Successor boots another machine at the address of this one, which has no power.
func (n *Node) Successor(name string) *Node { return n.site.newNode(name, n.number) }

func (s *Site) newNode(name string, number int) *Node {
	n := &Node{Name: name, site: s, number: number, disk: must.Get(os.MkdirTemp(s.Dir, name+"-"))}
	s.mu.Lock()
	s.nodes = append(s.nodes, n)
	if number == 0 {
		n.number = len(s.nodes)
	}
	n.Address = fmt.Sprint("10.0.0.", n.number)
	s.mu.Unlock()

	Require(n.number <= mostNodes, "a site has at most %d nodes", mostNodes)
	s.AtEnd(n.PowerOff)
	s.images.copyTo(n.disk)
	n.Boot()
	return n
}

// Boot starts a node that has no power, and waits for its container runtime.
func (n *Node) Boot() {
	s := n.site
	n.groups = makeCgroups()
	init := must.Get(process.Start(process.Spec{
		Name:   n.Name,
		Binary: "env",
		Args: []string{"-i", "PATH=" + path, "NAME=" + n.Name, fmt.Sprint("NUMBER=", n.number), "DISK=" + n.disk, "TOOLS=" + s.Path("tools"),
			"SHARED=" + s.SharedPath(Shared), "CGROUPS=" + strings.Join(n.groups, " "), "PAUSE=" + s.images.pause,
			InRepository("conformance/harness/nodes/boot.sh")},
		Log: filepath.Join(n.disk, "boot.log"),
	}))
	n.init.Store(init)

	own := must.Get(os.Readlink("/proc/self/ns/net"))
	must.Do(process.Await(s.Ctx, time.Minute, "the namespaces of "+n.Name, func(context.Context) (bool, string) {
		namespace, err := os.Readlink(n.proc("ns/net"))
		return err == nil && namespace != own, ""
	}, init))
	// The hardware address stays with the IP address, so that the others' ARP entries do.
	s.ip(fmt.Sprintf("link add %s up master %s type veth peer name eth0 address 02:00:00:00:00:%02x netns %d", n.link(), bridge, n.number, init.PID()))
	n.Route(fmt.Sprintf("10.244.%d.0/24", n.number))

	must.Do(process.Await(s.Ctx, time.Minute, n.Name+" to boot", func(context.Context) (bool, string) {
		_, err := os.Stat(n.Path("/run/booted"))
		return err == nil, ""
	}, init))
}

// PowerOff ends every process of the node at once.
func (n *Node) PowerOff() {
	init := n.init.Load()
	if init.Alive() {
		// The link goes first, so that no peer hears of a connection that closes.
		_, _ = process.Run(context.Background(), "ip", "link", "delete", n.link())
		init.Kill()
	}
	n.groups.remove()
	n.groups = nil
}

// Route has the gateway send what is meant for these addresses to the node.
func (n *Node) Route(prefix string) { n.site.ip("route replace " + prefix + " via " + n.Address) }

func (n *Node) link() string { return fmt.Sprint("node", n.number) }

func (n *Node) proc(file string) string { return fmt.Sprintf("/proc/%d/%s", n.init.Load().PID(), file) }

// Path is where the judge finds a file of the running node.
func (n *Node) Path(onNode string) string { return n.proc("root") + onNode }

// Read returns a file of the running node.
func (n *Node) Read(file string) string { return string(must.Get(os.ReadFile(n.Path(file)))) }

// Write makes a file of the running node, with its folders.
func (n *Node) Write(file, content string) {
	must.Do(os.MkdirAll(filepath.Dir(n.Path(file)), 0o755))
	must.Do(os.WriteFile(n.Path(file), []byte(content), 0o600))
}

// enter is the command line that runs a program as root on the node, in Home.
func (n *Node) enter() []string {
	return []string{"nsenter", fmt.Sprint("--target=", n.init.Load().PID()), "--mount", "--net", "--uts", "--ipc",
		"--pid=" + n.proc("ns/pid_for_children"), "env", "-i", "--chdir=" + Home, "PATH=" + path, "HOME=" + Home,
		"KUBECONFIG=/etc/kubernetes/admin.conf", "COSMOS_DISABLE_IMDS=1", "NODE_IP=" + n.Address}
}

// Try runs a script of bash on the node, until a command fails. It returns the output, which an error includes too.
func (n *Node) Try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(n.site.Ctx, process.Patient(2*time.Minute))
	defer cancel()

	words := append(n.enter(), "bash", "-e", "-c", script)
	command := process.Command(ctx, words[0], words[1:]...)
	command.WaitDelay = time.Second
	output, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("on %s, %s: %w\n%s", n.Name, script, err, output)
	}
	return string(output), err
}

// Run is Try for a script that must succeed.
func (n *Node) Run(script string) string { return must.Get(n.Try(script)) }

// Dial connects from the node, and so reaches Services. The address must be numeric, because names are resolved on other threads.
func (n *Node) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer home.Close()
	target, err := os.Open(n.proc("ns/net"))
	if err != nil {
		return nil, err
	}
	defer target.Close()
	if err := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, err
	}

	connection, err := new(net.Dialer).DialContext(ctx, network, address)
	if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
		panic(fmt.Errorf("a thread cannot return to the judge's network: %w", err))
	}
	return connection, err
}

// Output is what the containers of the pods have printed whose NAMESPACE_NAME begins so. It needs no API server.
func (n *Node) Output(pods string) string {
	var all strings.Builder
	for _, log := range n.logsOf(pods) {
		// The kubelet may just have removed it.
		content, _ := os.ReadFile(log)
		all.Write(content)
	}
	return all.String()
}

func (n *Node) logsOf(pods string) []string {
	return must.Get(filepath.Glob(filepath.Join(n.disk, "var/log/pods", pods+"*", "*", "*.log")))
}
