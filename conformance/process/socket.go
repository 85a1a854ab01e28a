package process

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// Socket is the kernel's name of a socket, as the links in /proc/PID/fd show it.
type Socket string

// CallerOf finds the other end of a connection that was accepted on 127.0.0.1. It is empty if the kernel lists none.
func CallerOf(accepted net.Conn) Socket {
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return ""
	}
	// One port may have connections to several others, so both ends must match.
	from := fmt.Sprintf(":%04X", accepted.RemoteAddr().(*net.TCPAddr).Port)
	to := fmt.Sprintf(":%04X", accepted.LocalAddr().(*net.TCPAddr).Port)
	for line := range strings.Lines(string(table)) {
		if !strings.Contains(line, from) {
			continue
		}
		if fields := strings.Fields(line); len(fields) > 9 && strings.HasSuffix(fields[1], from) && strings.HasSuffix(fields[2], to) {
			return Socket("socket:[" + fields[9] + "]")
		}
	}
	return ""
}

// Holds tells whether the process has the socket open. It may be asked of nil.
func (p *Process) Holds(socket Socket) bool {
	if socket == "" || !p.Alive() {
		return false
	}
	found, err := procfs.NewProc(p.PID())
	if err != nil {
		return false
	}
	open, err := found.FileDescriptorTargets()
	return err == nil && slices.Contains(open, string(socket))
}
