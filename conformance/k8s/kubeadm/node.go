package kubeadm

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"conformance/harness/must"
	"conformance/harness/pods"
	"conformance/harness/process"
)

const (
	dataDir    = "/var/lib/etcd"
	patchesDir = "/etc/kubernetes/patches"
	// home is where the operator's commands run, and where the files are that the operator brings along.
	home = "/var/lib/operator"
)

// enterNode gives a command the node's name and files. kubeadm writes and deletes below /etc and /var/lib, so it must not run unless
// every mount has succeeded. Its arguments are the node's root, its name, the PATH and the script.
const enterNode = `set -e
mount --bind "$1/etc" /etc
mount --bind "$1/var/lib" /var/lib
mount -t tmpfs tmpfs /run
hostname "$2"
cd ` + home + `
exec env -i PATH="$3" HOME=` + home + ` /bin/sh -e -c "$4"`

// node is a machine of the control plane.
type node struct {
	*pods.Node
	site *site
	// kubelet is that of the last boot.
	kubelet *kubelet
}

// newNode makes a machine with a new address.
func (s *site) newNode(name string) *node {
	n := &node{Node: must.Get(s.network.AddNode(name)), site: s}

	// kubeadm advertises the address of the default route. That ends at the judge, which has no route out.
	must.Do(n.Command(s.ctx, "ip", "route", "add", "default", "via", pods.Gateway).Run())
	n.install()
	return n
}

// reinstalled is a new machine at the address of this one, which has been halted.
func (n *node) reinstalled(name string) *node {
	machine := *n.Node
	machine.Name = name
	machine.Root = must.Get(os.MkdirTemp(n.site.dir, name+"-"))

	successor := &node{Node: &machine, site: n.site}
	successor.install()
	return successor
}

func (n *node) install() {
	n.write("/etc/resolv.conf", must.Get(os.ReadFile(n.site.network.ResolvConf())))
	n.write("/etc/hosts", []byte("127.0.0.1 localhost\n"))
	n.write(home+"/pg-password", []byte(databasePassword+"\n"))
	n.write(home+"/pg-ca.pem", n.site.databaseCA())
	n.write(patchesDir+"/etcd.yaml", []byte(fromManual("patch")))

	// All nodes mount the same folder for the archive.
	must.Do(os.MkdirAll(n.site.archive(), 0o755))
	must.Do(os.MkdirAll(n.path("/mnt"), 0o755))
	must.Do(os.Symlink(filepath.Dir(n.site.archive()), n.path("/mnt/archive")))
}

func (s *site) archive() string { return filepath.Join(s.dir, "archive", "meridian") }

// path is where the judge finds a file of the node.
func (n *node) path(onNode string) string { return filepath.Join(n.Root, onNode) }

func (n *node) read(path string) []byte { return must.Get(os.ReadFile(n.path(path))) }

func (n *node) write(path string, content []byte) {
	must.Do(os.MkdirAll(filepath.Dir(n.path(path)), 0o755))
	must.Do(os.WriteFile(n.path(path), content, 0o600))
}

func (n *node) peerURL() string   { return "https://" + n.Address + ":2380" }
func (n *node) clientURL() string { return "https://" + n.Address + ":2379" }

// try runs a shell script on the node and returns its output, which an error includes too.
func (n *node) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(n.site.ctx, process.Patient(2*time.Minute))
	defer cancel()

	command := n.Command(ctx, "unshare", "--mount", "--uts", "sh", "-c", enterNode, "sh", n.Root, n.Name, n.site.tools(), script)
	command.WaitDelay = time.Second
	output, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("on %s, %s: %w\n%s", n.Name, script, err, output)
	}
	return string(output), err
}

// run is try for a script that must succeed.
func (n *node) run(script string) string { return must.Get(n.try(script)) }

// awaitReady waits for the readiness probes of the node's member and API server.
func (n *node) awaitReady() {
	for _, component := range started {
		must.Do(process.Await(n.site.ctx, time.Minute, component+" on "+n.Name+" to be ready", func(context.Context) (bool, string) {
			return n.kubelet.isReady(component), ""
		}))
	}
}
