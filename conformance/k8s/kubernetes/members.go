package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"conformance/backends/cosmos"
	"conformance/backends/objectstore"
	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

// members is a store of three members, and the database that their journal is in: one of these, or none for a real etcd.
type members struct {
	*cluster.Cluster
	database *postgres.Database
	account  *cosmos.Service
	bucket   *objectstore.Store
	standbys standbys
}

const (
	onPostgres = "PostgreSQL"
	onCosmos   = "Azure Cosmos DB"
	onBucket   = "SeaweedFS"
	onStandbys = "PostgreSQL with asynchronous standbys"
	// onEtcd is three members of an etcd, by which this is judged itself.
	onEtcd = "etcd"

	accountDelay = 5 * time.Millisecond
	// regionAway is the write outage while the write region moves.
	regionAway = 5 * time.Second
)

func (r *run) startMembers() {
	m := r.members
	options := cluster.Options{Binary: r.binary, Args: []string{progressNotices}}
	switch r.journal {
	case onPostgres:
		m.database = must.Get(postgres.Start(r.ctx, postgres.Options{}))
		options.Journal = m.database.URL()
	case onStandbys:
		m.standbys = standbys(fmt.Sprint(must.Get(process.FreePorts(1))[0]))
		m.standbys.run("start")
		options.Journal = fmt.Sprintf("postgres://postgres@127.0.0.1:%s,127.0.0.2:%[1]s,127.0.0.3:%[1]s/meridian?sslmode=disable", m.standbys)
	case onBucket:
		m.bucket = must.Get(objectstore.Start(objectstore.SeaweedFS, r.dir))
		m.bucket.SetFaults(objectstore.Faults{Delay: 20 * time.Millisecond})
		options.Journal = m.bucket.URL("kubernetes")
	case onCosmos:
		m.account = must.Get(cosmos.Start(cosmos.Options{Consistency: cosmos.Strong,
			Delay: accountDelay}, r.dir))
		options.Journal = m.account.Journal("")
		must.Do(m.account.Init(r.ctx, r.binary))
	}
	m.Cluster = must.Get(cluster.Start(options))
}

func (m *members) stop() {
	if m.Cluster != nil {
		_ = m.Cluster.Stop()
	}
	if m.database != nil {
		_ = m.database.Stop()
	}
	if m.account != nil {
		m.account.Stop()
	}
	if m.bucket != nil {
		m.bucket.Stop()
	}
	if m.standbys != "" {
		m.standbys.run("stop")
	}
}

// endpoints are the URLs of all members, beginning with the i-th, so that not all clients ask the same one first.
func (m *members) endpoints(i int) string {
	all := m.Endpoints()
	return "http://" + strings.Join(slices.Concat(all[i:], all[:i]), ",http://")
}

func (r *run) leaderKilled() {
	r.endure("death of the leader", func(*writers) {
		leader := must.Get(r.members.Leader(r.ctx))
		began := time.Now()
		leader.Kill()
		next := must.Get(r.members.NextLeader(r.ctx, leader))
		fmt.Printf("  %s was killed, %s leads after %.2f s\n", leader.Name, next.Name,
			time.Since(began).Seconds())
		process.Pause(r.ctx, restartDelay)
		must.Do(leader.Restart())
	}, func() { r.checkEvents("on leases survive the death of the leader") })
}

// databaseFails kills the object store or the primary of PostgreSQL, or moves the write region. An etcd has no database.
func (r *run) databaseFails() {
	m := r.members
	if r.journal == onEtcd {
		return
	}
	r.endure(journalOutage, func(*writers) {
		if m.bucket != nil {
			// SeaweedFS takes writes only some seconds after its start, and an API server gives up its watch caches after 30 s.
			m.bucket.Kill()
			process.Pause(r.ctx, restartDelay)
			must.Do(m.bucket.Restart())
			return
		}
		if m.account != nil {
			all := m.account.Regions()
			must.Do(m.account.MoveWrites(all[len(all)-1].Name, regionAway, cosmos.WriteForbidden))
			return
		}
		killed, at, err := m.database.KillPrimary(r.ctx)
		must.Do(err)
		next := must.Get(m.database.AwaitPromotion(r.ctx, killed))
		fmt.Printf("  %s was killed, %s takes writes after %.1f s\n", killed.Name, next.Name,
			time.Since(at).Seconds())
		process.Pause(r.ctx, restartDelay)
		must.Do(killed.Restart())
		must.Do(m.database.AwaitHealthy(r.ctx))
	}, nil)
}

// greetMembers asks every member for something that it must answer by itself.
func (r *run) greetMembers() {
	for _, m := range r.members.Members {
		r.eventually(10*time.Second, m.Name+" answers", func(ctx context.Context) error {
			_, err := m.Status(ctx)
			return err
		}, m.Process())
	}
}
