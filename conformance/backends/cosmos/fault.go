package cosmos

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"
)

// Kind is one way in which a request goes wrong.
type Kind string

// After means that the request has taken effect; nothing in the reply tells.
const (
	LostReply        Kind = "lost-reply"
	LostRequest      Kind = "lost-request"
	Late             Kind = "late"
	Silent           Kind = "silent"
	SilentAfter      Kind = "silent-after"
	Throttled        Kind = "throttled"
	ThrottledInBatch Kind = "throttled-in-batch"
	RetryWith        Kind = "retry-with"
	TimedOut         Kind = "timed-out"
	TimedOutAfter    Kind = "timed-out-after"
	Gone             Kind = "gone"
	Unavailable      Kind = "unavailable"
	UnavailableAfter Kind = "unavailable-after"
	WriteForbidden   Kind = "write-forbidden"
	PartitionFull    Kind = "partition-full"
	Broken           Kind = "broken"
)

// kinds gives each fault's effect and response; without a status the connection is closed.
var kinds = map[Kind]struct {
	effect            bool
	status, substatus int
	message           string
}{
	LostReply:   {effect: true},
	LostRequest: {},
	// It takes effect when the connection has ended.
	Late: {effect: true},
	// The connection stays open.
	Silent:      {},
	SilentAfter: {effect: true},
	// More request units were asked for than are granted.
	Throttled: {false, http.StatusTooManyRequests, 3200, "Request rate is large. More Request Units may be needed, " +
		"so no changes were made. Please retry this request later."},
	// A batch is answered with 207, and its last operation with 429. Any other request is throttled as usual.
	ThrottledInBatch: {false, http.StatusTooManyRequests, 3200, "Request rate is large."},
	// The request met another and has to be sent again.
	RetryWith:     {false, 449, 0, "The operation encountered a transient error."},
	TimedOut:      {false, http.StatusRequestTimeout, 0, "Request timed out."},
	TimedOutAfter: {true, http.StatusRequestTimeout, 0, "Request timed out."},
	// That is said while a partition moves.
	Gone:             {false, http.StatusGone, 1002, "The requested resource is no longer available at the server."},
	Unavailable:      {false, http.StatusServiceUnavailable, 0, "Service is currently unavailable."},
	UnavailableAfter: {true, http.StatusServiceUnavailable, 0, "Service is currently unavailable."},
	// This is not the write region.
	WriteForbidden: {false, http.StatusForbidden, 3, "The requested operation cannot be performed at this region"},
	// The logical partition holds all that it may.
	PartitionFull: {false, http.StatusForbidden, 1014, "Partition key reached maximum size of 20 GB."},
	Broken:        {false, http.StatusInternalServerError, 0, "Unknown server error occurred when processing this request."},
}

// answer returns the client's response, with wait as its retry delay.
func (k Kind) answer(wait time.Duration) *answer {
	what := kinds[k]
	if what.status == 0 {
		return &answer{silent: k == Silent || k == SilentAfter}
	}
	a := refusal(what.status, what.substatus, what.message)
	a.fromStore = true
	if what.status == http.StatusTooManyRequests && wait == 0 {
		wait = 20 * time.Millisecond
	}
	if wait > 0 {
		a.header.Set("x-ms-retry-after-ms", strconv.FormatInt(wait.Milliseconds(), 10))
	}
	return a
}

// FaultRule selects requests and injects a fault into them.
type FaultRule struct {
	Kind Kind
	// Operation selects create, read, query, delete, replace, batch or metadata; if empty, all operations on items.
	// A batch that creates an item is also selected by create, and not by replace.
	Operation string
	// Region is where; everywhere if it is empty.
	Region string
	// Share is the fraction of those requests that fail; all if zero.
	Share float64
	// Count ends the rule after so many faults; no limit if zero.
	Count int
	// For is how long it lasts; without limit if zero.
	For time.Duration
	// Wait is the retry delay in a response, and the delay of a late request.
	Wait  time.Duration
	begun time.Time
	// injected counts the affected requests.
	injected int
}

// Inject adds a fault rule.
func (s *Service) Inject(rule FaultRule) error {
	if _, known := kinds[rule.Kind]; !known {
		return fmt.Errorf("there is no fault %q, only %v", rule.Kind, slices.Sorted(maps.Keys(kinds)))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if rule.Region != "" {
		if _, err := s.find(rule.Region); err != nil {
			return err
		}
	}
	rule.begun = time.Now()
	s.rules = append(s.rules, &rule)
	return nil
}

// Injected returns the number of random faults injected since the account started.
func (s *Service) Injected() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.injected
}

// Heal removes all fault rules and brings all addresses up.
func (s *Service) Heal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rules = nil
	s.global.down = ""
	for _, r := range s.regions {
		r.down = ""
	}
}

// draw selects the fault for a request, if any.
func (s *Service) draw(r *Region, q *query) *FaultRule {
	s.rules = slices.DeleteFunc(s.rules, func(one *FaultRule) bool {
		return one.Count > 0 && one.injected >= one.Count || one.For > 0 && time.Since(one.begun) > one.For
	})
	for _, one := range s.rules {
		meant := one.Operation == q.operation || one.Operation == "" && q.ofItem() || one.Operation == anyBatch && q.isBatch()
		if meant && (one.Region == "" || one.Region == r.Name) && (one.Share == 0 || s.random.Float64() < one.Share) {
			one.injected++
			s.injected++
			return one
		}
	}
	return nil
}
