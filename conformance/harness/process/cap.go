package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Cap is a memory cgroup below the one that this program was given. The kernel kills a process in it that needs more than its size, as it does
// in a container.
//
// The files that such a process writes to a tmpfs count too, and cannot be evicted. So its data belongs in DiskDir.
type Cap struct {
	dir     string
	files   cgroupFiles
	peak    atomic.Int64
	removed chan struct{}
}

// sampleInterval is how often the anonymous memory is read, of which the kernel keeps no peak.
const sampleInterval = 20 * time.Millisecond

// NewCap makes a cap of so many bytes, without swap. Remove it after its last process has ended.
func NewCap(size int64) (*Cap, error) {
	parent, err := ownCgroup()
	if err != nil {
		return nil, fmt.Errorf("cannot make a memory cgroup: %w", err)
	}
	dir, err := os.MkdirTemp(parent.dir, "judge-cap-")
	if err != nil {
		return nil, fmt.Errorf("cannot make a memory cgroup, which needs root: %w", err)
	}

	c := &Cap{dir: dir, files: parent.files, removed: make(chan struct{})}
	if err := c.limit(size); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot limit a memory cgroup: %w", err), c.Remove())
	}
	go c.sample()
	return c, nil
}

func (c *Cap) limit(size int64) error {
	if err := writeControl(c.dir, c.files.limit, fmt.Sprint(size)); err != nil {
		return err
	}
	// A kernel without swap has no such file.
	if err := writeControl(c.dir, c.files.swap, "0"); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// Around returns a Spec that runs the same program under the cap, from its first instruction on.
func (c *Cap) Around(spec Spec) Spec {
	enter := []string{"-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(c.dir, "cgroup.procs"), spec.Binary}
	spec.Binary, spec.Args = "sh", slices.Concat(enter, spec.Args)
	return spec
}

// Kills is the number of processes that the kernel has ended.
func (c *Cap) Kills() int64 { return c.counter(c.files.events, "oom_kill") }

// TakePeak is the most anonymous memory that was seen since the last call.
func (c *Cap) TakePeak() int64 { return c.peak.Swap(0) }

// Remove deletes the cgroup, which must be empty.
func (c *Cap) Remove() error {
	close(c.removed)
	return os.Remove(c.dir)
}

func (c *Cap) sample() {
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	for {
		select {
		case <-c.removed:
			return
		case <-ticker.C:
		}
		if now := c.counter("memory.stat", c.files.anonymous); now > c.peak.Load() {
			c.peak.Store(now)
		}
	}
}

// counter reads one line of a file of names and numbers. It is zero once the cgroup is gone.
func (c *Cap) counter(file, name string) int64 {
	text, _ := os.ReadFile(filepath.Join(c.dir, file))
	for line := range strings.Lines(string(text)) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			number, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
			return number
		}
	}
	return 0
}
