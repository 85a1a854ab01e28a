package kill

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"conformance/harness/must"
	"conformance/harness/process"
)

// volumeSize has room for the ballast and some checkpoints.
const volumeSize = 768 << 20

// volume is a small file system of the judge's own.
type volume struct {
	// path is where it is mounted.
	path string
	// image is the file with an ext4 in it; without one it is a tmpfs.
	image string
}

// newVolume makes and mounts an ext4 that becomes read-only at an error, or a tmpfs.
func newVolume(dir, kind string) *volume {
	v := &volume{path: filepath.Join(dir, "volume")}
	must.Do(os.Mkdir(v.path, 0o700))
	if kind == "ext4" {
		v.image = filepath.Join(dir, "image")
		must.Do(os.WriteFile(v.image, nil, 0o600))
		must.Do(os.Truncate(v.image, volumeSize))
		must.Do(command("mkfs.ext4", "-q", "-m", "0", v.image))
	}
	v.mount()
	return v
}

func (v *volume) mount() {
	if v.image == "" {
		must.Do(command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%d", volumeSize), "volume", v.path))
		return
	}
	must.Do(command("mount", "-o", "loop,errors=remount-ro", v.image, v.path))
}

// breakDown makes the file system find an error in itself: it is read-only from then on.
func (v *volume) breakDown() {
	for line := range strings.Lines(string(must.Get(os.ReadFile("/proc/self/mounts")))) {
		if words := strings.Fields(line); words[1] == v.path {
			trigger := filepath.Join("/sys/fs/ext4", filepath.Base(words[0]), "trigger_fs_error")
			must.Do(os.WriteFile(trigger, []byte("set by a test"), 0))
			return
		}
	}
	must.Do(fmt.Errorf("%s is not mounted", v.path))
}

// cutOff shuts down the file system: all I/O fails and unwritten data is lost. This simulates a power loss, except for the
// device's cache.
func (v *volume) cutOff() {
	// _IOR('X', 125, u32), and not even its log is written.
	const shutdown, withoutLog = 0x8004587d, 2
	folder := must.Get(os.Open(v.path))
	defer folder.Close()
	flags := uint32(withoutLog)
	_, _, failed := syscall.Syscall(syscall.SYS_IOCTL, folder.Fd(), shutdown, uintptr(unsafe.Pointer(&flags)))
	if failed != 0 {
		must.Do(failed)
	}
}

// repair unmounts, checks and mounts the file system, as an operator would.
func (v *volume) repair() {
	must.Do(v.unmount())
	// Exit code 1 says that errors were found and mended.
	if err := command("e2fsck", "-fp", v.image); err != nil && !strings.Contains(err.Error(), "exit status 1\n") {
		must.Do(err)
	}
	v.mount()
}

func (v *volume) unmount() error {
	return process.Await(context.Background(), 5*time.Second, "unmounting "+v.path, func(context.Context) (bool, string) {
		err := command("umount", v.path)
		return err == nil, fmt.Sprint(err)
	})
}

func command(name string, args ...string) error {
	_, err := process.Run(context.Background(), name, args...)
	return err
}
