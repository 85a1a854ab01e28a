package nodes

import (
	"sync/atomic"
	"time"
)

// Limit is the p99 below which a store holds a number of nodes.
const Limit = 100 * time.Millisecond

// step is the width of a bucket. All latencies beyond the last one share it.
const step, buckets = 100 * time.Microsecond, 100_000

// Latencies counts requests by their time. Millions of them take no more memory than one.
type Latencies struct {
	counts    [buckets]atomic.Int64
	all, slow atomic.Int64
}

func (l *Latencies) add(took time.Duration) {
	l.counts[min(max(took/step, 0), buckets-1)].Add(1)
	l.all.Add(1)
	if took >= Limit {
		l.slow.Add(1)
	}
}

// addFailure counts a request that has failed as one of the slowest.
func (l *Latencies) addFailure() { l.add(step * buckets) }

// Count is the number of requests.
func (l *Latencies) Count() int64 { return l.all.Load() }

// Percentile is in milliseconds, rounded up.
func (l *Latencies) Percentile(p int64) float64 {
	left := (l.all.Load()*p + 99) / 100
	for i := range l.counts {
		if left -= l.counts[i].Load(); left <= 0 {
			return float64(i+1) * step.Seconds() * 1000
		}
	}
	return 0
}

// tooSlowFor is true if the p99 of so many requests is over the limit, whatever the rest of them take.
func (l *Latencies) tooSlowFor(planned int64) bool { return l.slow.Load() > planned/100 }
