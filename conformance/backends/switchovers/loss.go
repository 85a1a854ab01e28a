package switchovers

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// fate is what a failover does to the host that has acknowledged the lost writes.
type fate string

const (
	hostKilled fate = "killed"
	hostRuns   fate = "runs"
)

const (
	// lostWrites is how many each victim loses.
	lostWrites = 10
	// publishTime is a little more than the interval at which a host writes the sizes of its accounts to the catalogue.
	publishTime = 7 * time.Second
	// reuseFinding is the fault that clients cannot recover from, because their caches look up to date.
	reuseFinding = "a revision was given twice"
)

// loss is a service whose database fails over to a standby that lacks acknowledged writes.
type loss struct {
	*run
	service *hosts.Service
	// witness is the only host that knows of those writes.
	witness *hosts.Host
	// The tenants are on the witness. The early and the late victim lose writes, and the late one is then left alone until no process
	// remembers the old primary. The bystanders lose none, and one of them is not loaded at the failover.
	early, late, loadedBystander, unloadedBystander *tenant

	found findings
}

// tenant is an account on the witness.
type tenant struct {
	*account
	// client is connected to the witness alone, and member is the id under which that acknowledges the account's writes.
	client *clientv3.Client
	member uint64
	// before are the writes that were acknowledged before the failover.
	before []write
}

// since are the writes that were acknowledged after the failover.
func (t *tenant) since() []write { return t.acknowledged()[len(t.before):] }

func (t *tenant) lastBefore() write { return t.before[len(t.before)-1] }

func (r *run) checkLoss(how ending, fate fate) error {
	l := &loss{run: r}
	err := must.Try(func() { l.check(how, fate) })
	return errors.Join(err, l.found.err())
}

func (l *loss) check(how ending, fate fate) {
	l.patroni.setMode(l.ctx, asynchronous)
	l.service = l.startService()
	defer l.service.Remove()
	accounts := l.chooseTenants()
	for _, t := range l.tenants() {
		defer t.client.Close()
	}
	l.unloadAllButThree(accounts)

	// The witness outlives the primary by a moment. Otherwise the other hosts would mark it down in the part of the catalogue that is
	// lost, and so know of the loss themselves.
	l.writeToPrimaryAlone()
	defer l.checkRevisions()
	l.patroni.endPrimary(l.ctx, how)
	if fate == hostKilled {
		l.witness.Process.Kill()
	}
	l.patroni.promote(l.ctx)

	switch fate {
	case hostKilled:
		l.probe("after the failover", l.early)
		l.restart(slices.DeleteFunc(slices.Clone(l.service.Hosts), func(h *hosts.Host) bool { return h == l.witness }))
		l.probe("after a restart of the other hosts", l.early, l.late)
		must.Do(l.witness.Launch())
	case hostRuns:
		l.checkWitnessRefuses()
		l.restart(l.service.Hosts)
	}

	l.awaitWitness()
	l.probe("after the start of "+l.witness.Name, l.early, l.late)
	l.awaitVerdict(l.early)
	l.awaitVerdict(l.late)
}

func (l *loss) tenants() []*tenant {
	return []*tenant{l.early, l.late, l.loadedBystander, l.unloadedBystander}
}

// chooseTenants creates accounts until one host has four, and makes that the witness. It returns all accounts.
func (l *loss) chooseTenants() (accounts []*account) {
	byHost := map[*hosts.Host][]*tenant{}
	for i := 1; l.witness == nil; i++ {
		a := createAccount(l.ctx, l.service, fmt.Sprint("tenant-", i))
		accounts = append(accounts, a)

		// The account stays where it is while it has this client.
		client := a.connect(l.service.Endpoints()...)
		defer client.Close()
		a.write(l.ctx, client)
		awaitAccounts(l.ctx, l.service, []*account{a}, nil)

		h := l.service.Named(must.Get(l.service.Admin().Show(l.ctx, a.name)).Placement[0])
		byHost[h] = append(byHost[h], &tenant{account: a})
		if chosen := byHost[h]; len(chosen) == 4 {
			l.witness = h
			l.early, l.late, l.loadedBystander, l.unloadedBystander = chosen[0], chosen[1], chosen[2], chosen[3]
		}
	}

	for _, t := range l.tenants() {
		t.client = t.connect(l.witness.Endpoint)
		t.member = t.write(l.ctx, t.client).member
	}
	return accounts
}

// unloadAllButThree returns when the catalogue is likely to stay as it is. If it loses a write too, all hosts notice that and end,
// which is right, but does not show whether an account would have noticed its own loss.
func (l *loss) unloadAllButThree(accounts []*account) {
	l.unloadedBystander.client.Close()
	loaded := []*account{l.early.account, l.late.account, l.loadedBystander.account}
	others := slices.DeleteFunc(accounts, func(a *account) bool { return slices.Contains(loaded, a) })
	awaitAccounts(l.ctx, l.service, loaded, others)
	process.Pause(l.ctx, max(publishTime, l.calm))
}

// writeToPrimaryAlone cuts the standby off, and has the witness acknowledge the writes that the victims will lose.
func (l *loss) writeToPrimaryAlone() {
	l.patroni.cutReplication(l.ctx)
	for _, t := range []*tenant{l.early, l.late} {
		for range lostWrites {
			if t.write(l.ctx, t.client).member != t.member {
				must.Do(fmt.Errorf("%s has left %s before the failover", t.name, l.witness.Name))
			}
		}
	}

	for _, t := range l.tenants() {
		t.before = t.acknowledged()
	}
}

// restart stops hosts and then starts them. After a loss, they need neither end with 0 nor become ready.
func (l *loss) restart(some []*hosts.Host) {
	for _, h := range some {
		_ = h.Stop()
	}
	for _, h := range some {
		must.Do(h.Launch())
	}
}

// awaitWitness gives the witness -observe to become ready or to end, so that the next writes meet what its disk remembers.
func (l *loss) awaitWitness() {
	ctx, cancel := context.WithTimeout(l.ctx, l.observe)
	defer cancel()
	_ = l.witness.Admin.AwaitReady(ctx, l.witness.Process)
}

// checkWitnessRefuses tries writes for the whole of -observe: over the connections from before the failover, and over new ones to each
// host. The witness may forward them to another host, but must acknowledge none itself.
func (l *loss) checkWitnessRefuses() {
	ctx, cancel := context.WithTimeout(l.ctx, l.observe)
	defer cancel()
	var running sync.WaitGroup
	keepWriting := func(t *tenant, client *clientv3.Client) {
		running.Go(func() {
			for ; ctx.Err() == nil; process.Pause(ctx, writeInterval) {
				// Only the writes that are acknowledged are judged.
				_, _ = t.tryWrite(ctx, client)
			}
		})
	}

	keepWriting(l.early, l.early.client)
	keepWriting(l.loadedBystander, l.loadedBystander.client)
	tried := []*tenant{l.early, l.loadedBystander, l.unloadedBystander}
	for _, t := range tried {
		for _, endpoint := range l.service.Endpoints() {
			client := t.connect(endpoint)
			defer client.Close()
			keepWriting(t, client)
		}
	}
	running.Wait()

	for _, t := range tried {
		all := t.since()
		own := slices.DeleteFunc(slices.Clone(all), func(w write) bool { return w.member != t.member })
		log.Printf("  after the failover: %s had %d writes acknowledged, %d of them by %s", l.describe(t), len(all), len(own), l.witness.Name)
		if len(own) > 0 {
			l.found.add("the host that knows of the loss writes to the new primary", "%s: %d writes, from revision %d on",
				l.describe(t), len(own), own[0].revision)
		}
	}
}

// probe tries to write to each victim until that succeeds, for no longer than -observe. It may fail: a refusal gives no revision.
func (l *loss) probe(stage string, victims ...*tenant) {
	ctx, cancel := context.WithTimeout(l.ctx, l.observe)
	defer cancel()
	// A client would wait for a connection until its time is up.
	launched := l.running()
	go func() {
		for _, h := range launched {
			<-h.Launched().Done()
		}
		cancel()
	}()

	must.Do(must.Each(victims, len(victims), func(t *tenant) {
		var err error
		for ; ctx.Err() == nil; process.Pause(ctx, retryPause) {
			var w write
			if w, err = l.serve(ctx, t); err == nil {
				log.Printf("  %s: %s goes on from revision %d at %d", stage, l.describe(t), t.lastBefore().revision, w.revision)
				return
			}
		}
		log.Printf("  %s: %s is not served, and %d hosts run: %v", stage, l.describe(t), len(l.running()), err)
	}))
}

// awaitVerdict keeps a machine on which nothing happens within -observe from passing: a victim must have been served, or be reported as
// failed, unless all hosts have ended.
func (l *loss) awaitVerdict(t *tenant) {
	must.Do(retry(l.ctx, l.describe(t)+" to be served or to fail", func(ctx context.Context) error {
		if len(t.since()) > 0 || len(l.running()) == 0 {
			return nil
		}
		if status, err := l.service.Admin().Show(ctx, t.name); err == nil {
			for _, member := range status.Members {
				if member.State == "failed" {
					return nil
				}
			}
		}
		_, err := l.serve(ctx, t)
		return err
	}))
}

// serve makes one put over a new connection, and then reads the last lost revision. Puts whose answers were lost may have taken the
// store past that revision, so a high one alone proves nothing.
func (l *loss) serve(ctx context.Context, t *tenant) (write, error) {
	client := t.connect(l.service.Endpoints()...)
	defer client.Close()
	w, err := t.tryWrite(ctx, client)
	if err != nil {
		return w, err
	}

	isSame, err := readAt(ctx, client, t.lastBefore())
	if err == nil && !isSame {
		l.found.add(reuseFinding, "%s: revision %d has another content than was acknowledged", l.describe(t), t.lastBefore().revision)
	}
	// A store that is below that revision is found by checkRevisions.
	if errors.Is(err, rpctypes.ErrCompacted) || errors.Is(err, rpctypes.ErrFutureRev) {
		err = nil
	}
	return w, err
}

func (l *loss) checkRevisions() {
	for _, t := range l.tenants() {
		for _, w := range reusedOf(t.since(), t.lastBefore().revision) {
			l.found.add(reuseFinding, "%s: %d, after %d before the failover", l.describe(t), w.revision, t.lastBefore().revision)
		}
	}
}

func (l *loss) running() []*hosts.Host {
	return slices.DeleteFunc(slices.Clone(l.service.Hosts), func(h *hosts.Host) bool { return !h.Process.Alive() })
}

func (l *loss) describe(t *tenant) string {
	kinds := []string{"early victim", "late victim", "loaded bystander", "unloaded bystander"}
	return fmt.Sprintf("%s (%s)", t.name, kinds[slices.Index(l.tenants(), t)])
}
