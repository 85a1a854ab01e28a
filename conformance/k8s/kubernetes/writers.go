package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"golang.org/x/sync/errgroup"

	"conformance/harness/must"
	"conformance/harness/process"
)

// createObjects makes the first load with sixteen writers over both servers.
func (r *run) createObjects() {
	began := time.Now()
	group, ctx := errgroup.WithContext(r.ctx)
	group.SetLimit(16)
	for i := range r.objects {
		group.Go(func() error {
			return r.ledger.create(ctx, r.servers()[i%2],
				fmt.Sprintf("load-%d/object-%04d", i%loadNamespaces, i))
		})
	}
	must.Do(group.Wait())
	r.check(true, fmt.Sprintf("%d objects created", r.objects), "%.0f a second",
		float64(r.objects)/time.Since(began).Seconds())
	r.checkListed("after the first load")
}

// checkListed checks full lists of both servers against the ledger.
func (r *run) checkListed(when string) {
	for _, s := range r.servers() {
		list := must.Get(s.CoreV1().ConfigMaps("").List(r.ctx,
			metav1.ListOptions{LabelSelector: ledgerLabel}))
		r.sound(r.ledger.compare(revisionsOf(list)), s.name+" list holds what was acknowledged, "+when,
			"%d objects", len(list.Items))
	}
}

// writers create, update and delete keys of their own in the background until they are stopped. After an
// error they go on with a new key, since the outcome of the old one is not known.
type writers struct {
	group    sync.WaitGroup
	stopping atomic.Bool
	written  atomic.Int64
	failures incidents
}

func (r *run) startWriters(prefix string) *writers {
	w := &writers{}
	// It is part of names, which have no spaces.
	prefix = strings.ReplaceAll(prefix, " ", "-")
	for n := range 4 {
		key := func(i int) string { return fmt.Sprintf("load-%d/%s-%d-%05d", n, prefix, n, i) }
		w.group.Go(func() {
			for i := 0; !w.stopping.Load(); i++ {
				old := ""
				if i%5 == 4 {
					old = key(i - 3)
				}
				if err := w.write(r, r.servers()[n%2], key(i), old); err != nil {
					w.failures.add(time.Now(), time.Now(), key(i)+": "+err.Error())
					process.Pause(r.ctx, 100*time.Millisecond)
				}
				process.Pause(r.ctx, 5*time.Millisecond)
			}
		})
	}
	return w
}

// write creates and updates a key, and deletes an older one if it is named.
func (w *writers) write(r *run, s *apiServer, key, old string) error {
	ctx, cancel := context.WithTimeout(r.ctx, process.Patient(requestLimit))
	defer cancel()
	if err := r.ledger.create(ctx, s, key); err != nil {
		return err
	}
	w.written.Add(1)
	if err := r.ledger.update(ctx, s, key); err != nil {
		return err
	}
	w.written.Add(1)
	return r.ledger.remove(ctx, s, old)
}

// stop waits for the writers' last answers and gives their errors; it may be called again.
func (w *writers) stop() findings {
	w.stopping.Store(true)
	w.group.Wait()
	_, failures := w.failures.split(nil)
	return failures
}

// awaitWrites waits until the writers have made n more writes.
func (r *run) awaitWrites(w *writers, n int64) {
	resumed := w.written.Load() + n
	must.Do(process.Await(r.ctx, time.Minute, fmt.Sprintf("%d more writes by the writers", n),
		func(context.Context) (bool, string) {
			written := w.written.Load()
			return written >= resumed, fmt.Sprintf("%d of %d", written, resumed)
		}))
}

// besideWrites does something while writers are at work, none of whose writes may fail.
func (r *run) besideWrites(what string, do func()) {
	w := r.startWriters(what)
	defer w.stop()
	do()
	failures := w.stop()
	r.check(len(failures) == 0 && w.written.Load() > 0, "writes go on beside "+what,
		"%d acknowledged, failed: %v", w.written.Load(), failures)
}
