package regions

import (
	"context"
	"math/rand/v2"
	"time"

	"conformance/harness/load"
	"conformance/harness/must"
	"conformance/harness/wan"
)

// heal cuts the far region off for three to six seconds, while both regions write, and times its first write afterwards.
func (t *trial) heal() {
	leader, distant := t.startThree()
	atHome, afar := t.connect(leader), t.connect(distant)
	record := load.NewRecord()
	writers := t.background()
	writers.every(50*time.Millisecond, func(ctx context.Context) { _ = atHome.put(ctx) })
	writers.every(t.column.roundTrip/2, func(ctx context.Context) {
		if afar.put(ctx) == nil {
			record.Sign(load.Writes, far, record.Now())
		}
	})

	firstWrites := func(how wan.Fault) (times []time.Duration) {
		for range t.rounds {
			t.pause(time.Second)
			t.network.Cut(far, how)
			t.pause(3*time.Second + rand.N(3*time.Second))
			healed := record.Now()
			t.network.Heal(far)
			t.await("a far write after the cut", func() (bool, string) { return record.Last(load.Writes, far) > healed, "" })
			times = append(times, firstAfter(record.Answers(load.Writes, far), healed)-healed)
		}
		return times
	}
	term := t.term()
	t.noteRoundTrips("first far write after a link has healed that reset connections", 5, firstWrites(wan.Reset))
	t.noteRoundTrips("first far write after a link has healed that dropped packets", 5, firstWrites(wan.BlackHole))
	t.note(row{"new terms during those cuts", "", 0}, float64(t.term()-term))
}

// join times a new far member from the start of its process to its first linearizable read. The store is so small that its bytes take no
// time, but it has a thousand entries.
func (t *trial) join() {
	leader, _ := t.startThree()
	atHome := t.connect(leader)
	for range 1000 {
		must.Do(atHome.put(t.ctx))
	}

	var times []time.Duration
	for range t.rounds {
		m := t.addLater(atHome)
		began := time.Now()
		must.Do(m.Restart())
		times = append(times, time.Since(began))
	}
	t.noteRoundTrips("joining, until the first linearizable get", 20, times)
}

// observed is how long the leader is watched after the members at home are back.
const observed = 15 * time.Second

// leadership restarts the leader, and then both members at home, so that the far one leads meanwhile if it can.
func (t *trial) leadership() {
	leader, distant := t.startThree()
	must.Do(leader.Stop())
	must.Do(leader.Restart())
	t.noteRoundTrips("put at home after the leader was restarted", 0, t.sample(t.connect(leader).put))

	atHome := t.members.Others(distant)
	for _, m := range atHome {
		m.Kill()
	}
	t.pause(settling)
	// Only Meridian's far member has a term of its own by now, since one etcd of three is no quorum.
	term := t.term()
	for _, m := range atHome {
		must.Do(m.Launch())
	}
	must.Do(atHome[0].AwaitReady())

	returned := never
	for back := time.Now(); time.Since(back) < observed; t.pause(100 * time.Millisecond) {
		if returned == never && t.regions[t.leader()] == home {
			returned = time.Since(back).Seconds()
		}
	}
	t.note(row{"from the return of both members at home until one of them leads", "s", 10}, returned)
	t.note(row{"new terms in the 15 s after that return", "", 1}, float64(t.term()-term))
	t.noteRoundTrips("put at home after that", 0, t.sample(t.connect(leader).put))
}
