package process

import (
	"fmt"
	"os"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Usage is a process's resource use according to the kernel.
type Usage struct {
	// CPU is user and system time; Children is that of children which have ended.
	CPU, Children time.Duration
	// Resident is all memory, Anonymous that without the pages of files, PeakResident the most since ForgetPeak.
	Resident, Anonymous, PeakResident int64
	// Written is the bytes that went to the disk.
	Written int64
}

// Usage is zero for a process that has ended.
func (p *Process) Usage() Usage { return UsageOf(p.PID()) }

// ForgetPeak resets PeakResident to the current resident size.
func (p *Process) ForgetPeak() error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", p.PID()), []byte("5"), 0)
}

// UsageOf is Usage of any process.
func UsageOf(pid int) Usage {
	u := Usage{CPU: cpuOf(pid)}
	p, err := procfs.NewProc(pid)
	if err != nil {
		return u
	}
	if status, err := p.NewStatus(); err == nil {
		u.Resident, u.Anonymous, u.PeakResident = int64(status.VmRSS), int64(status.RssAnon), int64(status.VmHWM)
	}
	if io, err := p.IO(); err == nil {
		u.Written = int64(io.WriteBytes)
	}
	if stat, err := p.Stat(); err == nil {
		const tick = time.Second / 100
		u.Children = time.Duration(stat.CUTime+stat.CSTime) * tick
	}
	return u
}

// cpuOf reads the clock that the kernel keeps for each process, which is more exact than /proc.
func cpuOf(pid int) time.Duration {
	// A clock's number is the process' own, inverted, above three bits that say: all threads, as scheduled.
	const scheduled = 2
	var used unix.Timespec
	if unix.ClockGettime(^int32(pid)<<3|scheduled, &used) != nil {
		return 0
	}
	return time.Duration(used.Nano())
}
