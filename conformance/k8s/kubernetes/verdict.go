package kubernetes

import (
	"context"
	"fmt"
	"time"

	"conformance/harness/must"
)

// judgeWatches makes a last write, waits until all watches and informers have seen it, and checks their events against the
// ledger.
func (r *run) judgeWatches() {
	must.Do(r.ledger.create(r.ctx, r.cached, "load-0/fence"))
	fence := r.ledger.floor()
	for _, s := range r.servers() {
		r.eventually(20*time.Second, s.name+" raw watch sees the last write",
			func(context.Context) error {
				if at := s.watch.position(); at < fence {
					return fmt.Errorf("at %d of %d", at, fence)
				}
				return nil
			})
		r.sound(s.watch.judge(r.ledger, r.from, r.outages), s.name+" raw watch saw every write once and in order",
			"%d events, %d acknowledged writes", len(s.watch.delivered()), len(r.ledger.acked))
	}
	r.informersAgree()
	r.sound(r.ledger.violations, "resourceVersions are unique and follow real time", "")
	r.checkListed("at the end")
}

// judgeMetrics checks the API servers' metrics about the store.
func (r *run) judgeMetrics() {
	end := r.scrape()
	if r.store != nil {
		inside, outside := r.store.probing.split(r.outages)
		asked := r.store.probing.asked.Load()
		r.check(len(outside) == 0 && asked > 0, "store's /livez and /readyz are ok outside the outages",
			"asked %d times, failed %d; outside: %v", asked, len(inside), outside)
	}
	for _, s := range r.servers() {
		m := end[s.name]
		r.checkOutside(s, m, "etcd_request_errors_total")
		streams := m.sum("etcd_requests_total", `operation="listStream"`)
		r.check(streams > 0, s.name+" lists by RangeStream", "%.0f streams, %.0f lists streamed",
			streams,
			m.sum("apiserver_storage_list_duration_seconds_count", `streamed="true"`))
		r.check(m.sum("apiserver_storage_decode_errors_total") == 0, s.name+" decodes every value", "")
		size := m.sum("apiserver_storage_size_bytes")
		r.check(size > 0, s.name+" learns the store's size", "%.0f bytes", size)
	}
	r.judgeConsistentReads(end[r.cached.name])
}

// checkOutside passes when a counter grew only between the two scrapes around each outage.
func (r *run) checkOutside(s *apiServer, end metrics, name string, labels ...string) {
	outside, inside := outsideGrowth(name, r.outages, s.name, end, labels...)
	r.sound(outside, fmt.Sprintf("%s %s%v is zero outside the outages", s.name, name, labels),
		"%.0f in the outages", inside)
}

func (r *run) judgeConsistentReads(end metrics) {
	const reads = "apiserver_watch_cache_consistent_read_total"
	r.checkOutside(r.cached, end, reads, `fallback="true"`)
	r.checkOutside(r.cached, end, reads, `fallback="skipped"`)
	// A read of a kind that is being deleted fails on any store.
	r.checkOutside(r.cached, end, reads, `success="false"`, `!group="conformance.invalid"`)
	fromCache, notices := end.sum(reads, `success="true"`,
		`fallback="false"`), end.sum("etcd_bookmark_total")
	r.check(fromCache > 0 && notices > 0, "consistent reads come from the cache by progress notices",
		"%.0f reads, %.0f notices", fromCache, notices)
	r.check(end.sum(comparisons, `status="failure"`) == 0,
		"watch cache and store agree where the API server compared them",
		"%.0f comparisons", end.sum(comparisons))
}
