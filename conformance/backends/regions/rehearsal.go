package regions

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/load"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/wan"
)

var (
	threeRegions       = []string{home, "east", "west"}
	serverInEachRegion = []server{{"pg1", home}, {"pg2", "east"}, {"pg3", "west"}}
)

// writeGoal is how soon after the database's first commit the members should write again.
const writeGoal = 2 * time.Second

// rehearsal is the loss of the home region on one stage.
type rehearsal struct {
	*stage
	// undetected is the time from the loss to the failover, and calm that before the loss and after the return.
	undetected, calm time.Duration
}

// Main is the area regions.
func Main(ctx context.Context) error {
	backend := flag.String("backend", "postgres", "postgres or cosmos")
	roundTrip := flag.Duration("round-trip", 70*time.Millisecond, "between any two regions")
	undetected := flag.Duration("undetected", 10*time.Second, "the time from the loss of the region to the database's failover")
	calm := flag.Duration("calm", 5*time.Second, "how long the load runs before the loss and after the return")
	clients := flag.String("clients", "etcd,kubernetes", "who uses the store, in one rehearsal each")
	common := options.Parse(map[string]string{"undetected": "6s", "calm": "1s", "clients": "etcd"})
	if *backend != "postgres" && *backend != "cosmos" {
		return fmt.Errorf("there is no backend %q, only postgres and cosmos", *backend)
	}

	rehearse := func(title string, under func(*rehearsal)) error {
		fmt.Printf("%s, on %s, with %v between the regions\n", title, *backend, *roundTrip)
		return onStage(ctx, common.Meridian, *roundTrip, func(s *stage) {
			if *backend == "cosmos" {
				s.startCosmos()
			} else {
				s.startPostgres(serverInEachRegion...)
			}
			for _, region := range threeRegions {
				s.add(region, "--watch-progress-notify-interval=5s")
			}
			s.start()
			under(&rehearsal{s, *undetected, *calm})
		})
	}
	for name := range strings.SplitSeq(*clients, ",") {
		var err error
		switch name {
		case "etcd":
			err = rehearse("etcd's clients", func(r *rehearsal) { r.underLoad(common.Seed) })
		case "kubernetes":
			err = rehearse("API servers", (*rehearsal).underAPIServers)
		default:
			err = fmt.Errorf("there are no clients %q, only etcd and kubernetes", name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// underLoad has every answer of every member checked against one history.
func (r *rehearsal) underLoad(seed uint64) {
	const mixers = 2
	session := must.Get(load.NewSession(r.ctx, r.members, seed, mixers, 0))
	session.Slack = 20 * time.Millisecond

	l := must.Get(session.Run(r.ctx, func(l *load.Load) error {
		return must.Try(func() { r.perform(l.Record, load.Measured, []string{load.SerializableReads}) })
	}))
	if failed := l.FailedSerializableReads(); failed > 0 {
		must.Do(fmt.Errorf("%d serializable reads failed", failed))
	}
	var longest time.Duration
	for _, m := range r.members.Members {
		answers := l.Answers(load.SerializableReads, m.Name)
		pause, _ := load.LongestPause(answers, answers[0], answers[len(answers)-1])
		longest = max(longest, pause)
	}
	report("the longest time between two serializable reads of a member", longest)
	fmt.Printf("  %v\n", session.Tally)
}

// perform loses the home region and brings it back, while clients note their answers in the record. Of the kinds of request that they
// make, the local ones must be answered even while the database is away.
func (r *rehearsal) perform(record *load.Record, kinds, local []string) {
	all := r.members.Members
	remaining := r.members.Others(all[0])
	r.awaitAnswers(record, "before the loss", kinds, all)
	r.pause(r.calm)
	r.awaitLeaderIn(home)
	firstTerm := r.term()

	r.network.Cut(home, wan.BlackHole)
	r.pause(r.undetected)
	r.awaitAnswers(record, "while no region takes writes", local, all)

	began := record.Now()
	moved := r.backend.failOver()
	promoted, commits := record.Now()-time.Since(moved.promoted), record.Now()-time.Since(moved.commits)
	r.awaitAnswers(record, "after the failover", kinds, remaining)
	report(fmt.Sprintf("from the promotion in %s to the database's first commit", moved.region), commits-promoted)
	for _, m := range remaining {
		took := firstAfter(record.Answers(load.Writes, m.Name), began) - commits
		outcome := "met"
		if took > writeGoal {
			outcome = "missed"
		}
		fmt.Printf("  from that commit to the first write through %s: %.2f s (at most %v: %s)\n", m.Name, took.Seconds(), writeGoal, outcome)
	}
	r.awaitLeaderIn(moved.region)
	fmt.Printf("  the leader is in %s, after %d new terms\n", moved.region, r.term()-firstTerm)

	healed := record.Now()
	healedTerm := r.term()
	r.network.Heal(home)
	r.awaitAnswers(record, "after the return", kinds, all)
	report("from the return to the first write through "+all[0].Name, firstAfter(record.Answers(load.Writes, all[0].Name), healed)-healed)
	r.pause(r.calm)
	r.awaitLeaderIn(moved.region)
	r.awaitAnswers(record, "at the end", kinds, all)
	for _, m := range remaining {
		pause, _ := load.LongestPause(record.Answers(load.Writes, m.Name), healed, record.Last(load.Writes, m.Name))
		report("since the return, the longest time between two writes through "+m.Name, pause)
	}
	fmt.Printf("  the leader is in %s, after %d more terms\n", moved.region, r.term()-healedTerm)
}

// awaitAnswers waits until each of the members has answered each kind of request since now.
func (r *rehearsal) awaitAnswers(record *load.Record, when string, kinds []string, members []*cluster.Member) {
	since := record.Now()
	for _, m := range members {
		for _, kind := range kinds {
			r.await(fmt.Sprintf("a %s through %s %s", kind, m.Name, when), func() (bool, string) {
				return record.Last(kind, m.Name) > since, ""
			})
		}
	}
}

// firstAfter returns the first of the moments that is later than another. There must be one.
func firstAfter(moments []time.Duration, after time.Duration) time.Duration {
	for moments[0] <= after {
		moments = moments[1:]
	}
	return moments[0]
}

func report(what string, length time.Duration) { fmt.Printf("  %s: %.2f s\n", what, length.Seconds()) }
