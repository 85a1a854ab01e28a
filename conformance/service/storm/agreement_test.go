package storm

import (
	"testing"
	"time"
)

func TestAnOutageLastsOnlyWhileNoCallSucceeds(t *testing.T) {
	at := func(seconds float64) time.Time { return time.UnixMilli(int64(seconds * 1000)) }
	elsewhere := []span{{at(12), at(16)}, {at(10), at(13)}}
	e := experience{successes: []time.Time{at(15.5), at(1), at(10.5), at(30)}, elsewhere: elsewhere,
		troubled: append([]span{{at(20), at(25)}}, elsewhere...)}

	if least, most := e.least(), e.most(); least != 5*time.Second || most != 11*time.Second {
		t.Errorf("the clients have seen %v to %v", least, most)
	}
}
