package storm

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"conformance/harness/hosts"
)

// count is a number of requests, and how many of them have failed at the first call and with retries.
type count struct{ requests, failedFirst, failedFinally int }

func (c count) with(o outcome) count {
	c.requests++
	if o.first.err != nil {
		c.failedFirst++
	}
	if o.final != nil {
		c.failedFinally++
	}
	return c
}

// share is the percentage that is left without so many. It is rounded down, so that a goal is never met by rounding.
func (c count) share(failed int) float64 {
	const steps = 100 * 10_000
	return float64((c.requests-failed)*steps/max(c.requests, 1)) / 10_000
}

// tally counts the outcomes of a schedule. It may be read once that has ended.
type tally struct {
	mu  sync.Mutex
	all count
	// byPhase goes by the time at which a request was issued, and byError by the error of its first call.
	byPhase, byError map[string]count
	longestLag       time.Duration

	// elsewhere and elsewhereByPhase leave out the requests whose first call entered at the struck host.
	elsewhere        count
	elsewhereByPhase map[string]count
	// failed are the requests whose first call has failed.
	failed    []record
	byAccount map[string]*experience
}

func newTally() *tally {
	return &tally{byPhase: map[string]count{}, byError: map[string]count{}, elsewhereByPhase: map[string]count{},
		byAccount: map[string]*experience{}}
}

func (t *tally) note(r record) {
	phase, o := r.issuedIn.String(), r.outcome

	t.mu.Lock()
	defer t.mu.Unlock()
	t.all = t.all.with(o)
	t.byPhase[phase] = t.byPhase[phase].with(o)
	if !r.enteredAtStruckHost() {
		t.elsewhere = t.elsewhere.with(o)
		t.elsewhereByPhase[phase] = t.elsewhereByPhase[phase].with(o)
	}
	if o.first.err != nil {
		t.failed = append(t.failed, r)
		gist := hosts.Gist(o.first.err)
		t.byError[gist] = t.byError[gist].with(o)
	}
	if t.byAccount[r.account] == nil {
		t.byAccount[r.account] = &experience{}
	}
	t.byAccount[r.account].note(r)
	t.longestLag = max(t.longestLag, o.lag)
}

func (t *tally) print(whose string) {
	fmt.Printf("\n%s: %d requests, of which the latest was sent %.2f s after its time\n", whose, t.all.requests, t.longestLag.Seconds())
	fmt.Printf("  succeeded within %v at the first call: %.4f %%\n", requestLimit, t.all.share(t.all.failedFirst))
	fmt.Printf("  succeeded within %v with retries:      %.4f %%\n", requestLimit, t.all.share(t.all.failedFinally))
	printCounts("issued during", t.byPhase)
	printCounts("error of the first call", t.byError)
}

func (t *tally) printElsewhere() {
	fmt.Printf("\nof these, %d did not enter at the struck host\n", t.elsewhere.requests)
	fmt.Printf("  succeeded within %v at the first call: %.4f %%\n", requestLimit, t.elsewhere.share(t.elsewhere.failedFirst))
	printCounts("issued during", t.elsewhereByPhase)
}

func printCounts(heading string, counts map[string]count) {
	if len(counts) == 0 {
		return
	}
	fmt.Printf("  %8s %12s %19s  %s\n", "requests", "failed first", "failed with retries", heading)
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		c := counts[name]
		fmt.Printf("  %8d %12d %19d  %s\n", c.requests, c.failedFirst, c.failedFinally, name)
	}
}
