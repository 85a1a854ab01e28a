package process

import (
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// foldersKept bounds the space that a judge takes if it starts hundreds of servers.
const foldersKept = 16

// discarded are the folders that Discard has spared, the oldest first.
var discarded struct {
	sync.Mutex
	folders []string
}

// TempDir holds data directories: /dev/shm if it exists, so that tests do not depend on the disk's speed.
func TempDir() string {
	const memory = "/dev/shm"
	if info, err := os.Stat(memory); err == nil && info.IsDir() {
		return memory
	}
	return os.TempDir()
}

// DiskDir holds the data directories that must not be in memory.
func DiskDir() (string, error) {
	for _, dir := range []string{os.TempDir(), "/var/tmp"} {
		var fs unix.Statfs_t
		if unix.Statfs(dir, &fs) == nil && fs.Type != unix.TMPFS_MAGIC {
			return dir, nil
		}
	}
	return "", errors.New("neither TMPDIR nor /var/tmp is on a disk; set TMPDIR to a folder that is")
}

// Discard removes a folder of logs or data, whose path must not be used again. With KEEP_FILES in the environment the latest
// folders stay, because a judge cleans up before it reports a failure.
func Discard(folder string) error {
	if os.Getenv("KEEP_FILES") == "" {
		return os.RemoveAll(folder)
	}

	discarded.Lock()
	defer discarded.Unlock()
	discarded.folders = append(discarded.folders, folder)
	if len(discarded.folders) <= foldersKept {
		return nil
	}
	oldest := discarded.folders[0]
	discarded.folders = discarded.folders[1:]
	return os.RemoveAll(oldest)
}
