package switchovers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	// scope is the name of Patroni's cluster.
	scope = "switchovers"
	// leaderKey names the primary, and has its lease.
	leaderKey = "/service/" + scope + "/leader"
	// packages is the folder with a copy of Patroni, because PostgreSQL's user may be unable to read the repository.
	packages = "packages"
	// bytecode is the folder in which Python caches them.
	bytecode = "bytecode"
	// role is Meridian's. It has the rights and the connections that docs/deploy/backends.md gives to hosts.
	role            = "meridian"
	connectionLimit = 12 + 16*hostCount
)

// mode says whether a commit waits for the standby.
type mode string

const (
	synchronous  mode = "synchronous"
	asynchronous mode = "asynchronous"
)

// ending is a way in which a primary ends.
type ending string

const (
	stopped ending = "stopped"
	killed  ending = "killed"
)

// patroni is a cluster of two nodes. Its steps end by the package must.
type patroni struct {
	// store has the endpoints at which they elect their leader, and ttl is that of its lease.
	store []string
	ttl   time.Duration

	primary, standby *node

	dir  string
	mode mode
	// databases counts those that newJournal has made.
	databases int
}

// start returns when the primary has Meridian's role, and an asynchronous standby. The caller must call remove, also if it fails.
func (p *patroni) start(ctx context.Context) {
	p.dir = must.Get(os.MkdirTemp(process.TempDir(), "patroni-"))
	// PostgreSQL's user must reach its folders.
	must.Do(os.Chmod(p.dir, 0o755))
	must.Do(os.CopyFS(filepath.Join(p.dir, packages), os.DirFS(filepath.Join(options.Root(), "bin/survivors/patroni"))))
	must.Do(os.Mkdir(filepath.Join(p.dir, bytecode), 0o755))
	postgres.Give(filepath.Join(p.dir, bytecode))

	p.primary, p.standby = newNode("pg1", p.dir, p.store, p.ttl), newNode("pg2", p.dir, p.store, p.ttl)
	p.mode = asynchronous

	p.primary.launch()
	p.primary.awaitRole(ctx, "primary")
	p.standby.launch()
	p.primary.execute(ctx, fmt.Sprintf("CREATE ROLE %s LOGIN CONNECTION LIMIT %d", role, connectionLimit),
		"ALTER ROLE "+role+" SET log_parameter_max_length = 0", "GRANT pg_read_all_stats TO "+role)
	p.awaitWhole(ctx)
}

// remove ends all processes and deletes their files.
func (p *patroni) remove() (err error) {
	// The standby goes first, or it would be promoted.
	for _, n := range []*node{p.standby, p.primary} {
		if n == nil {
			continue
		}
		if n.process.Alive() {
			err = errors.Join(err, n.stop())
		}
		err = errors.Join(err, n.kill(context.Background()))
		n.replication.Close()
	}

	if p.dir != "" {
		err = errors.Join(err, process.Discard(p.dir))
	}
	return err
}

// newJournal makes an empty database, and returns a --journal that names it on both nodes.
func (p *patroni) newJournal(ctx context.Context) string {
	p.databases++
	name := fmt.Sprint("journal", p.databases)
	p.primary.execute(ctx, fmt.Sprintf("CREATE DATABASE %s OWNER %s", name, role))
	return fmt.Sprintf("postgres://%s@%s,%s/%s?sslmode=disable", role, p.primary.address, p.standby.address, name)
}

// awaitWhole waits until the standby streams from the primary in the cluster's mode, and both Patronis know that.
func (p *patroni) awaitWhole(ctx context.Context) {
	state := map[mode]string{synchronous: "sync", asynchronous: "async"}[p.mode]
	p.primary.awaitRole(ctx, "primary")
	p.primary.awaitQuery(ctx, "to feed its standby",
		"SELECT EXISTS (SELECT FROM pg_stat_replication WHERE application_name = '"+p.standby.name+"' AND state = 'streaming' AND sync_state = '"+state+"')")
	p.standby.awaitRole(ctx, string(p.mode))
}

func (p *patroni) setMode(ctx context.Context, to mode) {
	must.Do(p.primary.call(ctx, http.MethodPatch, "/config", fmt.Sprintf(`{"synchronous_mode": %t}`, to == synchronous)))
	p.mode = to
	p.awaitWhole(ctx)
}

// switchOver does what `patronictl switchover` does, and returns when the former primary is a standby.
func (p *patroni) switchOver(ctx context.Context) {
	request := fmt.Sprintf(`{"leader": %q, "candidate": %q}`, p.primary.name, p.standby.name)

	// Patroni refuses until it has seen that the candidate is healthy, and stops waiting for the result after 20 s. So its answer
	// decides nothing. A request that comes too late is refused, because it names the former leader.
	must.Do(process.Await(ctx, waitLimit, "the switchover to "+p.standby.name, func(ctx context.Context) (bool, string) {
		if p.standby.call(ctx, http.MethodGet, "/leader", "") == nil {
			return true, ""
		}
		err := p.primary.call(ctx, http.MethodPost, "/switchover", request)
		return err == nil, fmt.Sprint(err)
	}, p.primary.process, p.standby.process))

	p.primary, p.standby = p.standby, p.primary
	p.awaitWhole(ctx)
}

// restartPrimary does what `patronictl restart` does.
func (p *patroni) restartPrimary(ctx context.Context) {
	const query = "SELECT pg_postmaster_start_time()"
	before := must.Get(ask[time.Time](ctx, p.primary, query))
	must.Do(p.primary.call(ctx, http.MethodPost, "/restart", "{}"))
	p.awaitWhole(ctx)

	if must.Get(ask[time.Time](ctx, p.primary, query)).Equal(before) {
		must.Do(errors.New("PostgreSQL has not been restarted"))
	}
}

// cutReplication returns when the standby has all that was written before the call, and will get nothing that is written after it.
func (p *patroni) cutReplication(ctx context.Context) {
	written := must.Get(ask[string](ctx, p.primary, "SELECT pg_current_wal_flush_lsn()::text"))
	p.standby.awaitQuery(ctx, "to catch up", "SELECT pg_last_wal_replay_lsn() >= '"+written+"'")

	// With a silent cut, a clean shutdown would wait for the standby.
	p.primary.replication.Set(cluster.Refused)
	p.primary.awaitQuery(ctx, "to lose its standby", "SELECT NOT EXISTS (SELECT FROM pg_stat_replication)")
}

// endPrimary ends the primary's PostgreSQL and its Patroni. That keeps its lease, so the standby is not promoted before promote.
func (p *patroni) endPrimary(ctx context.Context, how ending) {
	switch how {
	case stopped:
		p.primary.shutDown(ctx)
	case killed:
		must.Do(p.primary.kill(ctx))
	}
}

// promote ends the lease of the former primary, and returns when Patroni has promoted the standby.
func (p *patroni) promote(ctx context.Context) {
	store := must.Get(hosts.Connect(p.store, nil))
	defer store.Close()
	must.Do(retry(ctx, "the leader's lease to end", func(ctx context.Context) error {
		leader, err := store.Get(ctx, leaderKey)
		if err == nil && len(leader.Kvs) > 0 && string(leader.Kvs[0].Value) == p.primary.name {
			_, err = store.Revoke(ctx, clientv3.LeaseID(leader.Kvs[0].Lease))
		}
		return err
	}))

	p.primary, p.standby = p.standby, p.primary
	p.primary.awaitRole(ctx, "primary")
	p.primary.awaitQuery(ctx, "to leave recovery", "SELECT NOT pg_is_in_recovery()")
}

// mend undoes cutReplication, and replaces a former primary that is down by a new standby.
func (p *patroni) mend(ctx context.Context) {
	p.primary.replication.Set(cluster.Through)
	p.standby.replication.Set(cluster.Through)
	if !p.standby.process.Alive() {
		must.Do(os.RemoveAll(p.standby.data()))
		p.standby.launch()
	}
	p.awaitWhole(ctx)
}
