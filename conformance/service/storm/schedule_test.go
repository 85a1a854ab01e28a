package storm

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func succeed(context.Context) error { return nil }
func refuse(context.Context) error  { return errors.New("refused") }

func answerAfter(delay time.Duration) call {
	return func(ctx context.Context) error {
		select {
		case <-time.After(delay):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func TestARequestCountsOnlyWithinItsLimit(t *testing.T) {
	for name, c := range map[string]struct {
		first, later       call
		lag                time.Duration
		atFirst, atRetries bool
	}{
		"answered":       {succeed, refuse, 0, true, true},
		"slow":           {answerAfter(4 * time.Second), refuse, 0, true, true},
		"refused once":   {refuse, succeed, 0, false, true},
		"hanging once":   {answerAfter(time.Hour), succeed, 0, false, true},
		"always refused": {refuse, refuse, 0, false, false},
		"sent too late":  {succeed, succeed, 6 * time.Second, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int64
			o := issue(t.Context(), func(ctx context.Context) error {
				if calls.Add(1) == 1 {
					return c.first(ctx)
				}
				return c.later(ctx)
			}, time.Now().Add(-c.lag))
			if (o.first.err == nil) != c.atFirst || (o.final == nil) != c.atRetries {
				t.Errorf("%s: %+v", name, o)
			}
		})
	}
}

// stuck is a user who never gets an answer.
type stuck struct{ user }

func (stuck) next(*rand.Rand) request { return request{send: answerAfter(time.Hour)} }

func TestAnOutageDoesNotThinOutTheRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := schedule{users: []user{stuck{}}, rate: 10, random: rand.New(rand.NewPCG(1, 1)), tally: newTally()}
		s.run(t.Context(), time.Minute, func() phase { return phase{} })
		if want := (count{requests: 600, failedFirst: 600, failedFinally: 600}); s.tally.all != want {
			t.Errorf("%+v", s.tally.all)
		}
	})
}
