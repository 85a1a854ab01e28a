package storm

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"conformance/harness/options"
	"conformance/service/greedy"
)

// report prints the figures, and fails if they miss the goal or the kernel has ended a host.
func (r *run) report() error {
	r.clients.tally.print("well-behaved tenants")
	r.printEventDelays()
	r.clients.tally.printElsewhere()
	r.stalls.print(r.clients.tally.failed)
	if len(r.servers) > 0 {
		r.kubernetes.tally.print("clients of the API servers")
	}

	fmt.Printf("\n%d faults; hosts have ended %d times without being told to\n", r.injector.struck, len(r.injector.endings))
	for _, ending := range r.injector.endings {
		fmt.Println(" ", ending)
	}
	var failures []error
	for _, h := range r.service.Hosts {
		kills := h.Cap.Kills()
		fmt.Printf("  %s: peak of anonymous memory %v of %v, ended by the kernel %d times\n", h.Name, options.Size(h.Cap.TakePeak()),
			greedy.CapOf(r.limit), kills)
		if kills > 0 {
			failures = append(failures, fmt.Errorf("the kernel has ended %s %d times", h.Name, kills))
		}
	}

	all := r.clients.tally.all
	if share := all.share(all.failedFinally); share < r.goal {
		failures = append(failures, fmt.Errorf("%.4f %% of the requests have succeeded with retries, and the goal is %v %%", share, r.goal))
	}
	elsewhere := r.clients.tally.elsewhere
	if share := elsewhere.share(elsewhere.failedFirst); share < r.goal {
		failures = append(failures, fmt.Errorf("%.4f %% of the first calls away from the struck host have succeeded, and the goal is %v %%", share, r.goal))
	}

	path := filepath.Join(r.service.Dir, failuresFile)
	failures = append(failures, writeFailures(path, slices.Concat(r.clients.tally.failed, r.kubernetes.tally.failed), r.stalls))
	fmt.Printf("the failed requests are in %s, which is kept if the run fails or KEEP_FILES is set\n", path)
	return errors.Join(failures...)
}

func (r *run) printEventDelays() {
	var events, late int
	var longest time.Duration
	for _, t := range r.tenants {
		for _, delay := range t.eventDelays() {
			events++
			longest = max(longest, delay)
			if delay > requestLimit {
				late++
			}
		}
	}
	fmt.Printf("  of %d events, %d reached the watch more than %v after their put's answer; the latest after %.1f s\n", events, late,
		requestLimit, longest.Seconds())
}
