package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"conformance/harness/process"
)

// connect opens a superuser session over the socket, which needs no password.
func (d *Database) connect(ctx context.Context, node *Node, database string) (*pgx.Conn, error) {
	return pgx.Connect(ctx, fmt.Sprintf("host=%s port=%d user=%s dbname=%s", d.Dir, node.Port, d.owner.name, database))
}

// ask runs a statement as superuser in the journal's database on the primary, and returns the only column of its rows.
func ask[T any](ctx context.Context, d *Database, statement string, arguments ...any) ([]T, error) {
	primary, err := d.Primary(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := d.connect(ctx, primary, name)
	if err != nil {
		return nil, err
	}
	defer conn.Close(context.Background())
	rows, err := conn.Query(ctx, statement, arguments...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[T])
}

// commits tells whether a node takes a write and has it on a standby.
func (d *Database) commits(ctx context.Context, node *Node) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := d.connect(ctx, node, "postgres")
	if err != nil {
		return false
	}
	defer conn.Close(context.Background())
	// A node that is being promoted leaves recovery some time before pg_auto_failover lets sessions write.
	const statement = "SELECT pg_is_in_recovery() OR current_setting('transaction_read_only')::bool"
	var refuses bool
	if err := conn.QueryRow(ctx, statement).Scan(&refuses); err != nil || refuses {
		return false
	}
	_, err = conn.Exec(ctx, "SELECT pg_logical_emit_message(true, 'promotion', '')")
	return err == nil
}

// Create makes another database of the same user, for another cluster or a rival.
func (d *Database) Create(ctx context.Context, name string) error {
	_, err := ask[string](ctx, d, fmt.Sprintf("CREATE DATABASE %s OWNER %s", pgx.Identifier{name}.Sanitize(), User))
	return err
}

// Terminate ends every connection of the journal's user and tells how many there were.
func (d *Database) Terminate(ctx context.Context) (ended int, err error) {
	all, err := ask[bool](ctx, d, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1", User)
	return len(all), err
}

// Rotate gives the journal's user another password; its connections end. URL knows the new one at once.
func (d *Database) Rotate(ctx context.Context, password string) error {
	if _, err := ask[string](ctx, d, fmt.Sprintf("ALTER USER %s PASSWORD '%s'", User, password)); err != nil {
		return err
	}
	d.options.Password = password
	_, err := d.Terminate(ctx)
	return err
}

// Rename gives a table of the journal's database another name.
func (d *Database) Rename(ctx context.Context, table, name string) error {
	_, err := ask[string](ctx, d, fmt.Sprintf("ALTER TABLE %s RENAME TO %s", table, name))
	return err
}

// Direction selects traffic to or from a standby, as the iptables option for its port.
type Direction string

const (
	// Downstream is the write-ahead log on its way to the standby.
	Downstream Direction = "--dport"
	// Acknowledgements are on their way to the primary.
	Acknowledgements Direction = "--sport"
)

// CutStandbys drops the packets of the replication connections of so many standbys, in the given directions, until mend
// is called. Health checks and keepers use other connections, which stay.
func (d *Database) CutStandbys(ctx context.Context, count int, directions ...Direction) (mend func() error, err error) {
	ports, err := ask[int](ctx, d, `SELECT client_port FROM pg_stat_replication WHERE state = 'streaming' AND client_port > 0
		ORDER BY application_name LIMIT $1`, count)
	if err == nil && len(ports) < count {
		err = fmt.Errorf("%d standbys are fed, not %d", len(ports), count)
	}
	if err != nil {
		return nil, err
	}
	filter := func(verb string) (err error) {
		for _, port := range ports {
			for _, direction := range directions {
				_, failed := process.Run(context.Background(), "iptables", "-w", verb, "OUTPUT", "-o", "lo", "-p", "tcp",
					string(direction), fmt.Sprint(port), "-j", "DROP")
				err = errors.Join(err, failed)
			}
		}
		return err
	}
	return func() error { return filter("-D") }, filter("-A")
}
