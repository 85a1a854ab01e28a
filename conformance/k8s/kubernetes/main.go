// Package kubernetes runs a real Kubernetes control plane on an etcd-compatible store and judges
// whether anything above the store could tell it from etcd: it drives two API servers (one with its
// watch cache, one without) and the controllers with the official Go client and kubectl, kills the
// store, freezes it, takes it away and restarts it under load.
package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
)

// settings select the kind and size of a run.
type settings struct {
	// binary is the store's; bin has the programs of the control plane.
	binary, bin string
	// kind is alone, moving or clustered; journal is the backend of a cluster.
	kind    trait
	journal string
	// quick is a run with kube-apiserver alone: no controllers, no scheduler, no nodes, no kubectl.
	quick                    bool
	objects, nodes, restarts int
	// away is how long the store is frozen, and how long it is stopped.
	away time.Duration
	// interval is that of the API servers' compaction, eventTTL is how long events live.
	interval, eventTTL time.Duration
}

// Main is the area kubernetes. With -account the store is an account of three hosts, which moves between them.
func Main(ctx context.Context) error { return conduct(ctx, alone, "") }

// Move is the area kubernetes-move: the control plane begins on etcd, and its store moves to Meridian and back.
func Move(ctx context.Context) error { return conduct(ctx, moving, "") }

// OnPostgres is the area postgres-kubernetes: three members, the leader killed, PostgreSQL failed over.
func OnPostgres(ctx context.Context) error { return conduct(ctx, clustered, onPostgres) }

// OnCosmos is the area cosmos-kubernetes: the same on an emulated account.
func OnCosmos(ctx context.Context) error { return conduct(ctx, clustered, onCosmos) }

// OnBucket is the area bucket-kubernetes: the same on SeaweedFS with 20 ms of latency, which is killed and started again.
func OnBucket(ctx context.Context) error { return conduct(ctx, clustered, onBucket) }

// conduct runs everything once; every child is gone when it returns.
func conduct(ctx context.Context, kind trait, journal string) error {
	common := options.Parse(nil)
	s := settings{binary: common.Meridian, bin: filepath.Join(options.Root(), "bin"), kind: kind, journal: journal,
		objects: 500, nodes: 3, restarts: 3,
		away: 20 * time.Second, interval: time.Minute, eventTTL: 20 * time.Second}
	if common.Quick {
		s.quick, s.objects, s.nodes, s.restarts = true, 200, 0, 1
		s.away, s.interval, s.eventTTL = 5*time.Second, 20*time.Second, 5*time.Minute
	}
	if options.InAccount() {
		s.kind = hosted
	}
	if journal != "" && filepath.Base(s.binary) == "etcd" {
		s.journal = onEtcd
	}
	r := &run{settings: s, ledger: newLedger(), began: time.Now(), cached: &apiServer{name: "cached"},
		plain: &apiServer{name: "plain"}, sealed: &apiServer{name: "sealed"}}
	r.ctx, r.cancel = context.WithCancel(ctx)
	err := must.Try(r.prepare)
	if err == nil {
		fmt.Printf("store %s %s\nlogs  %s\n", s.binary, s.journal, r.dir)
		r.performAll()
	}
	return errors.Join(err, must.Try(r.close), r.conclude())
}

// trait selects the kinds of run that include a phase, and its relation to other phases.
type trait int

const (
	// alone is a run on a store of one process, moving one whose store moves from etcd and back, clustered one on three members.
	alone trait = 1 << iota
	moving
	clustered
	// hosted is a run on an account of three hosts.
	hosted
	// repaired is a run on three members whose database loses entries.
	repaired
	// rolledBack is a run on a store with an archive, which is taken back in time.
	rolledBack
	// vital marks a phase after whose failure nothing else makes sense.
	vital
	// whole marks phases that are slow or need more than kube-apiserver. A quick run omits them.
	whole
	always = alone | moving | clustered | hosted
	// steady are the runs whose store stays the same program.
	steady = alone | clustered | hosted
)

// phases are the parts of all kinds of run, in their order.
var phases = []struct {
	name   string
	do     func(*run)
	traits trait
}{
	{"bootstrap", (*run).bootstrap, always | repaired | rolledBack | vital},
	{"access control", (*run).access, alone},
	{"create objects", (*run).createObjects, always | repaired | rolledBack | vital},
	{"failover, repair --keep=database", failOverAndRepair("database", "127.0.0.2"), repaired | vital},
	{"failover, repair --keep=member", failOverAndRepair("member", "127.0.0.3"), repaired | vital},
	{"namespace deleted, rolled back, undone", (*run).rollBackDeletion, rolledBack | vital},
	{"store rolled back under controllers", (*run).rollBackUnderControllers, rolledBack | whole},
	{"one namespace rolled back under controllers, undone", (*run).rollBackOneNamespace, rolledBack | whole},
	{"pages while others write", (*run).pages, always},
	{"a page is held", (*run).holdPages, steady},
	{"resource versions", throughBoth((*run).resourceVersions), steady},
	{"streaming lists", throughBoth((*run).streamingLists), steady},
	{"patches", throughBoth((*run).patches), always},
	{"conflicts", throughBoth((*run).conflicts), always},
	{"server-side apply", throughBoth((*run).serverSideApply), always},
	{"kubectl", (*run).kubectlTour, steady | whole},
	{"deployment", (*run).deployment, always | whole},
	{"leadership by lease", (*run).handOver, steady},
	{"events on leases", (*run).makeEvents, steady},

	{"store killed under load", (*run).crash, alone | vital},
	{"leader killed under load", (*run).leaderKilled, clustered | vital},
	{"account moved under load", (*run).moveAccount, hosted | vital},
	{"host killed under load", (*run).hostKilled, hosted | vital},
	{"moved from etcd by its data directory", (*run).moveByDirectory, moving | vital},

	{"rollout and scale down", (*run).rollout, always | whole},
	{"custom resources", (*run).customResources, always | whole},
	{"moved back to etcd by a snapshot", (*run).moveBack, moving | vital},
	{"finalizers", throughBoth((*run).finalizers), always},
	{"collections", throughBoth((*run).collections), always},
	{"namespace deletion", (*run).namespaceDeletion, always | whole},
	{"events expire", (*run).eventsExpire, steady | whole},
	{"encryption at rest", (*run).encryption, steady | whole},

	{"store's certificates", (*run).certificates, alone},
	{"store restarted under load", (*run).restart, alone | vital},
	{"store frozen", (*run).freeze, alone | vital | whole},
	{"store away", (*run).absence, alone | vital | whole},
	{"database fails over under load", (*run).databaseFails, clustered | vital},
	{"moved from etcd by a snapshot", (*run).moveBySnapshot, moving | vital},

	{"controllers and scheduler come back", (*run).comeBack, always | whole},
	{"watches and informers", (*run).judgeWatches, always},
	{"metrics and probes", (*run).judgeMetrics, always},
	{"compaction under a paged list", (*run).compaction, steady},
	{"logs and resources", (*run).judgeLogs, always},
}

// throughBoth takes a step through each of the two API servers.
func throughBoth(step func(*run, *apiServer)) func(*run) {
	return func(r *run) {
		for _, s := range r.servers() {
			step(r, s)
		}
	}
}
