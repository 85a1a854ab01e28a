package sick

import (
	"syscall"
	"time"

	"conformance/harness/cluster"
)

// Target is the machine that a fault strikes, and the one from which a partition cuts it off.
type Target struct{ Victim, Other *Machine }

// Fault is something that happens to a machine, and lasts until it is ended.
type Fault struct {
	Name       string
	Begin, End func(Target) error
	// renew, if set, keeps the fault up against the victim.
	renew func(Target) error
	// mostRatio, if set, replaces usualMostRatio.
	mostRatio float64
}

// Faults are those that make a host sick.
var Faults = []Fault{
	{Name: "database-refusing", Begin: cutDatabase(cluster.Refused), End: cutDatabase(cluster.Through)},
	{Name: "database-silent", Begin: cutDatabase(cluster.Swallowed), End: cutDatabase(cluster.Through)},
	// A host that gives up an account frees its files, and the disk would no longer be full.
	{Name: "disk-full", Begin: fillDisk, renew: fillDisk, End: func(t Target) error { return t.Victim.disk.Free() }},
	{Name: "disk-hanging", Begin: func(t Target) error { return t.Victim.disk.Freeze() }, End: func(t Target) error { return t.Victim.disk.Thaw() }},
	// A silent host first gets time to answer a probe, and then a suspicion. A plain cluster waits only once.
	{Name: "partition", Begin: separate, End: join, mostRatio: 2.5},
	{Name: "kill-9", Begin: kill, End: launch},
	{Name: "sigstop", Begin: send(syscall.SIGSTOP), End: send(syscall.SIGCONT), mostRatio: 4},
}

// Restart is a planned stop, with a start at its end.
var Restart = Fault{Name: "sigterm", Begin: terminate, End: launch}

// Renew is called often while the fault lasts.
func (f Fault) Renew(t Target) error {
	if f.renew == nil {
		return nil
	}
	return f.renew(t)
}

func (f Fault) String() string { return f.Name }

func cutDatabase(how cluster.Cut) func(Target) error {
	return func(t Target) error {
		t.Victim.cutDatabase(how)
		return nil
	}
}

func fillDisk(t Target) error { return t.Victim.disk.Fill() }

func separate(t Target) error {
	t.Victim.cutPeers(cluster.Swallowed, t.Other.Name)
	t.Other.cutPeers(cluster.Swallowed, t.Victim.Name)
	return nil
}

func join(t Target) error {
	t.Victim.cutPeers(cluster.Through)
	t.Other.cutPeers(cluster.Through)
	return nil
}

func kill(t Target) error {
	t.Victim.Process().Kill()
	return nil
}

// terminate waits as long as Kubernetes does before it kills.
func terminate(t Target) error { return t.Victim.Process().Stop(30 * time.Second) }

func launch(t Target) error { return t.Victim.Launch() }

func send(signal syscall.Signal) func(Target) error {
	return func(t Target) error { return t.Victim.Process().Signal(signal) }
}
