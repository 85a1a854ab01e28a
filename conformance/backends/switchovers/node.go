package switchovers

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

//go:embed patroni.yaml
var configuration string

// node is one Patroni and the PostgreSQL that it runs. It keeps its ports when it is started again.
type node struct {
	name, dir string
	// address is host:port of PostgreSQL, and api that of Patroni.
	address, api string
	// replication is the way by which the other node reaches this PostgreSQL. Meridian does not take it.
	replication *cluster.Proxy
	process     *process.Process

	spec process.Spec
}

// newNode prepares a node in a directory that has Patroni's packages, and starts nothing.
func newNode(name, parent string, store []string, ttl time.Duration) *node {
	ports := must.Get(process.FreePorts(2))
	n := &node{name: name, dir: filepath.Join(parent, name),
		address: fmt.Sprint("127.0.0.1:", ports[0]), api: fmt.Sprint("127.0.0.1:", ports[1])}
	n.replication = must.Get(cluster.NewProxy(n.address))
	must.Do(os.Mkdir(n.dir, 0o755))
	owner := postgres.Give(n.dir)

	// Patroni demands that loop_wait and two of these fit into the ttl.
	retryTimeout := ttl * 5 / 12
	settings := map[string]string{"SCOPE": scope, "NAME": name, "STORE": strings.Join(store, ","), "DIR": n.dir, "PROGRAMS": postgres.Programs(),
		"API": n.api, "DATABASE": n.address, "REPLICATION": n.replication.Address(),
		"TTL": fmt.Sprint(int(ttl.Seconds())), "RETRY_TIMEOUT": fmt.Sprint(int(retryTimeout.Seconds()))}
	file := filepath.Join(n.dir, "patroni.yaml")
	must.Do(os.WriteFile(file, []byte(os.Expand(configuration, func(name string) string { return settings[name] })), 0o644))

	// Patroni starts a new Python for each start of PostgreSQL, which without a cache would compile all its modules again.
	environment := []string{"PYTHONPATH=" + filepath.Join(parent, packages), "PYTHONPYCACHEPREFIX=" + filepath.Join(parent, bytecode),
		"PYTHONDONTWRITEBYTECODE=", "HOME=" + n.dir}
	// Only on SIGTERM does Patroni stop its PostgreSQL, which is in a session of its own.
	n.spec = process.Spec{Name: "Patroni " + name, Binary: "/usr/bin/python3", Args: []string{"-m", "patroni", file},
		Env: environment, Dir: n.dir, Log: filepath.Join(parent, name+".log"), User: owner, Orphaned: syscall.SIGTERM}
	return n
}

func (n *node) data() string { return filepath.Join(n.dir, "data") }

// launch does not wait.
func (n *node) launch() { n.process = must.Get(process.Start(n.spec)) }

// stop has Patroni shut PostgreSQL down cleanly, and end.
func (n *node) stop() error { return n.process.Stop(process.Patient(waitLimit)) }

// shutDown kills Patroni, and then has PostgreSQL make the same clean shutdown as in a switchover.
func (n *node) shutDown(ctx context.Context) {
	n.process.Kill()
	command := process.Command(ctx, filepath.Join(postgres.Programs(), "pg_ctl"), "stop", "--mode=fast", "--pgdata", n.data(),
		fmt.Sprint("--timeout=", process.Patient(waitLimit).Seconds()))
	command.Dir, command.SysProcAttr = n.dir, &syscall.SysProcAttr{Credential: n.spec.User}
	if said, err := command.CombinedOutput(); err != nil {
		must.Do(fmt.Errorf("%s: %w\n%s", command, err, said))
	}
}

// kill ends Patroni and PostgreSQL with SIGKILL, as the loss of their machine would.
func (n *node) kill(ctx context.Context) error {
	n.process.Kill()

	// The postmaster and each backend are in sessions of their own, but all work in the data directory.
	return process.Await(ctx, waitLimit, "the processes of "+n.name+" to end", func(context.Context) (bool, string) {
		var pids []int
		links, _ := filepath.Glob("/proc/[0-9]*/cwd")
		for _, link := range links {
			// A process may end at any moment.
			if dir, err := os.Readlink(link); err == nil && dir == n.data() {
				pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(link)))
				_ = syscall.Kill(pid, syscall.SIGKILL)
				pids = append(pids, pid)
			}
		}
		return len(pids) == 0, fmt.Sprint(pids)
	})
}

// call sends a request to Patroni's API. Any status but 200 is an error.
func (n *node) call(ctx context.Context, method, path, body string) (err error) {
	defer must.Return(&err)
	request := must.Get(http.NewRequestWithContext(ctx, method, "http://"+n.api+path, strings.NewReader(body)))
	response := must.Get(http.DefaultClient.Do(request))
	defer response.Body.Close()

	text := must.Get(io.ReadAll(response.Body))
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s of %s: %s: %s", method, path, n.name, response.Status, bytes.TrimSpace(text))
	}
	return nil
}

// connect opens a session of the superuser.
func (n *node) connect(ctx context.Context) (*pgx.Conn, error) {
	return pgx.Connect(ctx, "postgres://postgres@"+n.address+"/postgres?sslmode=disable")
}

func (n *node) execute(ctx context.Context, statements ...string) {
	conn := must.Get(n.connect(ctx))
	defer conn.Close(ctx)
	for _, statement := range statements {
		must.Get(conn.Exec(ctx, statement))
	}
}

// ask runs a query that returns one value.
func ask[T any](ctx context.Context, n *node, query string) (value T, err error) {
	conn, err := n.connect(ctx)
	if err != nil {
		return value, err
	}
	defer conn.Close(ctx)
	err = conn.QueryRow(ctx, query).Scan(&value)
	return value, err
}

// awaitQuery waits until a query returns true.
func (n *node) awaitQuery(ctx context.Context, what, query string) {
	must.Do(process.Await(ctx, waitLimit, n.name+" "+what, func(ctx context.Context) (bool, string) {
		holds, err := ask[bool](ctx, n, query)
		if !holds {
			// Each poll starts a backend.
			process.Pause(ctx, 100*time.Millisecond)
		}
		return holds, fmt.Sprint(holds, err)
	}, n.process))
}

// awaitRole waits until Patroni gives the node a role, which is named by the path of its health check.
func (n *node) awaitRole(ctx context.Context, role string) {
	must.Do(process.Await(ctx, waitLimit, n.name+" to be "+role, func(ctx context.Context) (bool, string) {
		err := n.call(ctx, http.MethodGet, "/"+role, "")
		return err == nil, fmt.Sprint(err)
	}, n.process))
}
