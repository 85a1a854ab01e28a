package pods

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	// Gateway is the judge's own address on the bridge. Pods and nodes reach the servers that listen on it.
	Gateway = "10.77.0.1"

	bridge       = "pods0"
	prefixLength = "/16"
	// isolatedVariable holds the machine's network namespace once the judge has left it.
	isolatedVariable = "JUDGE_LEFT_NAMESPACE"
)

// Isolate starts this program again, with the same arguments, in a network and a mount namespace of its own, and returns only
// there. Whatever must be downloaded or built has to be there before, because no route leads out.
func Isolate() (err error) {
	defer must.Return(&err)
	if Isolated() {
		return ip("link set lo up")
	}
	if os.Geteuid() != 0 {
		return errors.New("pods run in namespaces, which need root")
	}

	environment := append(os.Environ(), isolatedVariable+"="+must.Get(os.Readlink("/proc/self/ns/net")))
	arguments := append([]string{"unshare", "--net", "--mount", must.Get(os.Executable())}, os.Args[1:]...)
	return syscall.Exec(must.Get(exec.LookPath("unshare")), arguments, environment)
}

// Isolated tells whether Isolate has started this program, so that a judge does not repeat its downloads.
func Isolated() bool {
	current, err := os.Readlink("/proc/self/ns/net")
	left := os.Getenv(isolatedVariable)
	return err == nil && left != "" && left != current
}

// Network is a bridge with a name server. A judge has at most one.
type Network struct {
	folder string
	names  *nameServer

	mu         sync.Mutex
	last       netip.Addr
	namespaces []*namespace
}

// NewNetwork makes the bridge, and keeps the files of nodes and pods in folder. From then on the judge and the programs that it
// starts resolve names as the pods do.
func NewNetwork(folder string) (n *Network, err error) {
	defer must.Return(&err)
	if !Isolated() {
		return nil, errors.New("the bridge must not be made in the machine's own network: call pods.Isolate first")
	}

	must.Do(os.MkdirAll(folder, 0o755))
	must.Do(ip("link add " + bridge + " type bridge"))
	// Without a fixed hardware address a bridge takes that of a port, and changes it when that pod ends.
	must.Do(ip("link set " + bridge + " address 02:00:00:00:00:01 up"))
	must.Do(ip("address add " + Gateway + prefixLength + " dev " + bridge))

	n = &Network{folder: folder, last: netip.MustParseAddr(Gateway), names: must.Get(serveNames())}
	must.Do(os.WriteFile(n.ResolvConf(), []byte("nameserver "+Gateway+"\n"), 0o644))
	if _, err := os.Stat("/etc/resolv.conf"); err == nil {
		must.Do(syscall.Mount(n.ResolvConf(), "/etc/resolv.conf", "", syscall.MS_BIND, ""))
	}
	return n, nil
}

// ResolvConf is a file that names the network's name server.
func (n *Network) ResolvConf() string { return filepath.Join(n.folder, "resolv.conf") }

// SetName makes a name resolve to these addresses, or to nothing if there are none. Pods search the domains of a cluster, so
// "store.default.svc.cluster.local" is also found as "store.default.svc".
func (n *Network) SetName(name string, addresses ...string) { n.names.set(name, addresses) }

// AddAddress gives the judge a further address on the bridge, for example for a Service.
func (n *Network) AddAddress() (string, error) {
	address := n.nextAddress()
	return address, ip("address add " + address + prefixLength + " dev " + bridge)
}

// nextAddress never repeats an address, so a pod that is replaced always gets a new one.
func (n *Network) nextAddress() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last = n.last.Next()
	return n.last.String()
}

// Close releases the namespaces, so that the folder can be removed. Pods must have been stopped.
func (n *Network) Close() {
	n.names.close()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.namespaces {
		s.remove()
	}
}

func ip(words string) error {
	_, err := process.Run(context.Background(), "ip", strings.Fields(words)...)
	if err != nil {
		return fmt.Errorf("cannot set up the network: %w", err)
	}
	return nil
}
