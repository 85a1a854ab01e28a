package cilium

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/must"
)

// ledgerPath is the file in which a contender notes "+NAME" once it has the lock, and "-NAME" once it no longer believes so.
func (r *run) ledgerPath() string { return filepath.Join(r.dir, "ledger") }

// readLedger returns the present holder, if there is one, and an error if two have ever overlapped.
func (r *run) readLedger() (holder string, overlap error) {
	for _, entry := range strings.Fields(string(must.Get(os.ReadFile(r.ledgerPath())))) {
		name, begins := strings.CutPrefix(entry, "+")
		if !begins {
			holder = ""
			continue
		}
		if err := expect(holder == "", "%s got the lock while %s held it", name, holder); err != nil {
			return "", err
		}
		holder = name
	}
	return holder, nil
}

// noteDeath ends the hold of an agent that can no longer say so.
func (r *run) noteDeath(a *agent) {
	ledger := must.Get(os.OpenFile(r.ledgerPath(), os.O_APPEND|os.O_WRONLY, 0))
	defer ledger.Close()
	must.Get(ledger.WriteString("-" + a.Name + "\n"))
}

// awaitHolder waits until all contenders have a key, and one other than the given agent holds the lock. The store must agree with
// the holder, and accept a write on the condition that it has the lock.
func (r *run) awaitHolder(than *agent) (holder *agent) {
	var overlap error
	r.await("a holder of the lock", func(ctx context.Context) {
		var name string
		if name, overlap = r.readLedger(); overlap != nil {
			return
		}
		at := slices.IndexFunc(r.contenders, func(a *agent) bool { return a.Name == name && a != than })
		must.Do(expect(at >= 0, "the holder is %q", name))
		holder = r.contenders[at]

		keys := must.Get(r.store.Get(ctx, lockPrefix, clientv3.WithPrefix())).Count
		must.Do(expect(keys == int64(len(r.contenders)), "the lock has %d keys", keys))
		value := r.newValue()
		holder.post(ctx, "/guarded/"+value)
		stored := r.contents(ctx, guardedKey)[guardedKey]
		must.Do(expect(stored == value, "%s has written %q, but the store has %q", name, value, stored))
	})
	must.Do(overlap)
	return holder
}

// checkLock hands the lock over, which shows that the waiting contender still hears of the store's changes.
func (r *run) checkLock() {
	holder := r.awaitHolder(nil)
	if len(r.contenders) > 1 {
		holder.post(r.ctx, "/release")
		r.awaitHolder(holder)
	}
}
