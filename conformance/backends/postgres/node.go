package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

// Node is one PostgreSQL and the keeper that runs it. Everything that runs for it has its working directory in that of the node,
// and that is how it is found again: postmaster and backends are in sessions of their own.
type Node struct {
	// Name is the node's name in the monitor.
	Name string
	// Port is where it listens, on 127.0.0.1.
	Port int

	dir      string
	ownDisk  bool
	database *Database
	keeper   *process.Process
}

func (d *Database) newNode(name string) *Node {
	n := &Node{Name: name, Port: must.Get(process.FreePorts(1))[0], dir: filepath.Join(d.Dir, name), database: d}
	must.Do(os.MkdirAll(n.dir, 0o700))
	if d.options.Disk != 0 && name != "monitor" {
		must.Do(cluster.MountMemory(n.dir, d.options.Disk))
		n.ownDisk = true
	}
	must.Do(d.owner.give(n.dir))
	return n
}

func (n *Node) data() string { return filepath.Join(n.dir, "data") }

// create registers the node and runs it; it does not wait.
func (n *Node) create() {
	must.Do(n.launch("create", "postgres", "--run", "--name", n.Name, "--pgdata", n.data(), "--pgport", fmt.Sprint(n.Port),
		"--listen", "127.0.0.1", "--hostname", "127.0.0.1", "--auth", "trust", "--no-ssl", "--monitor", n.database.monitorURL()))
}

// run starts a node that was created before; it does not wait.
func (n *Node) run() error { return n.launch("run", "--pgdata", n.data()) }

// Restart starts a node that was killed; the monitor makes a standby of it.
func (n *Node) Restart() error {
	// A postmaster that was killed leaves its pid, which may be another process' by now.
	if err := os.Remove(filepath.Join(n.data(), "postmaster.pid")); err != nil && !os.IsNotExist(err) {
		return err
	}
	return n.run()
}

func (n *Node) launch(arguments ...string) (err error) {
	n.keeper, err = process.Start(process.Spec{Name: "pg_autoctl of " + n.Name, Binary: autoctl, Args: arguments,
		Dir: n.dir,
		Env: n.environment(), Log: filepath.Join(n.database.Dir, n.Name+".log"), User: n.database.owner.credential,
		Orphaned: syscall.SIGINT})
	return err
}

// autoctl is installed by conformance/backends/postgres/install.sh.
const autoctl = "pg_autoctl"

// command runs pg_autoctl to its end.
func (n *Node) command(ctx context.Context, arguments ...string) {
	command := process.Command(ctx, autoctl, arguments...)
	command.Dir, command.Env = n.dir, append(command.Env, n.environment()...)
	command.SysProcAttr = &syscall.SysProcAttr{Credential: n.database.owner.credential}
	if said, err := command.CombinedOutput(); err != nil {
		must.Do(fmt.Errorf("%s: %w\n%s", command, err, said))
	}
}

// demandPassword prepends a rule that requires a password. Socket connections and the other nodes' keepers, which have their
// own users, are exempt.
func (n *Node) demandPassword() {
	path := filepath.Join(n.data(), "pg_hba.conf")
	rule := fmt.Sprintf("host all %s all scram-sha-256\n", User)
	must.Do(os.WriteFile(path, append([]byte(rule), must.Get(os.ReadFile(path))...), 0o600))
}

// postmaster is the pid in the file that a running one keeps.
func (n *Node) postmaster() (int, error) {
	text, err := os.ReadFile(filepath.Join(n.data(), "postmaster.pid"))
	if err != nil {
		return 0, err
	}
	line, _, _ := strings.Cut(string(text), "\n")
	return strconv.Atoi(line)
}

// PIDs are all processes of the node: keeper, postmaster, backends.
func (n *Node) PIDs() []int { return processesIn(n.dir) }

// processesIn finds the processes whose working directory is in a folder.
func processesIn(root string) (pids []int) {
	folders, _ := filepath.Glob("/proc/[0-9]*/cwd")
	for _, folder := range folders {
		// A process may have exited, or belong to another user.
		dir, err := os.Readlink(folder)
		if err == nil && strings.HasPrefix(dir+"/", root+"/") {
			pid, _ := strconv.Atoi(strings.Split(folder, "/")[2])
			pids = append(pids, pid)
		}
	}
	return pids
}

// segment is shared memory that a postmaster would have removed at its end.
var segment = regexp.MustCompile(`/dev/shm/PostgreSQL\.\S+`)

// Kill kills with -9 everything that runs in the node's directory, again until nothing does, because a
// postmaster that dies a moment later than its keeper may have started something in between.
func (n *Node) Kill() error {
	var segments []string
	err := process.Await(context.Background(), 10*time.Second, "the processes of "+n.Name+" to end",
		func(context.Context) (bool, string) {
			pids := n.PIDs()
			for _, pid := range pids {
				maps, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
				segments = append(segments, segment.FindAllString(string(maps), -1)...)
				// It may be gone already.
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
			return len(pids) == 0, fmt.Sprint(pids)
		})
	for _, path := range segments {
		// It is there several times, or a postmaster that ended by itself has removed it.
		_ = os.Remove(path)
	}
	return err
}

// Pause stops all processes of a node where they stand.
func (n *Node) Pause() error { return n.signal(syscall.SIGSTOP) }

// Resume lets a paused node go on.
func (n *Node) Resume() error { return n.signal(syscall.SIGCONT) }

func (n *Node) signal(signal syscall.Signal) error {
	pids := n.PIDs()
	if len(pids) == 0 {
		return fmt.Errorf("nothing runs for %s", n.Name)
	}
	for _, pid := range pids {
		// A backend may end meanwhile.
		if err := syscall.Kill(pid, signal); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return nil
}

// FillDisk leaves a node no room.
func (n *Node) FillDisk() error { return cluster.FillDisk(n.dir) }

// FreeDisk undoes FillDisk, and restarts the keeper if it has exited.
func (n *Node) FreeDisk() error {
	if err := cluster.FreeDisk(n.dir); err != nil || n.keeper.Alive() {
		return err
	}
	return errors.Join(n.Kill(), n.Restart())
}

// owner is the user that PostgreSQL runs as, since it refuses root. The credential is nil for the current user.
type owner struct {
	name       string
	credential *syscall.Credential
}

func findOwner() (owner, error) {
	if os.Geteuid() != 0 {
		current, err := user.Current()
		if err != nil {
			return owner{}, err
		}
		return owner{name: current.Username}, nil
	}
	account, err := user.Lookup("postgres")
	if err != nil {
		return owner{}, fmt.Errorf("%w (conformance/backends/postgres/install.sh makes it)", err)
	}
	uid, _ := strconv.ParseUint(account.Uid, 10, 32)
	gid, err := strconv.ParseUint(account.Gid, 10, 32)
	return owner{account.Username, &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}, err
}

func (o owner) give(path string) error {
	if o.credential == nil {
		return nil
	}
	return os.Chown(path, int(o.credential.Uid), int(o.credential.Gid))
}

// environment keeps configuration, state and sockets of everything in the cluster's directory.
func (n *Node) environment() []string {
	home, dir, user := n.dir, n.database.Dir, n.database.owner.name
	binaries := ""
	// The newest version that has the extension; install.sh sees to it that one has.
	if versions, _ := filepath.Glob("/usr/share/postgresql/*/extension/pgautofailover.control"); len(versions) > 0 {
		binaries = fmt.Sprintf("/usr/lib/postgresql/%s/bin:", strings.Split(versions[len(versions)-1], "/")[4])
	}
	return []string{"PATH=" + binaries + "/usr/bin:/bin", "HOME=" + home,
		"XDG_CONFIG_HOME=" + filepath.Join(home, "config"),
		"XDG_DATA_HOME=" + filepath.Join(home, "share"), "XDG_RUNTIME_DIR=" + filepath.Join(home, "run"),
		"PG_REGRESS_SOCK_DIR=" + dir, "PGHOST=" + dir, "LC_ALL=C.UTF-8", "USER=" + user, "PGUSER=" + user}
}
