package regions

import (
	"slices"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
	"conformance/harness/wan"
)

// observer measures one client's puts at home while the far member is in trouble. That is an observer, or an ordinary member of etcd,
// whose learners serve no watches.
func (t *trial) observer() {
	var args []string
	if t.column.system == meridian {
		args = []string{"--observer"}
	}
	leader, distant := t.startThree(args...)
	atHome, afar := t.connect(leader), t.connect(distant)
	awaitRecovery := func() {
		t.await("the far member to serve again", func() (bool, string) { return afar.get(t.ctx) == nil, "" })
	}

	t.writeAtHome(atHome, "well")

	// It runs for 20 ms in every 500, which is too little to keep up and enough to keep its connections.
	slowing := t.background()
	slowing.running.Go(func() {
		for slowing.ctx.Err() == nil && distant.Pause() == nil {
			process.Pause(slowing.ctx, 480*time.Millisecond)
			_ = distant.Resume()
			process.Pause(slowing.ctx, 20*time.Millisecond)
		}
	})
	t.writeAtHome(atHome, "slow")
	slowing.stop()
	awaitRecovery()

	t.network.Cut(far, wan.BlackHole)
	t.writeAtHome(atHome, "cut off")
	t.network.Heal(far)
	awaitRecovery()

	distant.Kill()
	t.writeAtHome(atHome, "dead")
}

// writeAtHome notes the time of 999 in 1,000 puts beside the median, because a pause of the leader delays only one put.
func (t *trial) writeAtHome(c client, condition string) {
	var times []time.Duration
	for first := time.Now(); time.Since(first) < t.lasts; {
		began := time.Now()
		must.Do(c.put(t.ctx))
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	figure := "put at home while the observer is " + condition
	t.note(row{figure + ", median", "ms", noGoal}, median(times).Seconds()*1000)
	t.note(row{figure + ", p99.9", "ms", noGoal}, times[len(times)*999/1000].Seconds()*1000)
}
