package storm

import (
	"testing"
	"time"
)

func TestOnlyAFaultOfItsFirstEntranceExcusesACall(t *testing.T) {
	struck := phase{fault: "sigstop", victim: "h1", isInForce: true, since: time.Unix(10, 0)}
	healed := phase{fault: "sigstop", victim: "h1", since: time.Unix(20, 0)}

	for name, c := range map[string]struct {
		entrances         []string
		ended             int64
		issuedIn, endedIn phase
		isExcused         bool
	}{
		"at the victim":           {[]string{"h1"}, 15, struck, struck, true},
		"struck in flight":        {[]string{"h1"}, 11, phase{}, struck, true},
		"failed before the fault": {[]string{"h1"}, 9, phase{}, struck, false},
		"after the fault":         {[]string{"h1"}, 21, healed, healed, false},
		"repeated at the victim":  {[]string{"h2", "h1"}, 15, struck, struck, false},
		"never sent":              {nil, 15, struck, struck, false},
	} {
		r := record{issuedIn: c.issuedIn, endedIn: c.endedIn}
		r.first = attempt{entrances: c.entrances, ended: time.Unix(c.ended, 0)}
		if r.enteredAtStruckHost() != c.isExcused {
			t.Errorf("%s: excused must be %t", name, c.isExcused)
		}
	}
}
