package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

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

// ownCgroup is the memory cgroup below which this program makes its own.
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
		own.dir, err = delegated(own.dir)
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

// delegated is the cgroup of version 2 that conformance/delegate.sh has prepared for a process in dir.
func delegated(dir string) (string, error) {
	if filepath.Base(dir) != "checks" {
		return "", fmt.Errorf("the cgroup %s is not the judge's: start it as root, with conformance/judge or .ci/run", dir)
	}
	return filepath.Dir(dir), nil
}

// UnifiedCgroup is the folder in which this program makes cgroups of version 2. It is empty if the controllers are in version 1.
func UnifiedCgroup() (string, error) {
	own, err := ownCgroup()
	if own.files != cgroupV2 {
		return "", err
	}
	return own.dir, err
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
