package sick

import (
	"conformance/harness/cluster"
	"conformance/harness/process"
)

// Machine is a host or a member of a plain cluster, with all that can fail around it. One goroutine owns it.
type Machine struct {
	Name string
	// Endpoint is host:port for clients, whose way there is never cut.
	Endpoint string
	// Process is the newest one.
	Process func() *process.Process
	// Launch starts another process, and does not wait for it.
	Launch func() error

	disk        *cluster.Volume
	cutDatabase func(how cluster.Cut)
	// cutPeers applies a fault to the connections that come from the named machines, or from all.
	cutPeers func(how cluster.Cut, callers ...string)
}

// Revive starts the process again if it has ended by itself, as systemd would. It returns how it had ended.
func (m *Machine) Revive() (failure string, err error) {
	if failure = m.Process().Failure(); failure == "" {
		return "", nil
	}
	return failure, m.Launch()
}
