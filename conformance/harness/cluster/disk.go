package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"conformance/harness/process"
)

const ownNamespaces = "JUDGE_OWN_NAMESPACES"

// OwnNamespaces lets this process begin again with mounts and a loopback network of its own, which vanish with it. It returns
// when it has, or says why that cannot be.
func OwnNamespaces() error {
	if os.Getenv(ownNamespaces) != "" {
		return nil
	}
	if os.Geteuid() != 0 {
		return errors.New("mounts and a network of one's own need root")
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := syscall.Unshare(syscall.CLONE_NEWNS | syscall.CLONE_NEWNET); err != nil {
		return fmt.Errorf("unshare: %w", err)
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("mounts of our own: %w", err)
	}
	// The commands that this thread starts are where it is.
	if said, err := process.Command(context.Background(), "ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		return fmt.Errorf("ip link set lo up: %w: %s", err, said)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(self, os.Args, append(os.Environ(), ownNamespaces+"=1"))
}

// MountMemory puts an empty file system of so many bytes at a directory.
func MountMemory(dir string, size int64) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return syscall.Mount("judge", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0700", size))
}

// Unmount detaches the file system, even if files are open.
func Unmount(dir string) error { return syscall.Unmount(dir, syscall.MNT_DETACH) }

// filler is the file that takes all room.
const filler = "filler"

// FillDisk takes all that is free in a directory's file system, to the last page; FreeDisk gives it back.
func FillDisk(dir string) error {
	file, err := os.OpenFile(filepath.Join(dir, filler), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	end, err := file.Stat()
	if err != nil {
		return err
	}
	var fs syscall.Statfs_t
	if err := syscall.Fstatfs(int(file.Fd()), &fs); err != nil {
		return err
	}
	at := end.Size()
	for size := int64(fs.Blocks) * fs.Bsize; size >= int64(os.Getpagesize()); {
		switch err := syscall.Fallocate(int(file.Fd()), 0, at, size); err {
		case nil:
			at += size
		case syscall.ENOSPC:
			size /= 2
		case syscall.EINTR:
		default:
			return fmt.Errorf("filling %s: %w", dir, err)
		}
	}
	return nil
}

// FreeDisk undoes FillDisk.
func FreeDisk(dir string) error { return os.Remove(filepath.Join(dir, filler)) }
