package process

import (
	"context"
	"fmt"
	"time"
)

// patience multiplies the limit of every wait: a limit says that something will never happen, not how fast it is.
const patience = 5

// The polling interval is a fiftieth of the elapsed time, within these bounds, which limits the measurement error.
const (
	pollsEach   = 50
	longestPoll = 50 * time.Millisecond
)

// Patient is a limit as every wait applies it.
func Patient(limit time.Duration) time.Duration { return patience * limit }

// Await polls until done returns true, the limit passes, ctx ends, or a needed process exits. The error names the condition and
// its last state.
func Await(ctx context.Context, limit time.Duration, what string, done func(context.Context) (bool, string),
	needed ...*Process) error {
	limit = Patient(limit)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	last, began := "nothing seen yet", time.Now()
	for {
		for _, p := range needed {
			if failure := p.Failure(); failure != "" {
				return fmt.Errorf("waited for %s, but %s", what, failure)
			}
		}
		ok, state := done(ctx)
		if ok {
			return nil
		}
		if state != "" && ctx.Err() == nil {
			last = state
		}
		if Pause(ctx, min(max(time.Since(began)/pollsEach, time.Millisecond), longestPoll)); ctx.Err() != nil {
			return fmt.Errorf("waited %s for %s; last: %s", limit, what, last)
		}
	}
}

// Pause sleeps unless ctx ends first.
func Pause(ctx context.Context, length time.Duration) {
	if length <= 0 {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(length):
	}
}
