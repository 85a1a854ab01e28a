package process

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// Ports are drawn below those that the kernel gives to outgoing connections: a server that is killed must find its own free
// when it starts again, however many clients have connected meanwhile.
const (
	lowestPort  = 20_000
	highestPort = 32_000
	portTries   = 1_000
)

var (
	portsMu    sync.Mutex
	portsGiven = map[int]bool{}
	// reserved keeps the locks.
	reserved []*os.File
)

// reserve takes a port among all judges of this machine until this program ends: another one may have drawn it and not listen yet.
func reserve(port int) bool {
	folder := filepath.Join(os.TempDir(), "judge-ports")
	if os.MkdirAll(folder, 0o777) != nil {
		return true
	}
	file, err := os.OpenFile(filepath.Join(folder, fmt.Sprint(port)), os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		return false
	}
	if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		file.Close()
		return false
	}
	reserved = append(reserved, file)
	return true
}

// unused probes a port by listening on it.
func unused(port int) bool {
	// A child that was forked meanwhile would hold the socket until it executes its program.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()

	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	return err == nil && listener.Close() == nil
}

// FreePorts returns random unused ports, never the same one twice in a process.
func FreePorts(count int) ([]int, error) {
	portsMu.Lock()
	defer portsMu.Unlock()
	ports := make([]int, 0, count)
	for range portTries {
		if len(ports) == count {
			return ports, nil
		}
		port := lowestPort + rand.IntN(highestPort-lowestPort)
		// The reservation comes first, or the probe could take the port from a server of another judge.
		if portsGiven[port] || !reserve(port) || !unused(port) {
			continue
		}
		portsGiven[port] = true
		ports = append(ports, port)
	}
	if len(ports) == count {
		return ports, nil
	}
	return nil, errors.New("no free ports")
}
