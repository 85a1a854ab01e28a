package pods

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"conformance/harness/process"
)

// Node is a machine: an address, a network namespace that its hostNetwork pods share, and a root for their hostPath volumes.
type Node struct {
	Name    string
	Address string
	// Root stands for the node's "/": a hostPath of /var/lib/etcd is Root/var/lib/etcd.
	Root string

	network   *Network
	namespace *namespace
}

// AddNode makes a node, whose name resolves to its address.
func (n *Network) AddNode(name string) (*Node, error) {
	namespace, err := n.addNamespace()
	if err != nil {
		return nil, err
	}
	root := filepath.Join(n.folder, "node-"+name+"-"+namespace.address)
	n.SetName(name, namespace.address)
	return &Node{Name: name, Address: namespace.address, Root: root, network: n, namespace: namespace}, os.MkdirAll(root, 0o755)
}

// NamespaceFile is the node's network namespace, as `nsenter --net=` takes it.
func (n *Node) NamespaceFile() string { return n.namespace.file }

// Command prepares a program that runs in the node's network, but sees the judge's files.
func (n *Node) Command(ctx context.Context, binary string, args ...string) *exec.Cmd {
	return process.Command(ctx, "nsenter", append([]string{"--net=" + n.namespace.file, binary}, args...)...)
}

// Dial connects from the node to a numeric address, which may be the node's own 127.0.0.1.
func (n *Node) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return n.namespace.dial(ctx, network, address)
}

// Remove takes the node off the network for good. Its pods should have been stopped.
func (n *Node) Remove() {
	n.network.SetName(n.Name)
	n.namespace.remove()
}
