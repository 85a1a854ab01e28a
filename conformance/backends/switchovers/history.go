package switchovers

import (
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// jump is a gap between two revisions of a store, of which the second should have followed the first.
type jump struct{ from, to int64 }

// jumpsOf finds the gaps in a store at a revision, whose every change has created one of the keys.
func jumpsOf(keys []*mvccpb.KeyValue, revision int64) (jumps []jump) {
	// A new store is at revision 1, and the next write would have the one after the present.
	revisions := []int64{1, revision + 1}
	for _, kv := range keys {
		revisions = append(revisions, kv.ModRevision)
	}
	slices.Sort(revisions)

	for i := 1; i < len(revisions); i++ {
		if revisions[i] != revisions[i-1]+1 {
			jumps = append(jumps, jump{from: revisions[i-1], to: revisions[i]})
		}
	}
	return jumps
}

// missingOf are the writes that the keys do not have, or not at the revision that was acknowledged.
func missingOf(writes []write, keys []*mvccpb.KeyValue) (missing []write) {
	revisions := map[string]int64{}
	for _, kv := range keys {
		if string(kv.Value) == string(kv.Key) {
			revisions[string(kv.Key)] = kv.ModRevision
		}
	}

	for _, w := range writes {
		if revisions[w.key] != w.revision {
			missing = append(missing, w)
		}
	}
	return missing
}

// pause is the time between two acknowledged writes of one client.
type pause struct {
	length time.Duration
	ended  time.Time
}

func longestPause(writes []write) (longest pause) {
	for i := 1; i < len(writes); i++ {
		if length := writes[i].at.Sub(writes[i-1].at); length > longest.length {
			longest = pause{length: length, ended: writes[i].at}
		}
	}
	return longest
}

// reusedOf are the writes after a failover that have a revision twice, or none above the highest from before it.
func reusedOf(after []write, highest int64) (reused []write) {
	given := map[int64]bool{}
	for _, w := range after {
		if w.revision <= highest || given[w.revision] {
			reused = append(reused, w)
		}
		given[w.revision] = true
	}
	return reused
}
