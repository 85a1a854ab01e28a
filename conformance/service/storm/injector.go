package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
	"conformance/service/sick"
)

// revivalInterval is about how soon systemd starts a host again.
const revivalInterval = 500 * time.Millisecond

// injector has one fault after another strike the hosts, and starts a host again that has ended by itself.
type injector struct {
	service *sick.Service
	random  *rand.Rand
	faults  []sick.Fault
	// length is that of a fault, and pause the least time between two.
	length, pause time.Duration

	phase atomic.Pointer[phase]
	// struck counts the faults, and endings describes each end of a host that no fault has asked for.
	struck  int
	endings []string
}

// phase is the time of one fault, or that between its end and the next. The zero value is the time before the first.
type phase struct {
	fault, victim string
	isInForce     bool
	since         time.Time
}

func (p phase) strikes(host string) bool { return p.isInForce && p.victim == host }

func (p phase) String() string {
	switch {
	case p.fault == "":
		return "no fault yet"
	case p.isInForce:
		return p.fault
	default:
		return p.fault + ", after its end"
	}
}

func (in *injector) present() phase {
	if p := in.phase.Load(); p != nil {
		return *p
	}
	return phase{}
}

// run goes through all faults in a random order, again and again, until ctx ends. No fault is in force when it returns.
func (in *injector) run(ctx context.Context) (err error) {
	defer must.Return(&err)
	for ctx.Err() == nil {
		for _, i := range in.random.Perm(len(in.faults)) {
			in.rest(ctx)
			if ctx.Err() == nil {
				in.strike(ctx, in.faults[i])
			}
		}
	}
	return nil
}

func (in *injector) strike(ctx context.Context, fault sick.Fault) {
	order := in.random.Perm(sick.HostCount)
	target := sick.Target{Victim: in.service.Machines[order[0]], Other: in.service.Machines[order[1]]}
	fmt.Printf("%s %s strikes %s\n", clock(), fault, target.Victim.Name)
	in.struck++
	in.phase.Store(&phase{fault: fault.Name, victim: target.Victim.Name, isInForce: true, since: time.Now()})

	must.Do(fault.Begin(target))
	defer func() {
		must.Do(fault.End(target))
		in.phase.Store(&phase{fault: fault.Name, victim: target.Victim.Name, since: time.Now()})
	}()
	for began := time.Now(); time.Since(began) < in.length && ctx.Err() == nil; in.tick(ctx) {
		must.Do(fault.Renew(target))
	}
}

// rest waits for the pause and for all hosts to be ready, so that faults do not overlap.
func (in *injector) rest(ctx context.Context) {
	isUnready := func(h *hosts.Host) bool { return h.Admin.Ready(ctx) != nil }
	for began := time.Now(); ctx.Err() == nil; in.tick(ctx) {
		if time.Since(began) < in.pause {
			continue
		}
		if !slices.ContainsFunc(in.service.Hosts, isUnready) {
			return
		}
		if time.Since(began) > in.pause+process.Patient(settleLimit) {
			must.Do(errors.New("a host is not ready again in the phase " + in.present().String()))
		}
	}
}

func (in *injector) tick(ctx context.Context) {
	process.Pause(ctx, revivalInterval)
	for _, m := range in.service.Machines {
		if failure := must.Get(m.Revive()); failure != "" {
			ending := fmt.Sprintf("%s, during %s: %s", clock(), in.present(), failure)
			fmt.Println(ending)
			in.endings = append(in.endings, ending)
		}
	}
}

// clock is the time as the hosts' logs have it.
func clock() string { return time.Now().UTC().Format(time.TimeOnly) }
