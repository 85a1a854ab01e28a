package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"conformance/harness/must"
	"conformance/harness/process"
)

const expiringEvents = 10

// makeEvents makes events, which live on leases of the store, and follows them to their end.
func (r *run) makeEvents() {
	events := r.plain.CoreV1().Events("play")
	list := must.Get(events.List(r.ctx, metav1.ListOptions{}))
	r.events = &recording{at: revisionOf(&metav1.ObjectMeta{ResourceVersion: list.ResourceVersion}),
		began: time.Now()}
	go r.events.follow(r.ctx, events.Watch)
	for i := range expiringEvents {
		event := &corev1.Event{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("expiring-%d", i),
			Namespace: "play"},
			InvolvedObject: corev1.ObjectReference{Kind: "ConfigMap", Namespace: "play", Name: "any"},
			Reason:         "Conformance", Type: corev1.EventTypeNormal, Message: "lives on a lease"}
		must.Get(r.servers()[i%2].CoreV1().Events("play").Create(r.ctx, event, metav1.CreateOptions{}))
	}
	r.checkEvents("are there when made")
}

func (r *run) checkEvents(when string) {
	list := must.Get(r.plain.CoreV1().Events("play").List(r.ctx, metav1.ListOptions{}))
	// A machine may be so slow that their time is over.
	over := time.Since(r.events.began) >= r.eventTTL
	r.check(len(list.Items) == expiringEvents || over, "events "+when,
		"%d of %d, their time is over: %v", len(list.Items),
		expiringEvents, over)
}

// eventsExpire waits for the end of every event, and checks that none ended early.
func (r *run) eventsExpire() {
	ended := map[string]int{}
	var first time.Time
	r.eventually(r.eventTTL+time.Minute, "events expire", func(ctx context.Context) error {
		list, err := r.plain.CoreV1().Events("play").List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		clear(ended)
		for _, e := range r.events.delivered() {
			if e.kind == watch.Deleted {
				if len(ended) == 0 {
					first = e.at
				}
				ended[e.key]++
			}
		}
		if len(list.Items) > 0 || len(ended) < expiringEvents {
			return fmt.Errorf("%d left, end of %d seen", len(list.Items), len(ended))
		}
		return nil
	})
	var twice findings
	for key, times := range ended {
		if times != 1 {
			twice.add("%s %d times", key, times)
		}
	}
	r.sound(twice, "end of each event is seen once", "%d events", len(ended))
	lived := first.Sub(r.events.began)
	r.check(lived >= r.eventTTL, "no event ends before its time", "first after %.1f s, TTL %s",
		lived.Seconds(), r.eventTTL)
}

// handOver runs two candidates for one lease: the second leads only after the first has released it.
func (r *run) handOver() {
	first, release := r.candidate(r.cached)
	defer release()
	r.eventually(20*time.Second, "a candidate leads by lease", leads(first))
	second, leave := r.candidate(r.plain)
	defer leave()
	process.Pause(r.ctx, 2*time.Second)
	r.check(first.IsLeader() && !second.IsLeader(), "a second candidate waits", "%s leads",
		first.GetLeader())
	release()
	r.eventually(20*time.Second, "leadership passes by lease from one candidate to the other",
		leads(second))
}

func leads(elector *leaderelection.LeaderElector) func(context.Context) error {
	return func(context.Context) error {
		if !elector.IsLeader() {
			return fmt.Errorf("%q leads", elector.GetLeader())
		}
		return nil
	}
}

// candidate campaigns until it is canceled.
func (r *run) candidate(s *apiServer) (*leaderelection.LeaderElector, context.CancelFunc) {
	// A request that has begun comes to its end: one given up by its client would be
	// counted by the API server as an error of the store.
	client := s.with(func(request *http.Request) *http.Request {
		return request.WithContext(context.WithoutCancel(request.Context()))
	})
	elector := must.Get(leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{LeaseMeta: metav1.ObjectMeta{Namespace: "play", Name: "office"},
			Client: client.CoordinationV1(), LockConfig: resourcelock.ResourceLockConfig{Identity: s.name}},
		// The lease is released rather than left to expire.
		LeaseDuration: 5 * time.Minute, RenewDeadline: 4 * time.Minute, RetryPeriod: 300 * time.Millisecond,
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) {},
			OnStoppedLeading: func() {}},
	}))
	ctx, release := context.WithCancel(r.ctx)
	go elector.Run(ctx)
	return elector, release
}
