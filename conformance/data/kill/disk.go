package kill

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/cluster"
	"conformance/harness/load"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	// ballastKeys of paddedBytes each make checkpoints large enough to be met under way.
	ballastKeys = 8_000
	paddedBytes = 4 << 10
	// eventLimit is how long anything may take that has to happen; process.Await multiplies it.
	eventLimit = time.Minute
	// fullFor is how long the disk stays full once that was noticed.
	fullFor = 2 * time.Second

	// The texts of EROFS and EIO.
	readOnlyError = "Read-only file system"
	ioError       = "Input/output error"
)

// disk is a judge whose server has its data directory on a volume that fails.
type disk struct {
	*judge
	volume *volume
	// load is that of the round under way.
	load *load.Load
}

// diskFault is one thing that happens to the disk.
type diskFault struct {
	name   string
	happen func(*disk)
}

// diskFaults begin with those that any file system can have; the others need one on a device.
var diskFaults = []diskFault{
	{"full", (*disk).full}, {"full and killed", (*disk).fullAndKilled}, {"full beside a checkpoint", (*disk).fullBesideCheckpoint},
	{"remounted", (*disk).askedReadOnly}, {"read-only", (*disk).readOnly}, {"cut off", (*disk).cutOff},
}

// Disk is the area disk: as root, with mounts of its own.
func Disk(ctx context.Context) error {
	rounds := flag.Int("rounds", 12, "how often the disk of each kind fails")
	common := options.Parse(map[string]string{"rounds": "6"})
	if err := cluster.OwnNamespaces(); err != nil {
		return err
	}
	fmt.Printf("seed %d: %d rounds on disks that are full, read-only and broken\n", common.Seed, *rounds)
	err := errors.Join(failAll(ctx, common, "tmpfs", diskFaults[:3], *rounds), failAll(ctx, common, "ext4", diskFaults, *rounds))
	if err != nil {
		return err
	}
	fmt.Println("nothing was lost, changed or invented")
	// Finally, a server that does not sync loses acknowledged writes with the power, which the check must detect.
	loss := loseWrites(ctx, common)
	if err := requireLoss(loss); err != nil {
		return err
	}
	fmt.Printf("a server with --unsafe-no-fsync fails, as it must: %.300v\n", loss)
	return nil
}

// requireLoss judges the outcome of the negative control. Another failure, such as that of a mount, shows nothing about the check.
func requireLoss(outcome error) error {
	switch {
	case outcome == nil:
		return errors.New("a loss of power is not seen with --unsafe-no-fsync")
	case !errors.Is(outcome, load.ErrLost):
		return fmt.Errorf("a server with --unsafe-no-fsync was to lose writes, and the run has failed otherwise: %w", outcome)
	}
	return nil
}

// newDisk starts a server whose data directory is on a volume in dir.
func newDisk(ctx context.Context, common options.Common, dir, kind string, args ...string) *disk {
	v := newVolume(dir, kind)
	args = append(args, "--data-dir="+filepath.Join(v.path, "data"), "--log-level=info")
	return &disk{newJudge(ctx, common, cluster.Options{Dir: filepath.Join(dir, "members"), Args: args}, paddedBytes), v, nil}
}

// loseWrites cuts off the disk of a server that does not sync, and returns the verdict. Only the last writes may be lost: without its
// files the server would refuse to start, and the clients' history would never be judged.
func loseWrites(ctx context.Context, common options.Common) (err error) {
	defer must.Return(&err)
	dir := must.Get(os.MkdirTemp(process.TempDir(), "disk-"))
	d := newDisk(ctx, common, dir, "ext4", "--unsafe-no-fsync")
	verdict := must.Try(func() {
		d.checkOperations(func(l *load.Load) {
			d.load = l
			must.Do(l.AwaitService(ctx, d.cluster.Members))
			must.Do(syscall.Kill(d.member.PID(), syscall.SIGSTOP))
			must.Do(command("sync", "--file-system", d.volume.path))
			must.Do(syscall.Kill(d.member.PID(), syscall.SIGCONT))
			for range 5 {
				d.writesAgain()
			}
			l.End()

			d.kill()
			d.volume.cutOff()
			d.volume.repair()
			must.Do(d.member.Restart())
		})
	})
	return errors.Join(verdict, d.cluster.Stop(), d.volume.unmount(), os.RemoveAll(dir))
}

// failAll has the faults happen by turns to a server with ballast in it.
func failAll(ctx context.Context, common options.Common, kind string, faults []diskFault, rounds int) (err error) {
	defer must.Return(&err)
	dir := must.Get(os.MkdirTemp(process.TempDir(), "disk-"))
	d := newDisk(ctx, common, dir, kind)
	conn := must.Get(d.member.Dial())
	defer conn.Close()
	for n := range ballastKeys {
		must.Get(pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "ballast/%d", n), Value: make([]byte, paddedBytes)}))
	}
	for round := range rounds {
		f := faults[round%len(faults)]
		if err := must.Try(func() { d.under(f) }); err != nil {
			d.cluster.Halt()
			return fmt.Errorf("round %d, %s: %w\nthe data is kept in %s", round, f.name, err, d.keep())
		}
	}
	must.Do(d.session.Conclude(ctx))
	fmt.Printf("%s: %v\n", kind, d.session.Tally)
	return errors.Join(d.cluster.Stop(), d.volume.unmount(), os.RemoveAll(dir))
}

// under has a fault under load and checks everything: of the server as it is then, and again after a kill.
func (d *disk) under(f diskFault) {
	failed := d.checkpointsFailed()
	d.checkOperations(func(l *load.Load) {
		d.load = l
		must.Do(l.AwaitService(d.ctx, d.cluster.Members))
		f.happen(d)
		must.Do(l.AwaitService(d.ctx, d.cluster.Members))
	})
	pause, _ := load.LongestPause(d.load.Answers(load.Writes, d.member.Name), 0, d.load.Last(load.Writes, d.member.Name))
	fmt.Printf("%-24s %6d writes refused, %d checkpoints failed, writes paused %v\n", f.name, d.load.Refused(),
		d.checkpointsFailed()-failed, pause.Round(time.Millisecond))
	d.checkHashes()
}

// await waits for a required condition.
func (d *disk) await(what string, happened func() bool) {
	must.Do(process.Await(d.ctx, eventLimit, what, func(context.Context) (bool, string) { return happened(), "" }))
}

// writesAgain waits until a write is acknowledged from now on.
func (d *disk) writesAgain() {
	since := d.load.Now()
	d.await("a write to be acknowledged again", func() bool { return d.load.Last(load.Writes, d.member.Name) > since })
}

// endsBecause waits for the end of the process, which must have given one of the reasons.
func (d *disk) endsBecause(reasons ...string) {
	d.await(fmt.Sprintf("the process to end after one of %q", reasons), func() bool { return !d.member.Alive() })
	said := d.member.LogTail(5)
	if !slices.ContainsFunc(reasons, func(why string) bool { return strings.Contains(said, why) }) {
		must.Do(fmt.Errorf("the process ended and says none of %q", reasons))
	}
}

// keep copies the data out of the volume, whose mount ends with this program.
func (d *disk) keep() string {
	kept := filepath.Join(d.member.Dir, "kept")
	if err := os.CopyFS(kept, os.DirFS(d.volume.path)); err != nil {
		return fmt.Sprintf("%s (not all: %v)", kept, err)
	}
	return kept
}

func (d *disk) checkpointsFailed() int {
	return strings.Count(d.member.LogTail(1<<30), "checkpoint failed")
}

// full fills the disk, checks the clients' errors, and frees it. Writes must resume without a restart.
func (d *disk) full() {
	server := d.member.PID()
	d.fillUp()
	d.fullAndBack()
	d.wentOn(server)
}

// fullAndKilled kills the server while the disk is full: it must start there and serve.
func (d *disk) fullAndKilled() {
	d.fillUp()
	d.kill()
	// The start removes the killed process's unfinished files, so fill that space too.
	must.Do(d.member.Restart())
	d.fillUp()
	d.fullAndBack()
}

// fullBesideCheckpoint takes all room when a checkpoint is being written, which must leave nothing behind.
func (d *disk) fullBesideCheckpoint() {
	server, failed := d.member.PID(), d.checkpointsFailed()
	unfinished := func() bool {
		found, _ := filepath.Glob(filepath.Join(d.volume.path, "data", "member", "meridian", "checkpoints", "*.unfinished"))
		return len(found) > 0
	}
	// It is there for a moment only.
	for begun := time.Now(); !unfinished(); time.Sleep(100 * time.Microsecond) {
		if time.Since(begun) > process.Patient(eventLimit) {
			must.Do(errors.New("waited for a checkpoint to begin"))
		}
	}
	d.fillUp()
	if unfinished() && d.checkpointsFailed() > failed {
		must.Do(errors.New("a checkpoint that failed takes room"))
	}
	d.fullAndBack()
	d.wentOn(server)
}

// fillUp takes all room, until clients are refused.
func (d *disk) fillUp() {
	must.Do(cluster.FillDisk(d.volume.path))
	before := d.load.Refused()
	d.await("a write to be refused on a full disk", func() bool { return d.load.Refused() > before })
}

// wentOn looks if the process is the one it was, and no watch has ended.
func (d *disk) wentOn(process int) {
	if !d.member.Alive() || d.member.PID() != process {
		must.Do(errors.New("the process has ended"))
	}
	if ended := d.load.WatchesEnded(); ended > 0 {
		must.Do(fmt.Errorf("%d watches were ended", ended))
	}
}

// fullAndBack asks for everything that needs no room, and for a large write, which must be refused. All must be answered. Then
// it gives the room back.
func (d *disk) fullAndBack() {
	conn := must.Get(d.member.Dial())
	defer conn.Close()
	refused := false
	for begun := time.Now(); time.Since(begun) < fullFor || !refused; time.Sleep(20 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(d.ctx, eventLimit)
		must.Get(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("ballast/1")}))
		must.Get(pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{}))
		d.anEvent(ctx, conn)
		// A put of 1 MiB hardly ever has room. If it had, a checkpoint has made some: that is taken, too.
		if must.Get(d.load.Put(ctx, d.member, "large", 1<<20)) {
			refused = true
		} else {
			must.Do(cluster.FillDisk(d.volume.path))
		}
		cancel()
		if time.Since(begun) > eventLimit {
			must.Do(errors.New("waited for a put of 1 MiB to be refused on a full disk"))
		}
	}
	must.Do(cluster.FreeDisk(d.volume.path))
	d.writesAgain()
}

// anEvent waits for the first event of a watch of everything since the round began.
func (d *disk) anEvent(ctx context.Context, conn *grpc.ClientConn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream := must.Get(cluster.OpenWatch(ctx, conn, d.load.From+1))
	for len(must.Get(stream.Recv()).Events) == 0 {
	}
}

// askedReadOnly attempts a read-only remount, which the kernel refuses while files are open for writing.
func (d *disk) askedReadOnly() {
	server := d.member.PID()
	err := command("mount", "-o", "remount,ro", d.volume.path)
	if err == nil || !errors.Is(err, syscall.EBUSY) && !strings.Contains(err.Error(), "busy") {
		must.Do(fmt.Errorf("the kernel was to say that the file system is busy, and said: %v", err))
	}
	d.writesAgain()
	d.wentOn(server)
}

// readOnly simulates a file system that turns read-only after an internal error.
func (d *disk) readOnly() {
	d.volume.breakDown()
	// ext4 first aborts its journal, and a sync that is waiting for that journal gets EIO (jbd2_log_wait_commit).
	d.endsBecause(readOnlyError, ioError)
	d.comesBack(readOnlyError, "no damage")
}

// cutOff simulates a lost device: all I/O fails.
func (d *disk) cutOff() {
	d.load.Unreadable.Store(true)
	d.volume.cutOff()
	d.endsBecause(ioError)
	d.comesBack(ioError, ioError)
}

// comesBack expects the process to refuse the failed disk and say why, and to have everything once the disk is well.
func (d *disk) comesBack(why, checked string) {
	must.Do(d.member.Launch())
	d.endsBecause(why)
	if said := d.member.LogTail(1); !strings.Contains(said, d.volume.path) {
		must.Do(fmt.Errorf("the refusal names no file: %s", said))
	}
	d.checkSays(checked)
	d.volume.repair()
	d.load.Unreadable.Store(false)
	d.checkSays("no damage")
	must.Do(d.member.Restart())
	d.writesAgain()
}

// checkSays runs `meridian check` and looks for the expected output.
func (d *disk) checkSays(what string) {
	// It is expected to fail on an unreadable disk.
	said, _ := process.Run(d.ctx, d.meridian, "check", filepath.Join(d.volume.path, "data"))
	if !strings.Contains(strings.ToLower(said), strings.ToLower(what)) {
		must.Do(fmt.Errorf("meridian check does not say %q: %s", what, said))
	}
}
