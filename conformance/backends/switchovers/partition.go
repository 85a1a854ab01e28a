package switchovers

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	// partitionTTL is Patroni's default.
	partitionTTL = 30 * time.Second
	// partitionInterval is that of the writes at each member, and of the polls of the standby.
	partitionInterval = 500 * time.Millisecond
)

// InPartition is the area patroni-partition, in which Meridian is Patroni's store.
//
// Three members reach their PostgreSQL, but not one another. Patroni's primary must keep its lease for as long as it lives. When it is
// killed, the lease must run out, so that the standby is promoted while the partition lasts.
func InPartition(ctx context.Context) (err error) {
	defer must.Return(&err)
	links := flag.String("links", "refusing", "what the links between the members are: refusing, silent, or whole as a control")
	common := options.Parse(nil)
	cut, isKnown := map[string]cluster.Cut{"refusing": cluster.Refused, "silent": cluster.Swallowed, "whole": cluster.Through}[*links]
	if !isKnown {
		return fmt.Errorf("-links is %q, and must be refusing, silent or whole", *links)
	}

	database := must.Get(hosts.StartDatabase(ctx, process.TempDir()))
	defer database.Stop()
	members := must.Get(cluster.Start(cluster.Options{Binary: common.Meridian, Journal: database.Journal("postgres")}))
	defer members.Stop()

	p := &patroni{store: members.Endpoints(), ttl: partitionTTL}
	err = must.Try(func() {
		p.start(ctx)
		failOverInPartition(ctx, p, members, cut)
	})
	return errors.Join(err, p.remove())
}

func failOverInPartition(ctx context.Context, p *patroni, members *cluster.Cluster, cut cluster.Cut) {
	store := must.Get(hosts.Connect(members.Endpoints(), nil))
	defer store.Close()
	before := readLeader(ctx, store)

	var writers sync.WaitGroup
	defer writers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, m := range members.Members {
		m.Cut(cut)
		defer m.Cut(cluster.Through)
		client := must.Get(hosts.Connect([]string{m.Endpoint}, nil))
		writers.Go(func() { keepWriting(ctx, client) })
	}

	// Only renewals during the partition can make the lease last this long.
	log.Printf("the primary must keep its lease of %v; %v", p.ttl, before)
	process.Pause(ctx, p.ttl*3/2)
	after := readLeader(ctx, store)
	if string(after.key.GetValue()) != p.primary.name || after.key.GetCreateRevision() != before.key.GetCreateRevision() {
		must.Do(fmt.Errorf("the living primary has lost its key: %v", after))
	}

	log.Printf("the primary is killed; %v", after)
	p.endPrimary(ctx, killed)
	began := time.Now()
	err := process.Await(ctx, p.ttl, "the standby to be promoted", func(ctx context.Context) (bool, string) {
		// Each poll makes Patroni query its PostgreSQL.
		process.Pause(ctx, partitionInterval)
		return p.standby.call(ctx, http.MethodGet, "/primary", "") == nil, "it is no primary"
	}, p.standby.process)
	if err != nil {
		must.Do(fmt.Errorf("%w; %v", err, readLeader(ctx, store)))
	}

	p.standby.awaitQuery(ctx, "to leave recovery", "SELECT NOT pg_is_in_recovery()")
	p.standby.execute(ctx, "CREATE TABLE promoted ()")
	log.Printf("the standby takes writes after %.0f s; %v", time.Since(began).Seconds(), readLeader(ctx, store))
}

// keepWriting gives a member a reason to claim the lead, until ctx ends. Then it closes the client.
func keepWriting(ctx context.Context, client *clientv3.Client) {
	defer client.Close()
	for ; ctx.Err() == nil; process.Pause(ctx, partitionInterval) {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		// Only Patroni is judged.
		_, _ = client.Put(attempt, "other", "")
		cancel()
	}
}

// leaderState is Patroni's leader key, or nil, and the store's term when it was read.
type leaderState struct {
	key  *mvccpb.KeyValue
	term uint64
}

func (s leaderState) String() string {
	return fmt.Sprintf("the leader key is %q since revision %d, and the store's term is %d", s.key.GetValue(), s.key.GetCreateRevision(), s.term)
}

func readLeader(ctx context.Context, store *clientv3.Client) (state leaderState) {
	must.Do(retry(ctx, "a read of the leader key", func(ctx context.Context) error {
		found, err := store.Get(ctx, leaderKey)
		if err != nil {
			return err
		}
		state.term = found.Header.RaftTerm
		if len(found.Kvs) > 0 {
			state.key = found.Kvs[0]
		}
		return nil
	}))
	return state
}
