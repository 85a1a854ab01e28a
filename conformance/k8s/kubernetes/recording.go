package kubernetes

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"conformance/harness/process"
)

// seen is one event of a watch.
type seen struct {
	revision int64
	key      string
	kind     watch.EventType
	written  bool
	at       time.Time
}

// recording is everything one raw watch delivered, from one revision on. A watch that ends is taken
// up again where it stood, as every Kubernetes client does.
type recording struct {
	began    time.Time
	mu       sync.Mutex
	events   []seen
	at       int64
	problems findings
	// leaderless are the ends of the watch because the store had no leader.
	leaderless incidents
}

// follow watches until ctx ends.
func (r *recording) follow(ctx context.Context,
	open func(context.Context, metav1.ListOptions) (watch.Interface, error)) {
	for ; ctx.Err() == nil; process.Pause(ctx, 100*time.Millisecond) {
		from := strconv.FormatInt(r.position(), 10)
		stream, err := open(ctx, metav1.ListOptions{ResourceVersion: from, AllowWatchBookmarks: true})
		if err != nil {
			continue
		}
		for event := range stream.ResultChan() {
			r.take(event)
		}
		stream.Stop()
	}
}

// take records one event and checks its order.
func (r *recording) take(event watch.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if status, ok := event.Object.(*metav1.Status); ok && strings.HasSuffix(status.Message, noLeader) {
		now := time.Now()
		r.leaderless.add(now, now, status.Message)
		return
	}
	object, ok := event.Object.(metav1.Object)
	if !ok {
		r.problems.add("%s %v", event.Type, event.Object)
		return
	}
	revision := revisionOf(object)
	if revision < r.at || revision == r.at && event.Type != watch.Bookmark {
		r.problems.add("%s %s at %d after %d", event.Type, keyOf(object), revision, r.at)
	}
	r.at = max(r.at, revision)
	if event.Type != watch.Bookmark {
		r.events = append(r.events, seen{revision, keyOf(object), event.Type,
			object.GetLabels()[ledgerLabel] != "", time.Now()})
	}
}

// position is the revision of the last delivered event.
func (r *recording) position() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.at
}

func (r *recording) delivered() []seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events)
}

// judge checks the events against the ledger: exactly one of the right type for each acknowledged write after from and for each
// deletion, and no others. The watch may have ended for lack of a leader only while the journal was unavailable.
func (r *recording) judge(l *ledger, from int64, outages []*outage) findings {
	events := r.delivered()
	l.mu.Lock()
	defer l.mu.Unlock()
	_, unexplained := r.leaderless.split(ofJournal(outages))
	wrong := slices.Concat(r.problems, unexplained)
	found := map[int64]bool{}
	deleted := map[string]int{}
	for _, e := range events {
		if !e.written {
			continue
		}
		if e.kind == watch.Deleted {
			deleted[e.key]++
			continue
		}
		found[e.revision] = true
		if want, acked := l.acked[e.revision]; acked && want != (entry{e.key, e.kind}) {
			wrong.add("%d: %s %s, written as %s %s", e.revision, e.kind, e.key, want.kind, want.key)
		} else if !acked && l.keys[e.key].doubt == "" {
			wrong.add("%d: %s %s was never written", e.revision, e.kind, e.key)
		}
	}
	for revision, e := range l.acked {
		if revision > from && !found[revision] {
			wrong.add("%d: %s %s was not delivered", revision, e.kind, e.key)
		}
	}
	for key, state := range l.keys {
		if state.removed && deleted[key] != 1 {
			wrong.add("deletion of %s delivered %d times", key, deleted[key])
		}
	}
	for key, times := range deleted {
		if state := l.keys[key]; !state.removed && (state.doubt != watch.Deleted || times > 1) {
			wrong.add("%s delivered as deleted and never was", key)
		}
	}
	return wrong
}
