package hosts

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Database is one PostgreSQL for a service. Each host has a role of its own there, by which its connections are counted.
type Database struct {
	port, dir string
	pool      *pgxpool.Pool
}

// roles are the names of the hosts that a service can have.
var roles = []string{"h1", "h2", "h3"}

// StartDatabase starts a PostgreSQL with its files below a directory that every user can enter. A setting is NAME=VALUE.
func StartDatabase(ctx context.Context, dir string, settings ...string) (*Database, error) {
	d := &Database{dir: dir}
	err := must.Try(func() {
		d.port = fmt.Sprint(must.Get(process.FreePorts(1))[0])
		must.Get(d.script(ctx, "start", settings...))
		d.pool = must.Get(pgxpool.New(ctx, d.Journal("postgres")+"&pool_max_conns=1"))
		for _, role := range roles {
			must.Get(d.pool.Exec(ctx, "CREATE ROLE "+role+" LOGIN SUPERUSER"))
		}
	})
	if err != nil {
		d.Stop()
		return nil, err
	}
	return d, nil
}

func (d *Database) script(ctx context.Context, action string, arguments ...string) (string, error) {
	script := filepath.Join(options.Root(), "backends", "postgres", "server.sh")
	return process.Run(ctx, "env", append([]string{"POSTGRES_BASE=" + d.dir, script, action, d.port}, arguments...)...)
}

// Stop ends it and deletes its files.
func (d *Database) Stop() {
	if d.pool != nil {
		d.pool.Close()
	}
	// It may never have started.
	_, _ = d.script(context.Background(), "stop")
}

// Address is its host:port.
func (d *Database) Address() string { return "127.0.0.1:" + d.port }

// Journal is the --journal of a host.
func (d *Database) Journal(host string) string { return JournalAt(d.Address(), host) }

// JournalAt is the --journal of a host that reaches the database at another address.
func JournalAt(address, host string) string {
	return fmt.Sprintf("postgres://%s@%s/meridian?sslmode=disable", host, address)
}

// Create makes a further database in the server, and returns its address for any host.
func (d *Database) Create(ctx context.Context, name string) (string, error) {
	_, err := d.pool.Exec(ctx, "CREATE DATABASE "+name)
	return fmt.Sprintf("postgres://postgres@%s/%s?sslmode=disable", d.Address(), name), err
}

// Connections is the number of connections to the database of that name.
func (d *Database) Connections(ctx context.Context, name string) (count int, err error) {
	err = d.pool.QueryRow(ctx, "SELECT count(*) FROM pg_stat_activity WHERE datname = $1", name).Scan(&count)
	return count, err
}

// MostConnections is the number of connections of the host that has the most now.
func (d *Database) MostConnections(ctx context.Context) (most int, err error) {
	const query = `SELECT coalesce(max(count), 0) FROM
		(SELECT count(*) FROM pg_stat_activity WHERE usename = ANY($1) AND backend_type = 'client backend' GROUP BY usename) AS hosts`
	err = d.pool.QueryRow(ctx, query, roles).Scan(&most)
	return most, err
}

// Commits is the number of transactions that have written, from an arbitrary start.
func (d *Database) Commits(ctx context.Context) (count int64, err error) {
	err = d.pool.QueryRow(ctx, "SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint").Scan(&count)
	return count, err
}

// PIDs are those of the postmaster and of all its children.
func (d *Database) PIDs(ctx context.Context) (pids []int, err error) {
	defer must.Return(&err)
	rows := must.Get(d.pool.Query(ctx, "SELECT pid FROM pg_stat_activity"))
	pids = must.Get(pgx.CollectRows(rows, pgx.RowTo[int]))
	postmaster := strings.TrimSpace(must.Get(d.script(ctx, "pid")))
	return append(pids, must.Get(strconv.Atoi(postmaster))), nil
}
