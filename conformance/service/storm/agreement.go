package storm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// shortestOutage is that of a service record. A shorter wait is latency.
	shortestOutage = time.Second
	// slackPerOutage covers the half seconds between a host's looks, at both ends.
	slackPerOutage = time.Second
	// recordDelay is the longest until a host with few accounts has added what it has seen to the catalogue.
	recordDelay = 11 * time.Second
)

// stoppingFaults leave a host nothing with which to see its clients. If the others serve, the account is available.
var stoppingFaults = []string{"kill-9", "sigstop"}

// span is a time in which a call was waiting.
type span struct{ began, ended time.Time }

// experience is what the clients of one account have seen.
type experience struct {
	successes []time.Time
	// troubled are the first calls that have failed or were slow at a host that ran, and elsewhere those of them that did not enter
	// at the struck host.
	troubled, elsewhere []span
}

func (e *experience) note(r record) {
	for _, call := range append([]attempt{r.first}, r.retries...) {
		if call.err == nil {
			e.successes = append(e.successes, call.ended)
		}
	}
	if r.first.err == nil && r.first.ended.Sub(r.first.began) < shortestOutage {
		return
	}

	waited := span{r.first.began, r.first.ended}
	if !r.enteredAtStruckHost() {
		e.elsewhere = append(e.elsewhere, waited)
	} else if slices.Contains(stoppingFaults, r.issuedIn.fault) {
		return
	}
	e.troubled = append(e.troubled, waited)
}

// most is the time in which any client had trouble.
func (e *experience) most() (sum time.Duration) {
	for _, s := range joined(e.troubled) {
		sum += s.ended.Sub(s.began)
	}
	return sum
}

// least is the time in which a client of a healthy host was waiting, and no call succeeded for as long as an outage lasts.
func (e *experience) least() (sum time.Duration) {
	slices.SortFunc(e.successes, time.Time.Compare)
	for _, s := range joined(e.elsewhere) {
		first, _ := slices.BinarySearchFunc(e.successes, s.began, time.Time.Compare)
		last, _ := slices.BinarySearchFunc(e.successes, s.ended, time.Time.Compare)
		since := s.began
		for _, until := range slices.Concat(e.successes[first:last], []time.Time{s.ended}) {
			if gap := until.Sub(since); gap >= shortestOutage {
				sum += gap
			}
			since = until
		}
	}
	return sum
}

// joined returns spans that cover the same time, in their order and without overlaps.
func joined(spans []span) (all []span) {
	for _, s := range slices.SortedFunc(slices.Values(spans), func(a, b span) int { return a.began.Compare(b.began) }) {
		if len(all) == 0 || s.began.After(all[len(all)-1].ended) {
			all = append(all, s)
		} else if last := &all[len(all)-1]; s.ended.After(last.ended) {
			last.ended = s.ended
		}
	}
	return all
}

// unavailable reads the outages of each well-behaved tenant from its service record.
func (r *run) unavailable(ctx context.Context) (map[string]time.Duration, error) {
	all := map[string]time.Duration{}
	for _, t := range r.tenants {
		sum, err := r.service.Admin().Unavailable(ctx, t.name)
		if err != nil {
			return nil, err
		}
		all[t.name] = sum
	}
	return all, nil
}

// compareRecords fails if a record has much more or much less outage since `before` than the account's clients have seen.
func (r *run) compareRecords(ctx context.Context, before map[string]time.Duration) error {
	// A host adds to the catalogue every three seconds for each account that it has loaded, so a large storm's records come too late.
	if r.accounts+r.greedy > 3 {
		fmt.Println("the service records are compared only with at most three accounts, the greedy ones included")
		return nil
	}
	time.Sleep(recordDelay)
	after, err := r.unavailable(ctx)
	if err != nil {
		return err
	}

	var stalled time.Duration
	for _, s := range r.stalls {
		stalled += s.ended.Sub(s.began)
	}
	var failures []error
	for _, t := range r.tenants {
		seen, recorded := r.clients.tally.byAccount[t.name], after[t.name]-before[t.name]
		line := fmt.Sprintf("%s: the record has %.1f s of outage, and its clients have seen %.1f to %.1f s", t.name, recorded.Seconds(),
			seen.least().Seconds(), seen.most().Seconds())
		fmt.Println(line)

		slack := stalled + time.Duration(len(joined(seen.troubled))+1)*slackPerOutage
		if recorded < seen.least()-slack || recorded > seen.most()+slack {
			outages, err := r.service.Admin().Outages(ctx, t.name)
			failures = append(failures, fmt.Errorf("%s; the record lists %+v", line, outages), err)
		}
	}
	return errors.Join(failures...)
}
