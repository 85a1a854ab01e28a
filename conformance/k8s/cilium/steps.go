package cilium

import (
	"context"
	"fmt"
	"log"
	"maps"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	identitiesPrefix = statePrefix + "identities/v1/id/"
	// identities take three pages of Cilium's list.
	identities = 600

	churnPrefix = statePrefix + "ip/v1/"
	churnPause  = 20 * time.Millisecond
	churnLimit  = 10 * time.Second
)

var archivedRevision = regexp.MustCompile(`(?m)^meridian_archive_revision (\S+)$`)

func identity(number int) string { return fmt.Sprint(identitiesPrefix, number) }

func (r *run) begin() {
	for number := range identities {
		must.Get(r.store.Put(r.ctx, identity(number), r.newValue()))
	}

	config := "endpoints:\n"
	for _, endpoint := range r.cluster.Endpoints() {
		config += "- http://" + endpoint + "\n"
	}
	must.Do(os.WriteFile(r.configPath(), []byte(config), 0o644))
	must.Do(os.WriteFile(r.ledgerPath(), nil, 0o644))
	for _, name := range []string{"first", "second"} {
		r.contenders = append(r.contenders, r.startAgent(name, "-ledger", r.ledgerPath()))
	}
}

// whileChurning runs a step while keys are created, and every other one is deleted again. No later write hides an event that a watcher
// has missed, except the creation of a key that is deleted.
func (r *run) whileChurning(step func()) {
	ctx, stop := context.WithCancel(r.ctx)
	done := make(chan struct{})
	defer func() { stop(); <-done }()

	prefix := churnPrefix + r.newValue() + "/"
	go func() {
		defer close(done)
		for i := 0; ctx.Err() == nil; i++ {
			ops := []clientv3.Op{clientv3.OpPut(fmt.Sprint(prefix, i), "address")}
			if i%2 == 1 {
				ops = append(ops, clientv3.OpDelete(fmt.Sprint(prefix, i-1)))
			}
			attempt, cancel := context.WithTimeout(ctx, churnLimit)
			// The views are compared with the store, so the outcome does not matter.
			_, _ = r.store.Txn(attempt).Then(ops...).Commit()
			cancel()
			process.Pause(ctx, churnPause)
		}
	}()

	awaitMore := func() {
		before := -1
		r.await("keys to be written", func(ctx context.Context) {
			count := len(r.contents(ctx, prefix))
			if before < 0 {
				before = count
			}
			must.Do(expect(count >= before+10, "%d were", count-before))
		})
	}
	awaitMore()
	step()
	awaitMore()
}

// failOver makes a member the leader, and kills it. The agents must work without it, and keep their leases.
func (r *run) failOver(victim *cluster.Member) {
	r.await(victim.Name+" to lead", func(ctx context.Context) {
		if leader := must.Get(r.cluster.Leader(ctx)); leader != victim {
			must.Do(r.cluster.HandOver(ctx, leader, victim))
			must.Do(fmt.Errorf("%s has led", leader.Name))
		}
	})
	before := r.leases()

	r.whileChurning(func() {
		victim.Kill()
		must.Get(r.cluster.NextLeader(r.ctx, victim))
	})
	r.awaitRenewals(before)
	r.check()
	after := r.leases()
	must.Do(expect(maps.Equal(before, after), "the nodes had the leases %v, and now have %v", before, after))

	must.Do(victim.Restart())
}

// rollBack goes to a moment that contradicts all that the agents remember: the other contender held the lock, identities and a
// node differed, one agent had not started, and another one still lived.
func (r *run) rollBack() {
	departed := r.startAgent("departed")
	// An archive has no moment before its first checkpoint.
	r.awaitArchive()
	r.awaitHolder(nil)
	want := r.contents(r.ctx, identitiesPrefix)
	moment := r.revision()

	lease := r.awaitPublished(departed)
	r.killAgent(departed)
	must.Get(r.store.Revoke(r.ctx, lease))
	late := r.startAgent("late")
	must.Get(r.store.Txn(r.ctx).Then(clientv3.OpDelete(identity(0)), clientv3.OpPut(identity(1), r.newValue()),
		clientv3.OpPut(identity(identities), r.newValue())).Commit())
	early := r.agents[0]
	publishedAtMoment := early.published
	r.publish(early)
	r.checkLock()
	r.checkViews()
	r.awaitArchive()

	r.whileChurning(func() {
		said := must.Get(process.Run(r.ctx, r.meridian, "rollback", "--endpoints", strings.Join(r.cluster.Endpoints(), ","),
			"--revision", fmt.Sprint(moment), "--yes"))
		log.Printf("meridian rollback:\n%s", said)
		must.Do(expect(r.contents(r.ctx, departed.key())[departed.key()] == departed.published, "%s is not back", departed.key()))
	})
	must.Do(compare("the store", r.contents(r.ctx, identitiesPrefix), want))

	// The late agent finds that its lease is gone, and writes its node again. The early one keeps its lease, so it notices nothing, and
	// its node stays as it was at the moment. Nobody renews the lease of the departed one.
	r.awaitPublished(late)
	early.published = publishedAtMoment
	r.awaitRenewals(r.leases())
	r.awaitGone(departed)
	r.awaitPublished(early)
}

// killHolder shows that leases still end: the node of a dead agent goes, and its lock passes on.
func (r *run) killHolder() {
	holder := r.awaitHolder(nil)
	r.killAgent(holder)
	r.noteDeath(holder)
	r.awaitHolder(holder)
	r.awaitGone(holder)
}

func (r *run) awaitGone(dead *agent) {
	r.await("the node of "+dead.Name+" to go", func(ctx context.Context) {
		must.Do(expect(len(r.contents(ctx, dead.key())) == 0, "it is there"))
	})
}

func (r *run) revision() int64 { return must.Get(r.store.Get(r.ctx, guardedKey)).Header.Revision }

// awaitArchive waits until the archive, which the leader writes, has the present revision.
func (r *run) awaitArchive() {
	present := r.revision()
	r.await("the archive to catch up", func(ctx context.Context) {
		leader := must.Get(r.cluster.Leader(ctx))
		found := archivedRevision.FindStringSubmatch(must.Get(leader.Metrics(ctx)))
		must.Do(expect(found != nil, "there is no metric of its revision"))
		archived := must.Get(strconv.ParseFloat(found[1], 64))
		must.Do(expect(archived >= float64(present), "it has revision %s of %d", found[1], present))
	})
}
