package differential

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/metadata"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/cluster"
)

// watchStream is one client's Watch stream to one side. A goroutine reads it continuously, so the server never sees a slow
// reader. Responses are kept in order for each watcher.
type watchStream struct {
	client pb.Watch_WatchClient
	cancel context.CancelFunc
	// token is the caller's when the stream was opened; pending the create request under way.
	token   string
	pending *pb.WatchCreateRequest

	mu       sync.Mutex
	watchers []*watcher
	// byID are the watchers that etcd knows. Of those that a compaction canceled it refuses to give the id
	// again, and answers one more cancellation by the client.
	byID     map[int64]*watcher
	progress []*pb.WatchResponse
	broken   []string
	end      error
	lastSeen time.Time
}

// watcher is one watch from its created response on.
type watcher struct {
	created, canceled *pb.WatchResponse
	request           *pb.WatchCreateRequest
	// denied tells that etcd has refused this very watch since; cut that the server has ended it.
	denied, cut bool
	// again is the response to a client's cancellation after the server's own.
	again  *pb.WatchResponse
	events []*mvccpb.Event
	// newest is the mod_revision of the last event; a response may not go on with it, because
	// all events of a revision stand in one response, unless it is fragmented.
	newest   int64
	fragment bool
	notified int64
}

// watch returns a step's stream. A stream keeps the caller that opened it.
func (s *Side) watch(step Step) (*watchStream, error) {
	if open := s.streams[step.Stream]; open != nil {
		return open, nil
	}
	ctx, cancel := context.WithCancel(s.as(context.Background(), Step{As: step.As}))
	client, err := pb.NewWatchClient(s.at(step).conn).Watch(ctx)
	if err != nil {
		cancel()
		return nil, err
	}
	stream := &watchStream{client: client, cancel: cancel, byID: map[int64]*watcher{}, token: s.tokens[step.As],
		lastSeen: time.Now()}
	s.streams[step.Stream] = stream
	go s.read(stream)
	return stream, nil
}

func (s *Side) read(w *watchStream) {
	for {
		response, err := w.client.Recv()
		w.mu.Lock()
		w.lastSeen = time.Now()
		if err != nil {
			w.end = err
			w.mu.Unlock()
			return
		}
		s.asOne(response)
		if s.tamperWatch != nil {
			response = s.tamperWatch(response)
		}
		if response != nil {
			w.take(response)
		}
		w.mu.Unlock()
	}
}

// take records a response under its watcher and checks this side's invariants.
func (w *watchStream) take(response *pb.WatchResponse) {
	id, revision := response.WatchId, response.Header.GetRevision()
	target := w.byID[id]
	switch {
	case response.Created:
		created := &watcher{created: response, request: w.pending}
		w.watchers = append(w.watchers, created)
		if !response.Canceled {
			if target != nil && target.canceled == nil {
				w.fault("watch id %d is given twice", id)
			}
			w.byID[id] = created
		}
	case id == -1 && len(response.Events) == 0 && !response.Canceled:
		w.progress = append(w.progress, response)
		for _, each := range w.byID {
			each.notified = max(each.notified, revision)
		}
	case target == nil || target.canceled != nil && !response.Canceled:
		w.fault("response for unknown watch id %d: %v", id, response)
	case target.canceled != nil:
		target.again = response
		delete(w.byID, id)
	case response.Canceled:
		target.canceled = response
		if response.CompactRevision == 0 {
			delete(w.byID, id)
		}
	case len(response.Events) == 0:
		target.notified = max(target.notified, revision)
	default:
		w.takeEvents(target, response)
	}
}

func (w *watchStream) takeEvents(target *watcher, response *pb.WatchResponse) {
	id, first := response.WatchId, response.Events[0].Kv.ModRevision
	if first == target.newest && !target.fragment {
		w.fault("revision %d of watch %d is split", first, id)
	}
	if first <= target.notified {
		w.fault("watch %d: event at %d after progress at %d", id, first, target.notified)
	}
	for _, event := range response.Events {
		if event.Kv.ModRevision < target.newest {
			w.fault("watch %d goes back from %d to %d", id, target.newest, event.Kv.ModRevision)
		}
		target.newest = event.Kv.ModRevision
	}
	if revision := response.Header.GetRevision(); revision < target.newest {
		w.fault("watch %d: header %d before its event %d", id, revision, target.newest)
	}
	target.fragment = response.Fragment
	target.events = append(target.events, response.Events...)
}

func (w *watchStream) fault(format string, values ...any) {
	w.broken = append(w.broken, fmt.Sprintf(format, values...))
}

// silence is how long to wait for a response that may never come.
const silence = 300 * time.Millisecond

var errNoResponse = errors.New("no response on the watch stream")

// send passes a request on and waits, if it is one that the server answers, for the response.
func (w *watchStream) send(request *pb.WatchRequest) error {
	w.mu.Lock()
	w.pending = request.GetCreateRequest()
	created := len(w.watchers)
	var target *watcher
	if cancel := request.GetCancelRequest(); cancel != nil {
		target = w.byID[cancel.WatchId]
	}
	ended := target != nil && target.canceled != nil
	w.mu.Unlock()
	if err := w.client.Send(request); err != nil {
		return err
	}
	switch {
	case request.GetCreateRequest() != nil:
		return w.wait(responseLimit, func() bool { return len(w.watchers) > created })
	case ended:
		// The comparison covers whether a response arrives.
		if err := w.wait(silence, func() bool { return target.again != nil }); err != errNoResponse {
			return err
		}
	case target != nil:
		return w.wait(responseLimit, func() bool { return target.canceled != nil })
	}
	return nil
}

func (w *watchStream) wait(limit time.Duration, done func() bool) error {
	deadline := time.Now().Add(limit)
	for pause := 50 * time.Microsecond; ; pause = min(2*pause, 5*time.Millisecond) {
		w.mu.Lock()
		ok, end := done(), w.end
		w.mu.Unlock()
		switch {
		case ok:
			return nil
		case end != nil:
			return end
		case time.Now().After(deadline):
			return errNoResponse
		}
		time.Sleep(pause)
	}
}

// counts gives, per watcher, the events that came and whether it was canceled, and when the
// stream was last heard.
func (w *watchStream) counts() (counts []int, lastSeen time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, each := range w.watchers {
		count := 2 * len(each.events)
		if each.canceled != nil {
			count++
		}
		if each.cut {
			count = 0
		}
		counts = append(counts, count)
	}
	return counts, w.lastSeen
}

// hasEnded tells whether a compaction has canceled a watcher that etcd still keeps.
func (w *watchStream) hasEnded() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, each := range w.byID {
		if each.canceled != nil {
			return true
		}
	}
	return false
}

// compareStreams compares two streams for each watcher: the created response, the events as one list (servers may batch them
// differently) and the end. It discards the parts that are equal.
func (p *Pair) compareStreams(number int, want, got *watchStream) []Diff {
	want.mu.Lock()
	defer want.mu.Unlock()
	got.mu.Lock()
	defer got.mu.Unlock()
	place := fmt.Sprintf("stream[%d].", number)
	diffs := p.compare(Step{}, place, Outcome{Broken: want.broken}, Outcome{Broken: got.broken})
	want.broken, got.broken = nil, nil
	if a, b := fmt.Sprint(want.end), fmt.Sprint(got.end); a != b {
		diffs = append(diffs, Diff{Path: place + "end", Want: a, Got: b})
	}
	if a, b := len(want.watchers), len(got.watchers); a != b {
		diffs = append(diffs, Diff{Path: place + "watchers", Want: fmt.Sprint(a), Got: fmt.Sprint(b)})
	}
	for i := range min(len(want.watchers), len(got.watchers)) {
		diffs = append(diffs, p.compareWatchers(fmt.Sprintf("%swatchers[%d].", place, i), want.watchers[i], got.watchers[i])...)
	}
	return diffs
}

func (p *Pair) compareWatchers(place string, want, got *watcher) (diffs []Diff) {
	defer func() { want.events, got.events = nil, nil }()
	if got.cut {
		return nil
	}
	same := min(len(want.events), len(got.events))
	p.events += same
	for i := range same {
		diffs = append(diffs, differences(fmt.Sprintf("%sevents[%d].", place, i), want.events[i].ProtoReflect(),
			got.events[i].ProtoReflect())...)
	}
	if a, b := want.events[same:], got.events[same:]; len(a) != len(b) {
		diffs = append(diffs, Diff{Path: place + "events missing or extra", Want: fmt.Sprint(a), Got: fmt.Sprint(b)})
	}
	for _, each := range []struct {
		name string
		a, b *pb.WatchResponse
	}{{"created", want.created, got.created}, {"canceled", want.canceled, got.canceled}} {
		if each.a != nil && each.b != nil {
			diffs = append(diffs, p.compare(Step{}, place+each.name+".", Outcome{Response: each.a},
				Outcome{Response: each.b})...)
		} else if each.a != each.b {
			diffs = append(diffs, Diff{Path: place + each.name, Want: fmt.Sprint(each.a), Got: fmt.Sprint(each.b)})
		}
	}
	if (want.again == nil) != (got.again == nil) {
		diffs = append(diffs, Diff{Path: place + "canceled again", Want: fmt.Sprint(want.again), Got: fmt.Sprint(got.again)})
	}
	return diffs
}

// etcd authorizes a watch only when it is created. A server may also end it when the permission is revoked, but only then. So
// after each change every open watch is created again on etcd, and one that etcd refuses may end.

// probeWatches marks the open watches that etcd would not grant now.
func (p *Pair) probeWatches() {
	for _, stream := range p.sides[0].streams {
		stream.mu.Lock()
		open := slices.DeleteFunc(slices.Clone(stream.watchers), func(each *watcher) bool {
			return each.canceled != nil || each.created.Canceled || each.request == nil || each.denied
		})
		stream.mu.Unlock()
		for _, each := range open {
			each.denied = !p.sides[0].wouldWatch(stream.token, each.request)
		}
	}
}

// wouldWatch asks for a watch on a stream of its own.
func (s *Side) wouldWatch(token string, request *pb.WatchCreateRequest) bool {
	ctx, cancel := context.WithTimeout(context.Background(), requestLimit)
	defer cancel()
	if token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	stream, err := cluster.Watch(ctx, s.members[0].conn, &pb.WatchCreateRequest{Key: request.Key, RangeEnd: request.RangeEnd})
	if err != nil {
		return false
	}
	response, err := stream.Recv()
	return err == nil && !response.Canceled
}

// cutOff takes the watches that only the other side has ended, after etcd refused them anew, out
// of the comparison, and ends them on etcd's side too.
func (p *Pair) cutOff() {
	for number, want := range p.sides[0].streams {
		got := p.sides[1].streams[number]
		want.mu.Lock()
		got.mu.Lock()
		for i := range min(len(want.watchers), len(got.watchers)) {
			a, b := want.watchers[i], got.watchers[i]
			if a.cut || a.canceled != nil || b.canceled == nil || !a.denied {
				continue
			}
			a.cut, b.cut = true, true
			p.allowed["a watch ends when its rights are taken; etcd lets it go on"]++
			// A stream that has failed shows in the comparison.
			_ = want.client.Send(with(&pb.WatchRequest{}, &pb.WatchCancelRequest{WatchId: a.created.WatchId}))
		}
		got.mu.Unlock()
		want.mu.Unlock()
	}
}
