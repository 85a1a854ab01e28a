package pods

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"conformance/harness/must"
)

const (
	// launcher is the name under which the judge starts itself to become a container.
	launcher = "pod-container"
	// cannotStart is the exit code of a container runtime that fails before the program runs.
	cannotStart = 128
)

// launch is all that the launcher needs to know. It arrives on standard input.
type launch struct {
	Root, Network, Hostname, Directory string
	Mounts                             []mount
	Links                              map[string]string
	Command, Env                       []string
	User, Group                        int
	Groups                             []int
	ReadOnlyRoot, NoCapabilities       bool
}

type mount struct {
	Source, Target string
	ReadOnly       bool
}

// Go runs init on the main thread. That matters here, because namespaces and capabilities belong to the thread that calls exec.
func init() {
	if os.Args[0] != launcher {
		return
	}
	err := must.Try(func() {
		var l launch
		must.Do(json.NewDecoder(os.Stdin).Decode(&l))
		must.Do(enterNetwork(l.Network))
		must.Do(unix.Sethostname([]byte(l.Hostname)))
		l.enterRoot()
		l.dropPrivileges()
		l.exec()
	})
	fmt.Fprintln(os.Stderr, "cannot start the container:", err)
	os.Exit(cannotStart)
}

func (l launch) enterRoot() {
	must.Do(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	must.Do(unix.Mount("tmpfs", l.Root, "tmpfs", 0, "mode=755"))
	must.Do(os.Mkdir(l.Root+"/proc", 0o755))
	must.Do(unix.Mount("proc", l.Root+"/proc", "proc", 0, ""))

	// Outer mounts come first. They become read-only last, because inner ones need a mount point in them.
	slices.SortStableFunc(l.Mounts, func(a, b mount) int { return strings.Compare(a.Target, b.Target) })
	for _, m := range l.Mounts {
		bind(m.Source, l.Root+m.Target)
	}
	for path, target := range l.Links {
		must.Do(os.Symlink(target, l.Root+path))
	}
	for _, m := range l.Mounts {
		if m.ReadOnly {
			makeReadOnly(l.Root + m.Target)
		}
	}
	if l.ReadOnlyRoot {
		makeReadOnly(l.Root)
	}

	must.Do(unix.Chroot(l.Root))
	must.Do(os.Chdir("/" + l.Directory))
}

func bind(source, target string) {
	if must.Get(os.Stat(source)).IsDir() {
		must.Do(os.MkdirAll(target, 0o755))
	} else if _, err := os.Stat(target); err != nil {
		must.Do(os.MkdirAll(filepath.Dir(target), 0o755))
		must.Do(os.WriteFile(target, nil, 0o644))
	}
	must.Do(unix.Mount(source, target, "", unix.MS_BIND, ""))
}

func makeReadOnly(path string) {
	must.Do(unix.Mount("", path, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
}

func (l launch) dropPrivileges() {
	if l.NoCapabilities {
		// What root may do after exec is the bounding set.
		for capability := range uintptr(unix.CAP_LAST_CAP + 1) {
			must.Do(unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0))
		}
	}
	must.Do(syscall.Setgroups(l.Groups))
	must.Do(syscall.Setgid(l.Group))
	must.Do(syscall.Setuid(l.User))

	// A change of user clears the signal that ends the container with the judge.
	must.Do(unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0))
}

func (l launch) exec() {
	for _, variable := range l.Env {
		if path, found := strings.CutPrefix(variable, "PATH="); found {
			must.Do(os.Setenv("PATH", path))
		}
	}
	must.Do(syscall.Exec(must.Get(exec.LookPath(l.Command[0])), l.Command, l.Env))
}
