package sick

import (
	"errors"
	"testing"
	"time"
)

// attemptsOf has one attempt a second from the fault on, each half a second long: + succeeds, - fails, ? is in progress.
func attemptsOf(outcomes string, struck time.Time) (attempts []attempt) {
	for i, outcome := range outcomes {
		a := attempt{began: struck.Add(time.Duration(i) * time.Second)}
		if outcome != '?' {
			a.ended = a.began.Add(time.Second / 2)
		}
		if outcome == '-' {
			a.err = errors.New("refused")
		}
		attempts = append(attempts, a)
	}
	return attempts
}

func TestRecoveryBeginsAfterTheLastFailure(t *testing.T) {
	struck := time.Now()
	for _, c := range []struct {
		outcomes     string
		took, steady float64
	}{
		{"+++", 0.5, 1.5},
		{"--+++", 2.5, 1.5},
		{"++-++", 3.5, 0.5},
		{"+++-", 0, 0},
		{"-+?++", 1.5, 0},
	} {
		r := recoveryOf(attemptsOf(c.outcomes, struck), struck)
		if r.took.Seconds() != c.took || r.steady.Seconds() != c.steady {
			t.Errorf("%s: took %v, steady for %v", c.outcomes, r.took, r.steady)
		}
	}
}
