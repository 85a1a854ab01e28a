package load

import (
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// kind is the type of an operation.
type kind int

const (
	put kind = iota
	remove
	swap
	// pair puts two keys in one transaction.
	pair
	get
	// serializable is a read that may return any earlier state.
	serializable
	// listing reads all keys, page by page at one revision.
	listing
)

func (k kind) String() string {
	return [...]string{"put", "delete", "swap", "pair", "get", "serializable get", "paged list"}[k]
}

// operation is a request with its times and response. Values are unique within a run.
type operation struct {
	client     int
	through    string
	kind       kind
	key, value string
	// expected is the mod_revision that a swap demands; zero is no key.
	expected int64
	// call and end are times since the episode began; end is set by an answer.
	call, end time.Duration
	// known tells that there was an answer. Without one a write may or may not have happened.
	known bool
	// done tells that a write changed something.
	done bool
	// noSpace tells that a write was refused because the disk is full.
	noSpace bool
	// revision is the answer's.
	revision int64
	// shown is the key as a read showed it, nil if it was not there.
	shown *mvccpb.KeyValue
	// listed holds the keys of all pages of a list, and counted the first page's count.
	listed  []*mvccpb.KeyValue
	counted int64
	// probe marks a measuring operation. It is checked by revision, not by the search.
	probe bool
}

// outcome classifies an operation by its response.
type outcome struct {
	done     bool
	revision int64
	shown    *mvccpb.KeyValue
}

func (o *operation) writes() bool { return o.kind <= pair }

// puts are the keys and values that the operation writes if it takes effect.
func (o *operation) puts() map[string]string {
	switch o.kind {
	case put, swap:
		return map[string]string{o.key: o.value}
	case pair:
		return map[string]string{o.key + "/left": o.value + ".left", o.key + "/right": o.value + ".right"}
	}
	return nil
}

func (o *operation) String() string {
	return fmt.Sprintf("%v %s=%.40q through %s (expected %d; answered %v, done %v, revision %d, from %v to %v, showed {%v})",
		o.kind, o.key, o.value, o.through, o.expected, o.known, o.done, o.revision, o.call, o.end, o.shown)
}

// arrival is an event as a watcher saw it.
type arrival struct {
	event *mvccpb.Event
	at    time.Duration
}

// hash is an answer of HashKV.
type hash struct {
	through             string
	revision, compacted int64
	value               uint32
}

// Record holds all responses of one episode.
type Record struct {
	began time.Time

	mu         sync.Mutex
	operations []*operation
	watched    map[string][]arrival
	answers    map[Answer][]time.Duration
	hashes     []hash
	faults     []string
	// highest is the greatest revision that any reply, event or progress notice has shown.
	highest int64
	// refused counts writes that were refused because the disk is full.
	refused int
	// watchesEnded counts watch streams that ended.
	watchesEnded int
}

// Answer identifies a series of responses by request type and member.
type Answer struct{ What, Through string }

// The series that are measured on each member.
const (
	Writes            = "write"
	Reads             = "read"
	SerializableReads = "serializable read"
	Watches           = "watch"
)

// Measured are all of these.
var Measured = []string{Writes, Reads, SerializableReads, Watches}

// NewRecord begins an empty one.
func NewRecord() *Record {
	return &Record{began: time.Now(), watched: map[string][]arrival{}, answers: map[Answer][]time.Duration{}}
}

// Now is the time since the episode began.
func (r *Record) Now() time.Duration { return time.Since(r.began) }

// begin notes an operation before it is sent.
func (r *Record) begin(o *operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o.call = r.Now()
	r.operations = append(r.operations, o)
}

// answered notes the outcome of an operation that begin was called with.
func (r *Record) answered(o *operation, answer outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o.known, o.done, o.revision, o.shown, o.end = true, answer.done, answer.revision, answer.shown, r.Now()
	r.highest = max(r.highest, answer.revision)
}

// refuse notes that there was no room for an operation.
func (r *Record) refuse(o *operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o.noSpace = true
	r.refused++
}

// Refused is how many writes were refused because the disk is full.
func (r *Record) Refused() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused
}

// WatchesEnded is how many watch streams have ended.
func (r *Record) WatchesEnded() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.watchesEnded
}

// Sign notes an answer at a moment of the episode.
func (r *Record) Sign(what, through string, at time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := Answer{what, through}
	r.answers[a] = append(r.answers[a], at)
}

// saw notes one watch reply.
func (r *Record) saw(through string, revision int64, events []*mvccpb.Event) {
	if len(events) > 0 {
		r.Sign(Watches, through, r.Now())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.highest = max(r.highest, revision)
	for _, event := range events {
		r.watched[through] = append(r.watched[through], arrival{event, r.Now()})
	}
}

// reached is the newest revision that a watcher has seen.
func (r *Record) reached(through string) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if seen := r.watched[through]; len(seen) > 0 {
		return seen[len(seen)-1].event.Kv.ModRevision
	}
	return 0
}

// Last is when something was answered last; zero if it never was.
func (r *Record) Last(what, through string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if all := r.answers[Answer{what, through}]; len(all) > 0 {
		return all[len(all)-1]
	}
	return 0
}

// Answers are the moments of one series, or of all members if through is empty and the load has ended.
func (r *Record) Answers(what, through string) []time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.answers[Answer{what, through}]
}

func (r *Record) fault(format string, values ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults = append(r.faults, fmt.Sprintf(format, values...))
}

// SlowestWrite is the longest that a write acknowledged after a moment took, and how many writes got no answer at all, of those
// that were sent before another moment through the named members.
func (r *Record) SlowestWrite(from, to time.Duration, through func(name string) bool) (slowest time.Duration, unanswered int) {
	for _, o := range r.operations {
		switch {
		case !o.writes() || o.call > to || !through(o.through):
		case !o.known:
			unanswered++
		case o.end > from:
			slowest = max(slowest, o.end-o.call)
		}
	}
	return slowest, unanswered
}

// FailedSerializableReads counts those that got an error or no answer. The load must have ended.
func (r *Record) FailedSerializableReads() (failed int) {
	for _, o := range r.operations {
		if o.kind == serializable && !o.known {
			failed++
		}
	}
	return failed
}

// LongestPause is the longest time without an answer that touches the span. The answer before the span and the one after it
// count, so that a pause is never cut short. Until is when it ended.
func LongestPause(all []time.Duration, from, to time.Duration) (most, until time.Duration) {
	var last time.Duration
	for _, at := range all {
		if at > from && last < to && at-last > most {
			most, until = at-last, at
		}
		last = at
	}
	if last < to && to-last > most {
		most, until = to-last, to
	}
	return most, until
}
