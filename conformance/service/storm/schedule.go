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

// call is one call of a client. It may be repeated, also while an earlier call is in progress.
type call func(context.Context) error

// request is something that a user wants done, and the call that does it.
type request struct {
	account, operation string
	send               call
}

// attempt is a call that was made.
type attempt struct {
	began, ended time.Time
	entrances    []string
	err          error
}

func (send call) attempt(ctx context.Context) attempt {
	ctx, route := withRoute(ctx)
	began := time.Now()
	err := send(ctx)
	return attempt{began: began, ended: time.Now(), entrances: route.entrances(), err: err}
}

// user is a well-behaved client.
type user interface {
	// next draws its next request.
	next(*rand.Rand) request
	// verify says after the storm whether anything that it was told was wrong.
	verify(context.Context) error
}

// outcome is what has become of a request within its limit.
type outcome struct {
	first   attempt
	retries []attempt
	// final is the error of the request with its retries.
	final error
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
func (s *schedule) run(ctx context.Context, length time.Duration, present func() phase) {
	var pending sync.WaitGroup
	defer pending.Wait()

	began := time.Now()
	for n := range int(s.rate * length.Seconds()) {
		due := began.Add(time.Duration(float64(n) / s.rate * float64(time.Second)))
		if process.Pause(ctx, time.Until(due)); ctx.Err() != nil {
			return
		}
		r := record{request: s.users[s.random.IntN(len(s.users))].next(s.random), due: due, issuedIn: present()}
		pending.Go(func() {
			r.outcome = issue(ctx, r.send, due)
			r.endedIn = present()
			s.tally.note(r)
		})
	}
}

// issue leaves the first call its whole time, also beside the retries, so that one request gives both figures.
func issue(ctx context.Context, send call, due time.Time) outcome {
	o := outcome{lag: time.Since(due)}
	deadline := due.Add(requestLimit)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var inTime call = func(ctx context.Context) error {
		err := send(ctx)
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
		if o.first = inTime.attempt(ctx); o.first.err == nil {
			stopRetrying()
		}
	}()
	select {
	case <-answered:
	case <-time.After(tryLimit):
	}

	retries, isRescued := retry(retrying, inTime)
	<-answered
	o.retries = retries
	if !isRescued {
		o.final = o.first.err
	}
	return o
}

// retry calls until one call succeeds or ctx ends.
func retry(ctx context.Context, send call) (made []attempt, hasSucceeded bool) {
	for {
		if process.Pause(ctx, retryPause); ctx.Err() != nil {
			return made, false
		}
		try, cancel := context.WithTimeout(ctx, tryLimit)
		a := send.attempt(try)
		cancel()

		made = append(made, a)
		if a.err == nil {
			return made, true
		}
	}
}
