package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/prometheus/procfs"
)

// cgroupFiles are the names in which the two versions of cgroups differ.
type cgroupFiles struct {
	// limit takes the size, and swap takes 0 to forbid swapping.
	limit, swap string
	// events has the line oom_kill.
	events string
	// anonymous is a line of memory.stat.
	anonymous string
}

var (
	cgroupV1 = cgroupFiles{limit: "memory.limit_in_bytes", swap: "memory.swappiness", events: "memory.oom_control", anonymous: "rss"}
	cgroupV2 = cgroupFiles{limit: "memory.max", swap: "memory.swap.max", events: "memory.events", anonymous: "anon"}
)

// cgroup is one whose children can have memory limits.
type cgroup struct {
	dir   string
	files cgroupFiles
}

// ownCgroup is the memory cgroup in which this program was started.
var ownCgroup = sync.OnceValues(func() (cgroup, error) {
	self, err := procfs.Self()
	if err != nil {
		return cgroup{}, err
	}
	groups, err := self.Cgroups()
	if err != nil {
		return cgroup{}, err
	}
	mounts, err := self.MountInfo()
	if err != nil {
		return cgroup{}, err
	}

	own, err := findCgroup(groups, mounts)
	if err == nil && own.files == cgroupV2 {
		err = delegateMemory(own.dir)
	}
	return own, err
})

// findCgroup prefers version 1, because a machine that mounts both has the memory controller there.
func findCgroup(groups []procfs.Cgroup, mounts []*procfs.MountInfo) (cgroup, error) {
	var unified cgroup
	for _, group := range groups {
		for _, mount := range mounts {
			// A container may mount only its own part of the hierarchy.
			below, err := filepath.Rel(mount.Root, group.Path)
			if err != nil || !filepath.IsLocal(below) {
				continue
			}
			dir := filepath.Join(mount.MountPoint, below)

			_, hasMemory := mount.SuperOptions["memory"]
			if mount.FSType == "cgroup" && hasMemory && slices.Contains(group.Controllers, "memory") {
				return cgroup{dir, cgroupV1}, nil
			}
			if mount.FSType == "cgroup2" && group.HierarchyID == 0 {
				unified = cgroup{dir, cgroupV2}
			}
		}
	}
	if unified.dir == "" {
		return cgroup{}, errors.New("no hierarchy with the memory controller is mounted")
	}
	return unified, nil
}

// delegateMemory lets the children of a cgroup of version 2 have limits. Unless it is the root, the kernel allows that only while it
// has no process, so this program moves into a child. That child goes when the cgroup's owner removes it.
func delegateMemory(dir string) error {
	enable := func() error { return writeControl(dir, "cgroup.subtree_control", "+memory") }
	if err := enable(); !errors.Is(err, syscall.EBUSY) {
		return err
	}

	leaf, err := os.MkdirTemp(dir, "judge-")
	if err != nil {
		return err
	}
	self := fmt.Sprint(os.Getpid())
	if err = writeControl(leaf, "cgroup.procs", self); err == nil {
		err = enable()
	}
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%w; the judge needs a cgroup to itself, as `systemd-run --scope -p Delegate=yes` makes one", err)
	return errors.Join(err, writeControl(dir, "cgroup.procs", self), os.Remove(leaf))
}

// writeControl writes to a file that the kernel has made.
func writeControl(dir, name, value string) error {
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(value)
	return errors.Join(err, file.Close())
}
