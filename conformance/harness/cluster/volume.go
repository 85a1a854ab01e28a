package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"conformance/harness/must"
	"conformance/harness/process"
)

// Volume is an ext4 of the judge's own on a loop device, which can be filled and made to hang. It needs OwnNamespaces, so that
// the mount and the device go with the last process, however the judge ends.
type Volume struct {
	dir string
	// thawer runs while the volume is frozen, and thaws it when its input ends.
	thawer      *exec.Cmd
	thawerInput io.Closer
}

// MountVolume puts an empty volume at a directory. Its image is a sparse file in the file system of that directory.
func MountVolume(ctx context.Context, dir string, size int64) (v *Volume, err error) {
	defer must.Return(&err)
	must.Do(os.MkdirAll(dir, 0o700))
	image := must.Get(os.Create(dir + ".image"))
	// The loop device keeps the file for as long as it is needed.
	defer os.Remove(image.Name())
	must.Do(errors.Join(image.Truncate(size), image.Close()))

	must.Get(process.Run(ctx, "mkfs.ext4", "-q", "-m", "0", "-J", "size=16", image.Name()))
	must.Get(process.Run(ctx, "mount", "-o", "loop,noinit_itable", image.Name(), dir))
	must.Do(os.Remove(filepath.Join(dir, "lost+found")))
	must.Do(os.Chmod(dir, 0o700))
	return &Volume{dir: dir}, nil
}

// Fill takes all free space, also if the volume was filled before.
func (v *Volume) Fill() error {
	if err := v.checkMounted(); err != nil {
		return err
	}
	return FillDisk(v.dir)
}

// Free undoes Fill.
func (v *Volume) Free() error { return FreeDisk(v.dir) }

// Freeze makes every write wait until Thaw. Not even SIGKILL ends a process that waits so.
func (v *Volume) Freeze() (err error) {
	defer must.Return(&err)
	must.Do(v.checkMounted())

	// The thawer's input also ends if this program dies. In a process group of its own, it survives Ctrl-C.
	thawer := process.Command(context.Background(), "sh", "-c", `read -r _; exec fsfreeze --unfreeze "$0"`, v.dir)
	thawer.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input := must.Get(thawer.StdinPipe())
	must.Do(thawer.Start())
	v.thawer, v.thawerInput = thawer, input

	must.Get(process.Run(context.Background(), "fsfreeze", "--freeze", v.dir))
	return nil
}

// Thaw undoes Freeze, and does nothing to a volume that is not frozen.
func (v *Volume) Thaw() error {
	if v.thawer == nil {
		return nil
	}
	err := errors.Join(v.thawerInput.Close(), v.thawer.Wait())
	v.thawer = nil
	if err != nil {
		return fmt.Errorf("thawing %s: %w", v.dir, err)
	}
	return nil
}

// Remove thaws and unmounts the volume, whose data is then gone.
func (v *Volume) Remove() error { return errors.Join(v.Thaw(), Unmount(v.dir)) }

// checkMounted keeps a fault from striking the file system around the volume.
func (v *Volume) checkMounted() error {
	var inside, around syscall.Stat_t
	if err := errors.Join(syscall.Stat(v.dir, &inside), syscall.Stat(filepath.Dir(v.dir), &around)); err != nil {
		return err
	}
	if inside.Dev == around.Dev {
		return fmt.Errorf("no volume is mounted at %s", v.dir)
	}
	return nil
}
