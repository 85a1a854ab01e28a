package nodes

import (
	"fmt"
	"os"

	"github.com/prometheus/procfs"
	"github.com/prometheus/procfs/blockdevice"
	"golang.org/x/sys/unix"
)

// counters only grow. Their times are in seconds.
type counters struct {
	slowWrites int64
	// writeTime is the sum over all requests to the disk, so it grows faster than the clock while they queue.
	writeTime float64
	// idle and stolen are means over the cores.
	idle, stolen float64
}

// trace has the counters of each second of a trial, and tells what the machine was short of when writes were slow.
type trace struct {
	seconds []counters
	failure error
}

func (t *trace) add(slowWrites int64) {
	now, err := readKernel()
	if err != nil {
		t.failure = err
	}
	now.slowWrites = slowWrites
	t.seconds = append(t.seconds, now)
}

// readKernel reads the counters of the cores, and those of the disk of TMPDIR. A tmpfs has no write time.
func readKernel() (counters, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return counters{}, err
	}
	stat, err := proc.Stat()
	if err != nil {
		return counters{}, err
	}

	cores := float64(len(stat.CPU))
	writeTime, err := writeTimeOf(os.TempDir())
	return counters{writeTime: writeTime, idle: stat.CPUTotal.Idle / cores, stolen: stat.CPUTotal.Steal / cores}, err
}

func writeTimeOf(folder string) (float64, error) {
	var stat unix.Stat_t
	if err := unix.Stat(folder, &stat); err != nil {
		return 0, err
	}
	devices, err := blockdevice.NewDefaultFS()
	if err != nil {
		return 0, err
	}

	disks, err := devices.ProcDiskstats()
	for _, disk := range disks {
		if unix.Mkdev(disk.MajorNumber, disk.MinorNumber) == stat.Dev {
			return float64(disk.WriteTicks) / 1000, nil
		}
	}
	return 0, err
}

func diskQueues(before, after counters) bool { return after.writeTime-before.writeTime > 0.9 }

func coresAreFull(before, after counters) bool {
	const share = 0.075
	return after.idle-before.idle < share || after.stolen-before.stolen > share
}

// near is true if the condition holds in a second or in one of its neighbours. A write only counts as slow when it ends.
func (t *trace) near(second int, condition func(before, after counters) bool) bool {
	for i := max(second-1, 1); i <= min(second+1, len(t.seconds)-1); i++ {
		if condition(t.seconds[i-1], t.seconds[i]) {
			return true
		}
	}
	return false
}

func (t *trace) String() string {
	if t.failure != nil {
		return fmt.Sprint("cannot read the kernel's counters: ", t.failure)
	}

	var disk, cores, neither int64
	for second := 1; second < len(t.seconds); second++ {
		slow := t.seconds[second].slowWrites - t.seconds[second-1].slowWrites
		switch {
		case t.near(second, diskQueues):
			disk += slow
		case t.near(second, coresAreFull):
			cores += slow
		default:
			neither += slow
		}
	}
	return fmt.Sprintf("slow writes: %d beside a queue at the disk, %d beside full cores, %d beside neither", disk, cores, neither)
}
