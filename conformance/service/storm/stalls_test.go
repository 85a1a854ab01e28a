package storm

import (
	"testing"
	"time"
)

func TestOnlyTheOverlapOfStallsWithACallCounts(t *testing.T) {
	all := stalls{{began: time.Unix(10, 0), ended: time.Unix(14, 0)}, {began: time.Unix(20, 0), ended: time.Unix(21, 0)}}

	for name, c := range map[string]struct{ began, ended, seconds int64 }{
		"before":       {1, 9, 0},
		"between":      {14, 20, 0},
		"within":       {11, 13, 2},
		"at the start": {8, 11, 1},
		"over both":    {12, 30, 3},
	} {
		got := all.during(attempt{began: time.Unix(c.began, 0), ended: time.Unix(c.ended, 0)})
		if got != time.Duration(c.seconds)*time.Second {
			t.Errorf("%s: %v instead of %d s", name, got, c.seconds)
		}
	}
}
