package faults

import (
	"math/rand/v2"
	"slices"
	"time"
)

const (
	fewest, most = 4, 7
	// spread is how long after the first moment the last fault of an episode begins.
	spread = 16 * time.Second
	// ofATarget is how many faults of one target an episode has.
	ofATarget = 2
)

// schedule draws episodes with so many faults in all. Each fault comes as often as its weight says before any comes again.
func schedule(seed uint64, count int, from []fault) (episodes [][]*injection) {
	random := rand.New(rand.NewPCG(seed, 0xfa0175))
	var waiting []fault
	for left := count; left > 0; {
		if len(waiting) < 2*most*ofATarget {
			var all []fault
			for _, f := range from {
				all = append(all, slices.Repeat([]fault{f}, f.weight)...)
			}
			random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			waiting = append(waiting, all...)
		}
		var episode []*injection
		for size := min(left, fewest+random.IntN(most-fewest+1)); len(episode) < size; {
			next := slices.IndexFunc(waiting, func(f fault) bool { return fits(episode, f) })
			if next < 0 {
				break
			}
			episode = append(episode, place(random, waiting[next]))
			waiting = slices.Delete(waiting, next, next+1)
		}
		if len(episode) == 0 {
			break
		}
		left -= len(episode)
		episodes = append(episodes, episode)
	}
	return episodes
}

func fits(episode []*injection, f fault) bool {
	same := 0
	for _, other := range episode {
		if other.target == f.target {
			same++
		}
		if other.lasts.slow && f.target == database || f.lasts.slow && other.target == database {
			return false
		}
	}
	return same < ofATarget
}

func place(random *rand.Rand, f fault) *injection {
	between := func(least, most time.Duration) time.Duration {
		return (least + time.Duration(random.Int64N(int64(most-least)+1))).Round(100 * time.Millisecond)
	}
	return &injection{fault: f, begin: between(0, spread), lasting: between(f.lasts.least, f.lasts.most),
		number: random.IntN(1 << 16)}
}
