package nodes

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
)

// controllers are the hierarchies of version 1 in which a node has a cgroup. "unified" is that of cgroup v2 beside them.
var controllers = []string{"cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids", "systemd", "unified"}

// cgroups are those of one boot of a node. Each is below the judge's own, so that the judge's limits go on applying.
type cgroups []string

func makeCgroups() (groups cgroups) {
	name := "node-" + rand.Text()[:8]
	if parent := must.Get(process.UnifiedCgroup()); parent != "" {
		group := filepath.Join(parent, name)
		must.Do(os.Mkdir(group, 0o755))
		return cgroups{group}
	}

	for line := range strings.Lines(string(must.Get(os.ReadFile("/proc/self/cgroup")))) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		hierarchy, own := strings.TrimPrefix(fields[1], "name="), fields[2]
		if hierarchy == "" {
			hierarchy = "unified"
		}
		if !slices.ContainsFunc(strings.Split(hierarchy, ","), func(c string) bool { return slices.Contains(controllers, c) }) {
			continue
		}

		parent := filepath.Join("/sys/fs/cgroup", hierarchy, own)
		group := filepath.Join(parent, name)
		must.Do(os.Mkdir(group, 0o755))
		groups = append(groups, group)
		if hierarchy == "cpuset" {
			// A new cpuset has no core and no memory, and takes no process.
			for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
				must.Do(os.WriteFile(filepath.Join(group, file), must.Get(os.ReadFile(filepath.Join(parent, file))), 0))
			}
		}
	}
	return groups
}

// remove waits for the end of their processes, also after an interruption.
func (groups cgroups) remove() {
	for _, group := range groups {
		err := process.Await(context.Background(), 12*time.Second, "the removal of "+group, func(ctx context.Context) (bool, string) {
			_, err := process.Run(ctx, "find", group, "-depth", "-type", "d", "-delete")
			return err == nil, fmt.Sprint(err)
		})
		if err != nil {
			log.Print(err)
		}
	}
}
