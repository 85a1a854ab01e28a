package kubernetes

import (
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/scheme"

	"conformance/harness/must"
	"conformance/harness/process"
)

// pages reads paged lists through both servers while writers change the world between pages.
func (r *run) pages() {
	r.besideWrites("paged lists", func() {
		for _, s := range r.servers() {
			r.pagesOf(s)
		}
	})
	r.checkListed("after the paged lists")
}

func (r *run) pagesOf(s *apiServer) {
	maps := s.CoreV1().ConfigMaps("")
	joined, revisions, pages := map[string]int64{}, sets.New[string](), 0
	var wrong findings
	options := metav1.ListOptions{Limit: int64(r.objects / 12)}
	for ; pages == 0 || options.Continue != ""; pages++ {
		page := must.Get(maps.List(r.ctx, options))
		revisions.Insert(page.ResourceVersion)
		for key, revision := range revisionsOf(page) {
			if _, twice := joined[key]; twice {
				wrong.add("%s comes twice", key)
			}
			joined[key] = revision
		}
		options.Continue = page.Continue
		process.Pause(r.ctx, 50*time.Millisecond)
	}
	r.check(len(revisions) == 1 && pages > 5, s.name+" pages stay at one resourceVersion",
		"%d pages at %v", pages, revisions.UnsortedList())
	revision, _ := revisions.PopAny()
	at := must.Get(strconv.ParseInt(revision, 10, 64))
	for key, changed := range joined {
		if changed > at {
			wrong.add("%s is at %d, after %d", key, changed, at)
		}
	}
	exact := must.Get(maps.List(r.ctx, metav1.ListOptions{ResourceVersion: revision,
		ResourceVersionMatch: metav1.ResourceVersionMatchExact}))
	wrong = append(wrong, differences(joined, revisionsOf(exact))...)
	r.sound(wrong, s.name+" pages hold exactly that resourceVersion", "%d objects", len(joined))
	now := must.Get(maps.List(r.ctx, metav1.ListOptions{Limit: 1}))
	r.check(must.Get(strconv.ParseInt(now.ResourceVersion, 10, 64)) > at,
		s.name+" world moved on beside the pages",
		"%s → %s", revision, now.ResourceVersion)
}

// resourceVersions checks a list's guarantees for each resourceVersion option.
func (r *run) resourceVersions(s *apiServer) {
	key := "load-0/version-" + s.name
	must.Do(r.ledger.create(r.ctx, s, key))
	written := r.ledger.floor()
	// list tells whether the write is shown, and how many objects are.
	list := func(revision int64, match metav1.ResourceVersionMatch) (shown bool,
		list *corev1.ConfigMapList) {
		list = must.Get(s.CoreV1().ConfigMaps("load-0").List(r.ctx, metav1.ListOptions{
			ResourceVersion: strconv.FormatInt(revision, 10), ResourceVersionMatch: match}))
		return revisionsOf(list)[key] > 0, list
	}
	shown, newer := list(written, metav1.ResourceVersionMatchNotOlderThan)
	r.check(shown, s.name+" NotOlderThan shows the write it names", "%d objects", len(newer.Items))
	_, any := list(0, "")
	r.check(len(any.Items) > 0, s.name+" resourceVersion 0 answers", "%d objects", len(any.Items))
	shown, older := list(written-1, metav1.ResourceVersionMatchExact)
	r.check(!shown && older.ResourceVersion == strconv.FormatInt(written-1, 10),
		s.name+" Exact shows the world before the write",
		"asked %d, got %s", written-1, older.ResourceVersion)
	// Asked once: the client would otherwise follow the advice to try again later.
	future := metav1.ListOptions{ResourceVersion: strconv.FormatInt(written+1_000_000, 10),
		ResourceVersionMatch: metav1.ResourceVersionMatchNotOlderThan}
	err := s.CoreV1().RESTClient().Get().Namespace("load-0").Resource("configmaps").
		VersionedParams(&future, scheme.ParameterCodec).MaxRetries(0).Do(r.ctx).Error()
	r.check(apierrors.IsTimeout(err) || apierrors.IsTooManyRequests(err) ||
		apierrors.IsServerTimeout(err),
		s.name+" refuses a resourceVersion of the future", "%v", err)
}

// streamingLists reads a list as a watch that begins with every object and marks where the beginning
// ends, and goes on watching.
func (r *run) streamingLists(s *apiServer) {
	must.Do(r.ledger.create(r.ctx, s, "load-1/streamed-"+s.name))
	floor := r.ledger.floor()
	maps := s.CoreV1().ConfigMaps("load-1")
	whole := revisionsOf(must.Get(maps.List(r.ctx, metav1.ListOptions{})))
	all := true
	stream := must.Get(maps.Watch(r.ctx,
		metav1.ListOptions{SendInitialEvents: &all, AllowWatchBookmarks: true,
			ResourceVersionMatch: metav1.ResourceVersionMatchNotOlderThan}))
	defer stream.Stop()
	beginning := collect(stream, func(events []watch.Event) bool {
		return len(events) > 0 && events[len(events)-1].Type == watch.Bookmark
	})
	r.sound(judgeBeginning(beginning, whole, floor),
		s.name+" streaming list holds every object and marks its end", "%d objects", len(whole))
	must.Do(r.ledger.create(r.ctx, s, "load-1/after-stream-"+s.name))
	kinds := gather(stream, 1)
	r.check(kinds[watch.Added] == 1, s.name+" streaming list goes on as a watch", "%v", kinds)
}

// collect takes the events of a watch until there are enough; fewer when no more come.
func collect(stream watch.Interface, enough func([]watch.Event) bool) (events []watch.Event) {
	limit := time.After(process.Patient(30 * time.Second))
	for !enough(events) {
		select {
		case event, open := <-stream.ResultChan():
			if !open {
				return events
			}
			events = append(events, event)
		case <-limit:
			return events
		}
	}
	return events
}

// gather counts the kinds of the next n events.
func gather(stream watch.Interface, n int) map[watch.EventType]int {
	kinds := map[watch.EventType]int{}
	for _, event := range collect(stream, func(events []watch.Event) bool { return len(events) == n }) {
		kinds[event.Type]++
	}
	return kinds
}

// judgeBeginning checks the initial events of a streaming list: each current object once, then a bookmark no older than the
// last acknowledged write.
func judgeBeginning(events []watch.Event, want map[string]int64, floor int64) (wrong findings) {
	got := map[string]int64{}
	marked := false
	for _, event := range events {
		object, ok := event.Object.(*corev1.ConfigMap)
		switch {
		case !ok:
			wrong.add("%s %v", event.Type, event.Object)
		case event.Type == watch.Bookmark:
			marked = object.Annotations[metav1.InitialEventsAnnotationKey] == "true" &&
				revisionOf(object) >= floor
		case event.Type != watch.Added || got[keyOf(object)] != 0:
			wrong.add("%s %s", event.Type, keyOf(object))
		default:
			got[keyOf(object)] = revisionOf(object)
		}
	}
	if !marked {
		wrong.add("no bookmark marks the end of the list")
	}
	return append(wrong, differences(got, want)...)
}
