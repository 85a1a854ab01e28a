package faults

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/load"
)

func TestEveryFaultIsDrawnButThoseThatAffectNothingOrTwoTargets(t *testing.T) {
	undrawn := []string{"nothing", "PostgreSQL's primary and the leader killed",
		"the journal's table gone, and a member starts"}
	for _, f := range slices.Concat(faults, cosmosFaults) {
		if drawn := f.weight > 0; drawn == slices.Contains(undrawn, f.name) || f.lasts.least > f.lasts.most {
			t.Errorf("%q is drawn: %v, for %v", f.name, drawn, f.lasts)
		}
	}
}

func TestASeedIsASchedule(t *testing.T) {
	one, same, other := schedule(7, 200, faults), schedule(7, 200, faults), schedule(8, 200, faults)
	if fmt.Sprint(one) != fmt.Sprint(same) {
		t.Error("the same seed draws two schedules")
	}
	if fmt.Sprint(one) == fmt.Sprint(other) {
		t.Error("two seeds draw one schedule")
	}
}

func TestAScheduleHasAllKindsAndNoTwoThatContend(t *testing.T) {
	drawable := len(slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.weight == 0 }))
	for seed := range uint64(50) {
		times := map[string]int{}
		count, overlaps := 0, 0
		for _, episode := range schedule(seed, 200, faults) {
			taken := map[target]int{}
			for n, i := range episode {
				times[i.name]++
				taken[i.target]++
				if i.begin > spread || i.lasting < i.lasts.least || i.lasting > i.lasts.most {
					t.Fatalf("seed %d: %v", seed, i)
				}
				for _, other := range episode[:n] {
					if i.begin < other.begin+other.lasting && other.begin < i.begin+i.lasting {
						overlaps++
					}
				}
			}
			for of, many := range taken {
				if many > ofATarget {
					t.Fatalf("seed %d: %d faults of target %v", seed, many, of)
				}
			}
			count += len(episode)
		}
		if count != 200 || len(times) != drawable || overlaps < 100 {
			t.Fatalf("seed %d: %d faults of %d kinds, %d overlaps", seed, count, len(times), overlaps)
		}
	}
}

func TestAFewFaultsAreNoMoreThanAsked(t *testing.T) {
	for count := range 9 {
		got := 0
		for _, episode := range schedule(1, count, faults[1:3]) {
			got += len(episode)
		}
		if got != count {
			t.Errorf("%d faults of %d", got, count)
		}
	}
}

const ms = time.Millisecond

// episodeOf has m1 affected from 100 to 300 ms and m2 from 250 to 400; m1 answers nothing while it is, m2 and m3 pause for 120 ms
// from 150 ms on.
func episodeOf() (*run, *load.Record, []*injection) {
	var all []*cluster.Member
	record := load.NewRecord()
	for _, name := range []string{"m1", "m2", "m3"} {
		all = append(all, &cluster.Member{Name: name})
		for at := time.Duration(0); at <= 500*ms; at += 10 * ms {
			if name == "m1" && at > 100*ms && at < 300*ms || at > 150*ms && at < 270*ms {
				continue
			}
			for _, what := range load.Measured {
				record.Sign(what, name, at)
			}
		}
	}
	r := &run{members: &cluster.Cluster{Members: all}, session: &load.Session{}}
	return r, record, []*injection{
		{fault: faults[1], episode: 1, began: 100 * ms, ended: 300 * ms, affected: all[:1]},
		{fault: faults[2], episode: 12, began: 250 * ms, ended: 400 * ms, affected: all[1:2]},
	}
}

func TestPausesBelongToMembersThatNothingAffected(t *testing.T) {
	r, record, episode := episodeOf()
	r.measure(record, episode)
	for _, i := range episode {
		if i.pauses[load.Writes] != 120*ms || i.pauses[load.Watches] != 120*ms {
			t.Errorf("%s: %v", i.name, i.pauses)
		}
	}
	// One that affects all is measured through those that the other left.
	episode[1].affected = r.members.Members
	episode[0].pauses, episode[1].pauses = nil, nil
	r.measure(record, episode)
	if episode[0].pauses != nil || episode[1].pauses[load.Writes] != 120*ms {
		t.Errorf("%v, %v", episode[0].pauses, episode[1].pauses)
	}
	// Nor does one count that ended by itself.
	r.deserted = r.members.Members[1:]
	episode[1].pauses = nil
	r.measure(record, episode)
	if episode[1].pauses != nil {
		t.Errorf("%v", episode[1].pauses)
	}
	// Nor one that another affected just before.
	r, record, episode = episodeOf()
	episode[1].began, episode[1].ended, episode[1].affected = 310*ms, 400*ms, r.members.Members[2:]
	episode[0].affected = r.members.Members[:2]
	r.measure(record, episode)
	if episode[1].pauses != nil {
		t.Errorf("%v", episode[1].pauses)
	}
	// A pause long before a fault is not attributed to it.
	r, record, episode = episodeOf()
	episode[0].began, episode[0].ended = 420*ms, 450*ms
	episode[1].affected = nil
	r.measure(record, episode)
	if episode[0].pauses[load.Writes] != 10*ms {
		t.Errorf("%v", episode[0].pauses)
	}
}

func TestTheTableCountsKindsAndLosses(t *testing.T) {
	r, record, episode := episodeOf()
	r.measure(record, episode)
	r.done, r.losses = append(episode, episode[0]), map[int]error{1: errors.New("a write is LOST")}
	text := r.table()
	for _, want := range []string{
		"| " + faults[1].name + " | 2 | 200 ms / 200 ms / 200 ms | 120 ms / 120 ms / 120 ms |", " | 2 |\n| " +
			faults[2].name, " | 0 |\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestAGoalIsMissedByAMillisecond(t *testing.T) {
	i := &injection{fault: fault{goal: handOverGoal}, pauses: map[string]time.Duration{load.Writes: handOverGoal}}
	for _, want := range []string{"reached", "missed", "reached"} {
		if !strings.HasSuffix(i.verdict(), want) {
			t.Errorf("%s: %s", want, i.verdict())
		}
		i.pauses[load.Writes] += ms
		if want == "missed" {
			// PostgreSQL's own outage is not attributed to Meridian.
			i.away = time.Second
		}
	}
}
