package faults

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/load"
	"conformance/harness/must"
	"conformance/harness/process"
)

// injection is one occurrence of a fault: its time, affected members, healing steps and pauses.
type injection struct {
	fault
	*run
	load *load.Load
	// begin is when it is planned, after the calm of its episode, unless another fault of its target lasts until later.
	begin, lasting time.Duration
	// number was drawn, and chooses among several members, regions or lengths.
	number  int
	episode int
	// affected are the members that cannot be expected to serve meanwhile.
	affected []*cluster.Member
	// heals end the fault, one after another.
	heals []func()
	notes []string

	// began and ended are the episode's times.
	began, ended time.Duration
	// away is how long the database took no write by itself.
	away time.Duration
	// missed says why it could not be injected: among others that may be.
	missed error
	// pauses holds the longest pause per request type on unaffected members; nil if there was none.
	pauses map[string]time.Duration
}

// drawn is set when other faults overlap. Steps that they make impossible are skipped.
func (i *injection) drawn() bool { return i.draw > 0 }

// happen injects the fault and heals it. Healing must work during any other fault.
func (i *injection) happen() {
	i.missed = must.Try(func() { i.inject(i) })
	if !i.drawn() {
		must.Do(i.missed)
		i.awaitService(i.load, "while the fault lasts", i.members.Others(i.affected...))
		i.lasting = i.calm
	}
	if i.missed == nil {
		process.Pause(i.ctx, i.lasting)
	}
	var failed error
	for _, heal := range i.heals {
		failed = errors.Join(failed, must.Try(heal))
	}
	if failed != nil {
		must.Do(fmt.Errorf("healing of %q: %w", i.name, failed))
	}
	must.Do(i.ctx.Err())
}

func (i *injection) affect(all ...*cluster.Member) {
	for _, m := range all {
		if !slices.Contains(i.affected, m) {
			i.affected = append(i.affected, m)
		}
	}
}

func (i *injection) affectsAll() bool { return len(i.affected) == count }

func (i *injection) note(format string, values ...any) {
	i.notes = append(i.notes, fmt.Sprintf(format, values...))
}

func (i *injection) atHealing(do func()) { i.heals = append(i.heals, do) }

// start starts a member that has ended. Among drawn faults it is started again, as a supervisor would, until it serves.
func (i *injection) start(m *cluster.Member) {
	if !i.drawn() {
		must.Do(m.Restart())
	} else if again := i.revive(m); again > 0 {
		i.note("%s took %d more starts", m.Name, again)
	}
}

// String is the fault as it was planned.
func (i *injection) String() string {
	return fmt.Sprintf("%s (at %.1f s for %.1f s)", i.name, i.begin.Seconds(), i.lasting.Seconds())
}

// settling is how long after its fault a member may still be on its way back.
const settling = 2 * time.Second

// measure finds the longest pauses while each fault was under way, through members that neither it nor another affected
// then or just before; one that affects all is measured through all that no other did.
func (r *run) measure(record *load.Record, episode []*injection) {
	for _, i := range episode {
		affected := slices.Clone(r.deserted)
		if !i.affectsAll() {
			affected = append(affected, i.affected...)
		}
		for _, other := range episode {
			if other != i && other.began < i.ended && i.began < other.ended+settling {
				affected = append(affected, other.affected...)
			}
		}
		for _, m := range r.members.Others(affected...) {
			if i.pauses == nil {
				i.pauses = map[string]time.Duration{}
			}
			for _, what := range load.Measured {
				pause, _ := load.LongestPause(record.Answers(what, m.Name), i.began, i.ended)
				i.pauses[what] = max(i.pauses[what], pause)
			}
		}
	}
}

func (i *injection) line() string {
	text := fmt.Sprintf("%6.1f s to %6.1f s  %-52s", i.began.Seconds(), i.ended.Seconds(), i.name)
	switch {
	case i.missed != nil:
		return fmt.Sprintf("%s could not be injected: %v", text, i.missed)
	case i.pauses == nil:
		text += " no member was left alone"
	default:
		for _, what := range load.Measured {
			text += fmt.Sprintf(" %s %s,", what, short(i.pauses[what]))
		}
	}
	return text + "  " + strings.Join(i.notes, "; ")
}
