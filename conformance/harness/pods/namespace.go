package pods

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"conformance/harness/must"
	"conformance/harness/process"
)

// namespace is a network namespace with one address on the bridge. A mount on its file keeps it alive.
type namespace struct {
	file, address, link string
	removed             sync.Once
}

func (n *Network) addNamespace() (s *namespace, err error) {
	defer must.Return(&err)
	address := n.nextAddress()
	s = &namespace{file: filepath.Join(n.folder, "net-"+address), address: address, link: "v" + address}
	n.mu.Lock()
	n.namespaces = append(n.namespaces, s)
	n.mu.Unlock()

	must.Do(os.WriteFile(s.file, nil, 0o644))
	must.Get(process.Run(context.Background(), "unshare", "--net="+s.file, "true"))
	must.Do(ip("link add " + s.link + " up master " + bridge + " type veth peer name eth0 netns " + s.file))

	inside := process.Command(context.Background(), "nsenter", "--net="+s.file, "ip", "-batch", "-")
	inside.Stdin = strings.NewReader("link set lo up\nlink set eth0 up\naddress add " + address + prefixLength + " dev eth0\n")
	if output, err := inside.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("cannot give a namespace the address %s: %w: %s", address, err, output)
	}
	return s, nil
}

// remove takes the address off the bridge. As in a cluster, nothing answers there afterwards, not even with a refusal.
func (s *namespace) remove() {
	s.removed.Do(func() {
		_ = ip("link delete " + s.link)
		_ = syscall.Unmount(s.file, syscall.MNT_DETACH)
	})
}

// dial connects from within the namespace. The address must be numeric, because names are resolved on other threads.
func (s *namespace) dial(ctx context.Context, network, address string) (net.Conn, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer home.Close()
	if err := enterNetwork(s.file); err != nil {
		return nil, err
	}

	connection, err := new(net.Dialer).DialContext(ctx, network, address)
	if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
		panic(fmt.Errorf("a thread cannot return to the judge's network: %w", err))
	}
	return connection, err
}

// enterNetwork moves the calling thread, which must be locked.
func enterNetwork(file string) error {
	target, err := os.Open(file)
	if err != nil {
		return err
	}
	defer target.Close()
	return unix.Setns(int(target.Fd()), unix.CLONE_NEWNET)
}
