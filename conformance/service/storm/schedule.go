package storm

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"conformance/harness/process"
)

const (
	// requestLimit counts from the time at which a request was due, however late it was sent.
	requestLimit = 5 * time.Second
	// A user's code calls again after an error and a pause, or when a call has had no answer for tryLimit.
	retryPause = 100 * time.Millisecond
	tryLimit   = 1500 * time.Millisecond
)

// request is one call of a client. It may be repeated, also while an earlier call is in progress.
type request func(context.Context) error

// user is a well-behaved client.
type user interface {
	// next draws its next request.
	next(*rand.Rand) request
	// verify says after the storm whether anything that it was told was wrong.
	verify(context.Context) error
}

// outcome is what has become of a request within its limit.
type outcome struct {
	// first is the error of the first call, and final that of the request with its retries.
	first, final error
	// lag is how late the judge has sent it.
	lag time.Duration
}

var errLate = errors.New("answered too late")

// schedule issues the requests of some users at a fixed rate, whether or not earlier ones have returned.
type schedule struct {
	users  []user
	rate   float64
	random *rand.Rand
	tally  *tally
}

// run returns when the last request has an outcome. The function names the present phase of the storm.
func (s *schedule) run(ctx context.Context, length time.Duration, phase func() string) {
	var pending sync.WaitGroup
	defer pending.Wait()

	began := time.Now()
	for n := range int(s.rate * length.Seconds()) {
		due := began.Add(time.Duration(float64(n) / s.rate * float64(time.Second)))
		if process.Pause(ctx, time.Until(due)); ctx.Err() != nil {
			return
		}
		call, during := s.users[s.random.IntN(len(s.users))].next(s.random), phase()
		pending.Go(func() { s.tally.note(during, issue(ctx, call, due)) })
	}
}

// issue leaves the first call its whole time, also beside the retries, so that one request gives both figures.
func issue(ctx context.Context, call request, due time.Time) outcome {
	o := outcome{lag: time.Since(due)}
	deadline := due.Add(requestLimit)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	inTime := func(ctx context.Context) error {
		err := call(ctx)
		if err == nil && time.Now().After(deadline) {
			return errLate
		}
		return err
	}

	// A success of the first call ends the retries.
	retrying, stopRetrying := context.WithCancel(ctx)
	defer stopRetrying()
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		if o.first = inTime(ctx); o.first == nil {
			stopRetrying()
		}
	}()
	select {
	case <-answered:
	case <-time.After(tryLimit):
	}

	isRescued := retry(retrying, inTime)
	<-answered
	if !isRescued {
		o.final = o.first
	}
	return o
}

// retry tells whether a call has succeeded before ctx ended.
func retry(ctx context.Context, call request) bool {
	for {
		if process.Pause(ctx, retryPause); ctx.Err() != nil {
			return false
		}
		try, cancel := context.WithTimeout(ctx, tryLimit)
		err := call(try)
		cancel()
		if err == nil {
			return true
		}
	}
}
