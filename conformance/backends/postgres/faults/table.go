package faults

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"conformance/harness/load"
)

// table has a row per fault: minimum, median and maximum of the longest pauses on unaffected members.
func (r *run) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d × %s, seed %d, %d cores shared by servers, database and load; %d episodes, of which judgement found something in %d\n\n",
		count, r.version, r.seed, runtime.NumCPU(), r.session.Episode(), len(r.losses))
	b.WriteString("| fault | times | lasted | writes | linearizable reads | serializable reads | watches | goal for writes | losses |\n" +
		"|---|--:|--:|--:|--:|--:|--:|---|--:|\n")
	var names []string
	for _, i := range r.done {
		if i.missed == nil && !slices.Contains(names, i.name) {
			names = append(names, i.name)
			b.WriteString(r.row(slices.DeleteFunc(slices.Clone(r.done), func(other *injection) bool {
				return other.missed != nil || other.name != i.name
			})))
		}
	}
	return b.String()
}

// row is that of one fault. A star says that it affected all members, and was measured through them.
func (r *run) row(all []*injection) string {
	var lasted []time.Duration
	pauses := map[string][]time.Duration{}
	star, verdict, losses := "", "", 0
	for _, i := range all {
		lasted = append(lasted, i.ended-i.began)
		for what, length := range i.pauses {
			pauses[what] = append(pauses[what], length)
		}
		if i.affectsAll() {
			star = " *"
		}
		if r.losses[i.episode] != nil {
			losses++
		}
		if v := i.verdict(); verdict == "" || strings.HasSuffix(v, "missed") {
			verdict = v
		}
	}
	text := fmt.Sprintf("| %s%s | %d | %s |", all[0].name, star, len(all), spreadOf(lasted))
	for _, what := range load.Measured {
		text += fmt.Sprintf(" %s |", spreadOf(pauses[what]))
	}
	return text + fmt.Sprintf(" %s | %d |\n", verdict, losses)
}

// verdict holds the pause of writes through members that nothing affected against the goal.
func (i *injection) verdict() string {
	switch {
	case i.goal == 0:
		return ""
	case i.pauses[load.Writes] <= i.away+i.goal:
		return fmt.Sprintf("≤ %s reached", short(i.away+i.goal))
	}
	return fmt.Sprintf("≤ %s missed", short(i.away+i.goal))
}

// spreadOf is the least, the middle and the most; a dash if there is nothing.
func spreadOf(all []time.Duration) string {
	if len(all) == 0 {
		return "–"
	}
	slices.Sort(all)
	if len(all) == 1 {
		return short(all[0])
	}
	return fmt.Sprintf("%s / %s / %s", short(all[0]), short(all[len(all)/2]), short(all[len(all)-1]))
}

func short(d time.Duration) string {
	if d >= time.Second {
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	return fmt.Sprintf("%d ms", d.Milliseconds())
}
