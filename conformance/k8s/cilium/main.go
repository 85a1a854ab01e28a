// Package cilium keeps Cilium's own kvstore client running on three members, while each of them is killed as the leader, and through
// `meridian rollback`. The program in agent/ holds the client. Each agent is a process, because Cilium also locks within a process.
//
// After each step, every agent must report a quorum, receive the heartbeat, publish under a lease, and have a view that equals the
// store. The lock must change hands, and never have had two holders. An etcd goes through all steps but the rollback.
package cilium

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// waitLimit is enough for a lease that nobody renews to run out.
const waitLimit = 40 * time.Second

// run is the store and its agents. Its steps end by the package must.
type run struct {
	ctx      context.Context
	dir      string
	meridian string
	cluster  *cluster.Cluster
	// store is the judge's own client.
	store *clientv3.Client

	// agents are those that run, and contenders the two of them that want the lock.
	agents, contenders []*agent
	// serial makes each value that is written differ from all before.
	serial int
}

// Main is the area cilium.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	common := options.Parse(nil)

	// A client of etcd waits for a connection as long as its context lasts.
	ctx, cancel := context.WithTimeout(ctx, process.Patient(4*time.Minute))
	defer cancel()
	r := &run{ctx: ctx, dir: must.Get(os.MkdirTemp(process.TempDir(), "cilium-")), meridian: common.Meridian}
	defer process.Discard(r.dir)

	members := cluster.Options{Binary: r.meridian, Dir: filepath.Join(r.dir, "members"), Direct: true}
	isMeridian := strings.Contains(strings.ToLower(must.Get(process.Run(ctx, r.meridian, "--version"))), "meridian")
	if isMeridian {
		database := must.Get(postgres.Start(ctx, postgres.Options{Nodes: 1}))
		defer database.Stop()
		archive := filepath.Join(r.dir, "archive")
		must.Do(os.Mkdir(archive, 0o755))
		members.Journal, members.Args = database.URL(), []string{"--archive=file://" + archive}
	}
	r.cluster = must.Get(cluster.Start(members))
	defer r.cluster.Stop()
	r.store = must.Get(clientv3.New(clientv3.Config{Context: ctx, Endpoints: r.cluster.Endpoints(), Logger: zap.NewNop()}))
	defer r.store.Close()
	defer r.killAgents()

	r.take("the start", r.begin)
	// A watch is on one member, so only the death of each is sure to break it.
	for _, m := range r.cluster.Members {
		r.take("the death of the leader "+m.Name, func() { r.failOver(m) })
	}
	if isMeridian {
		r.take("the rollback", r.rollBack)
	}
	r.take("the death of the lock's holder", r.killHolder)
	return nil
}

// take runs a step, and then all checks.
func (r *run) take(name string, step func()) {
	began := time.Now()
	if err := must.Try(func() { step(); r.check() }); err != nil {
		must.Do(fmt.Errorf("%s: %w", name, err))
	}
	log.Printf("%s: all agents work after %.0f s", name, time.Since(began).Seconds())
}

func (r *run) newValue() string {
	r.serial++
	return fmt.Sprint("value-", r.serial)
}

// await repeats a step until it passes, or an agent exits. The error says how the step last failed.
func (r *run) await(what string, step func(context.Context)) {
	var needed []*process.Process
	for _, a := range r.agents {
		needed = append(needed, a.Process)
	}
	must.Do(process.Await(r.ctx, waitLimit, what, func(ctx context.Context) (bool, string) {
		err := must.Try(func() { step(ctx) })
		return err == nil, fmt.Sprint(err)
	}, needed...))
}

// expect is an error unless something holds.
func expect(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}
