package cosmos

import (
	"cmp"
	"net/http"
	"slices"
	"time"
)

// The prices that Microsoft names, https://learn.microsoft.com/azure/cosmos-db/optimize-cost-reads-writes: a point read of
// 1 KB is 1 request unit and of 100 KB 10; an insert of 1 KB that indexes nothing 5.5, of 100 KB 50; Strong and Bounded
// Staleness double what every read costs (there, and https://learn.microsoft.com/azure/cosmos-db/request-units). Between
// and beyond them a straight line is drawn here, which is ours. No price of a query is named: 2.3 is about what the
// cheapest ones are seen to cost, and each item is charged like the reading of its bytes. An item's deletion is charged like
// its insertion; a replacement is half as much again, as in the emulator of Microsoft's own client for Rust
// (azure_data_cosmos_driver, in_memory_emulator/ru_model.rs). So these are documented or estimated prices, not measured ones.
const (
	readFirst  = 1.0
	readMore   = (10 - 1) / 99.0
	writeFirst = 5.5
	writeMore  = (50 - 5.5) / 99.0
	// queryFirst is a page of a query that finds nothing; queryItem is each item's share of finding it.
	queryFirst = 2.3
	queryItem  = 0.1
	// A create that meets an item reads it.
	conflict    = 1.0
	replaceMore = 1.5
	doubled     = 2
)

func kilobytes(size int) float64 { return float64(size) / 1024 }

// readPrice is that of a point read of so many bytes.
func readPrice(size int) float64 { return readFirst + max(0, kilobytes(size)-1)*readMore }

// writePrice is that of an insertion.
func writePrice(size int) float64 { return writeFirst + max(0, kilobytes(size)-1)*writeMore }

// price returns the charge for a request that the store has served.
func (s *Service) price(q *query, given *answer) float64 {
	reads := 1.0
	if s.options.Consistency == Strong || s.options.Consistency == BoundedStaleness {
		reads = doubled
	}
	found := given.status < http.StatusBadRequest
	switch {
	case q.operation == search:
		return (queryFirst + float64(given.items)*queryItem + kilobytes(len(given.body))*readMore) * reads
	case q.operation == read && found:
		// A 304 costs as much as the item's body would.
		return readPrice(given.size) * reads
	case q.operation == read:
		return readFirst * reads
	case q.operation == create && found:
		return writePrice(len(q.body))
	case q.operation == replace && found:
		return writePrice(len(q.body)) * replaceMore
	case q.operation == remove && found:
		return writePrice(given.size)
	}
	return conflict
}

// budget is the request units that are granted: every second has its own, and one that is overdrawn is paid by the next.
type budget struct {
	rate, left float64
	filled     time.Time
}

// SetThroughput changes how many request units a second are granted; zero is without limit, as in the beginning.
func (s *Service) SetThroughput(rate float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget = budget{rate: rate, left: rate, filled: time.Now()}
}

// throttle is a token bucket that holds at most one second of request units.
func (s *Service) throttle(q *query) *answer {
	b, now := &s.budget, time.Now()
	if b.rate == 0 || !q.ofItem() {
		return nil
	}
	b.left, b.filled = min(b.rate, b.left+now.Sub(b.filled).Seconds()*b.rate), now
	if b.left > 0 {
		return nil
	}
	return Throttled.answer(time.Duration(-b.left/b.rate*float64(time.Second)) + time.Millisecond)
}

// Count sums the requests of one kind in one region.
type Count struct {
	Region    string
	Operation string
	Requests  int
	// Batches is how many of the requests were batches. One that creates an item counts as one create.
	Batches int
	// Sent is the bytes of the requests' bodies.
	Sent   int
	Charge float64
}

func (s *Service) count(region, operation string, q *query, given *answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := [2]string{region, operation}
	if s.counts[key] == nil {
		s.counts[key] = &Count{Region: region, Operation: operation}
	}
	s.counts[key].Requests++
	if q.isBatch() {
		s.counts[key].Batches++
	}
	s.counts[key].Sent += len(q.body)
	s.counts[key].Charge += given.charge
}

// Counts are all requests since the last reset, by region and operation.
func (s *Service) Counts() (all []Count) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, count := range s.counts {
		all = append(all, *count)
	}
	slices.SortFunc(all, func(x, y Count) int {
		return cmp.Or(cmp.Compare(x.Region, y.Region), cmp.Compare(x.Operation, y.Operation))
	})
	return all
}

// ResetCounts begins to count again.
func (s *Service) ResetCounts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.counts)
}

// Sum is the requests and charges of an operation in all regions; of all operations if it is empty.
func Sum(all []Count, operation string) (requests int, charge float64) {
	for _, count := range all {
		if operation == "" || count.Operation == operation {
			requests += count.Requests
			charge += count.Charge
		}
	}
	return requests, charge
}
