package sick

import (
	"cmp"
	"fmt"
	"time"
)

// recovery says when clients were served again after a fault, as far as is known now.
type recovery struct {
	// took is the time from the fault to the first success that no failure has followed.
	took time.Duration
	// steady is for how long all attempts have succeeded since. It is zero if the last one has failed.
	steady time.Duration
	// cause is the last failure.
	cause error
}

// recoveryOf reads attempts in the order of their beginning, up to the first that is still in progress.
func recoveryOf(attempts []attempt, struck time.Time) (r recovery) {
	var served time.Time
	for _, a := range attempts {
		switch {
		case a.began.Before(struck):
		case a.ended.IsZero():
			return r
		case a.err != nil:
			served, r = time.Time{}, recovery{cause: a.err}
		default:
			if served.IsZero() {
				served = a.ended
			}
			r.took, r.steady = served.Sub(struck), max(a.began.Sub(served), 0)
		}
	}
	return r
}

// slowest is the recovery of a group of clients: they are served again when the last one is.
func slowest(probes []*probe, struck time.Time) (all recovery) {
	for i, p := range probes {
		one := p.recovery(struck)
		all.took = max(all.took, one.took)
		if i == 0 || one.steady < all.steady {
			all.steady, all.cause = one.steady, cmp.Or(one.cause, all.cause)
		}
	}
	return all
}

// comparison is how one kind of client has fared in both stores.
type comparison struct {
	service, plain recovery
	// calm is how steady a recovery must be to count.
	calm time.Duration
}

const (
	// usualMostRatio is how many times a plain cluster's time the service may take.
	usualMostRatio = 2.0
	// nextToNoTime is a plain cluster's time below which the ratio would measure only the probes' interval and the machine.
	nextToNoTime = time.Second
)

func (c comparison) counts(r recovery) bool { return r.steady >= c.calm }

// ratio is that of the two times. The remark says why it means nothing, if so.
func (c comparison) ratio() (ratio float64, remark string) {
	switch {
	case !c.counts(c.service):
		return 0, "no ratio: the service has not recovered"
	case !c.counts(c.plain):
		return 0, "no ratio: the plain cluster has not recovered"
	}
	ratio = c.service.took.Seconds() / c.plain.took.Seconds()
	if c.plain.took < nextToNoTime {
		return ratio, fmt.Sprintf("ratio %.1f, not asserted: the plain cluster takes next to no time", ratio)
	}
	return ratio, ""
}

func (c comparison) String() string {
	show := func(r recovery) string {
		if !c.counts(r) {
			return "never"
		}
		return fmt.Sprintf("%.1f s", r.took.Seconds())
	}
	ratio, remark := c.ratio()
	return fmt.Sprintf("service %6s, plain cluster %6s, %s", show(c.service), show(c.plain), cmp.Or(remark, fmt.Sprintf("ratio %.1f", ratio)))
}
