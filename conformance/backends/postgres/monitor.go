package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"conformance/harness/must"
	"conformance/harness/process"
)

// State is a node's state according to the monitor.
type State struct {
	Name           string
	Port           int
	Reported, Goal string
	Healthy        bool
}

// detection makes the monitor detect a failure in about three seconds instead of thirty. Pauses are measured beyond that time.
const detection = `
pgautofailover.health_check_period = 500
pgautofailover.health_check_timeout = 1000
pgautofailover.health_check_max_retries = 2
pgautofailover.health_check_retry_delay = 500
pgautofailover.node_considered_unhealthy_timeout = 3000
pgautofailover.primary_demote_timeout = 2000
listen_addresses = '127.0.0.1'
`

func (d *Database) startMonitor(ctx context.Context) {
	n := d.newNode("monitor")
	d.monitor = n
	n.command(ctx, "create", "monitor", "--pgdata", n.data(), "--pgport", fmt.Sprint(n.Port),
		"--hostname", "127.0.0.1", "--auth", "trust", "--no-ssl")
	n.command(ctx, "config", "set", "postgresql.listen_addresses", "127.0.0.1", "--pgdata", n.data())
	configuration := must.Get(os.OpenFile(filepath.Join(n.data(), "postgresql.conf"), os.O_APPEND|os.O_WRONLY, 0))
	_, err := configuration.WriteString(detection)
	must.Do(errors.Join(err, configuration.Close()))
	must.Do(n.run())
	must.Do(process.Await(ctx, time.Minute, "the monitor of pg_auto_failover", func(ctx context.Context) (bool, string) {
		_, err := d.States(ctx)
		return err == nil, fmt.Sprint(err)
	}, n.keeper))
}

func (d *Database) monitorURL() string {
	return fmt.Sprintf("postgres://autoctl_node@127.0.0.1:%d/pg_auto_failover?sslmode=disable", d.monitor.Port)
}

// States asks the monitor for all nodes, in the order of their names.
func (d *Database) States(ctx context.Context) ([]State, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, d.monitorURL())
	if err != nil {
		return nil, err
	}
	defer conn.Close(context.Background())
	rows, err := conn.Query(ctx, `SELECT nodename, nodeport, reportedstate::text, goalstate::text, health = 1
		FROM pgautofailover.node ORDER BY nodename`)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[State])
}

// Primary is the node that takes writes, as the monitor has it.
func (d *Database) Primary(ctx context.Context) (*Node, error) {
	states, err := d.States(ctx)
	if err != nil {
		return nil, err
	}
	for i, state := range states {
		switch state.Reported {
		case "primary", "wait_primary", "single":
			return d.Nodes[i], nil
		}
	}
	return nil, fmt.Errorf("no node is primary: %v", states)
}

// Standby is a node that is not the primary.
func (d *Database) Standby(ctx context.Context) (*Node, error) {
	primary, err := d.Primary(ctx)
	if primary == d.Nodes[0] {
		return d.Nodes[1], err
	}
	return d.Nodes[0], err
}

// AwaitHealthy waits until one node is primary, all others follow it, and a write commits.
func (d *Database) AwaitHealthy(ctx context.Context) error {
	err := d.await(ctx, func(states []State) bool {
		reported := map[string]int{}
		for _, s := range states {
			if s.Reported == s.Goal && s.Healthy {
				reported[s.Reported]++
			}
		}
		return reported["single"] == 1 && len(states) == 1 || reported["primary"] == 1 &&
			reported["secondary"] == len(states)-1
	})
	if err != nil {
		return err
	}
	_, err = d.AwaitPromotion(ctx, nil)
	return err
}

// await asks the monitor until it is content. A base backup waits for a checkpoint, so one is made meanwhile.
func (d *Database) await(ctx context.Context, content func([]State) bool) error {
	for round := 1; ; round++ {
		states, err := d.States(ctx)
		if err == nil && len(states) == len(d.Nodes) && content(states) {
			return nil
		}
		if round%5 == 0 {
			limited, cancel := context.WithTimeout(ctx, 10*time.Second)
			// While there is no primary there is nothing to hasten, and the next round asks again.
			_, _ = ask[string](limited, d, "CHECKPOINT")
			cancel()
		}
		if process.Pause(ctx, 200*time.Millisecond); ctx.Err() != nil {
			return fmt.Errorf("waited for the nodes of PostgreSQL, which are %+v %v: %w", states, err, ctx.Err())
		}
	}
}

// KillPrimary kills the primary as the death of its machine would: keeper, postmaster and every backend, at once
// and with -9. It returns the node that was killed and when.
func (d *Database) KillPrimary(ctx context.Context) (*Node, time.Time, error) {
	primary, err := d.Primary(ctx)
	if err != nil {
		return nil, time.Time{}, err
	}
	at := time.Now()
	return primary, at, primary.Kill()
}

// AwaitPromotion waits until a node other than the killed one takes writes, which is when one commits.
func (d *Database) AwaitPromotion(ctx context.Context, killed *Node) (next *Node, err error) {
	err = process.Await(ctx, time.Minute, "PostgreSQL to take writes", func(ctx context.Context) (bool, string) {
		for _, next = range d.Nodes {
			if next != killed && d.commits(ctx, next) {
				return true, ""
			}
		}
		states, err := d.States(ctx)
		return false, fmt.Sprintf("%+v %v", states, err)
	})
	return next, err
}
