package survivors

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/jackc/pgx/v5"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/backends/postgres"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// patroniPrefix and patroniName follow from patroni.yaml.
const (
	patroniPrefix = "/service/survivors/"
	patroniName   = "only"
)

//go:embed patroni.yaml
var patroniConfiguration string

// patroni is one Patroni and the PostgreSQL that it runs.
type patroni struct {
	*stage
	store   *clientv3.Client
	process *process.Process
	// database is the URL of its PostgreSQL.
	database string
}

func startPatroni(s *stage, address string, store *clientv3.Client) *patroni {
	dir := s.folder("patroni")
	owner := postgres.Give(dir)
	// That user may be unable to read the repository.
	packages := filepath.Join(dir, "packages")
	must.Do(os.CopyFS(packages, os.DirFS(filepath.Join(options.Root(), "bin/survivors/patroni"))))

	ports := must.Get(process.FreePorts(2))
	settings := map[string]string{"STORE": address, "DIR": dir, "PROGRAMS": postgres.Programs(),
		"API": fmt.Sprint("127.0.0.1:", ports[0]), "DATABASE": fmt.Sprint("127.0.0.1:", ports[1])}
	file := filepath.Join(dir, "patroni.yaml")
	must.Do(os.WriteFile(file, []byte(os.Expand(patroniConfiguration, func(name string) string { return settings[name] })), 0o644))

	p := &patroni{stage: s, store: store, database: "postgres://postgres@" + settings["DATABASE"] + "/postgres?sslmode=disable"}
	// Only on SIGTERM does Patroni stop its PostgreSQL, which is in a session of its own.
	p.process = must.Get(process.Start(process.Spec{Name: "Patroni", Binary: "/usr/bin/python3", Args: []string{"-m", "patroni", file},
		Env: []string{"PYTHONPATH=" + packages, "HOME=" + dir}, Dir: dir, Log: filepath.Join(s.dir, "patroni.log"), User: owner,
		Orphaned: syscall.SIGTERM}))
	s.atEnd(func() { p.process.Stop(process.Patient(waitLimit)) })
	return p
}

// check waits until Patroni leads and its PostgreSQL takes a write.
//
// Both are also true for some seconds after Patroni has lost the store. So it must then publish the position of that write, which only
// a leader does that has just renewed its key.
func (p *patroni) check() {
	var written int64
	p.await("PostgreSQL to take a write", func(ctx context.Context) { written = p.write(ctx) }, p.process)

	p.await("Patroni to lead and publish that write", func(ctx context.Context) {
		leader := valueOf(ctx, p.store, patroniPrefix+"leader")
		must.Do(expect(leader == patroniName, "the leader is %q", leader))

		var status struct{ Optime int64 }
		must.Do(json.Unmarshal([]byte(valueOf(ctx, p.store, patroniPrefix+"status")), &status))
		must.Do(expect(status.Optime >= written, "it has published position %d of %d", status.Optime, written))
		p.write(ctx)
	}, p.process)
}

// write commits a row, and returns the position of PostgreSQL's log after it.
func (p *patroni) write(ctx context.Context) (position int64) {
	conn := must.Get(pgx.Connect(ctx, p.database))
	defer conn.Close(ctx)
	must.Get(conn.Exec(ctx, "CREATE TABLE IF NOT EXISTS writes (at timestamptz); INSERT INTO writes VALUES (now())"))
	must.Do(conn.QueryRow(ctx, "SELECT (pg_current_wal_lsn() - '0/0')::bigint").Scan(&position))
	return position
}
