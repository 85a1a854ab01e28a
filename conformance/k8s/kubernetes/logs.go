package kubernetes

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
)

// judgeLogs searches the logs for errors about the store, and reports each process's resource use.
func (r *run) judgeLogs() {
	for _, s := range r.servers() {
		inside, outside := storageErrors(s.process.Log).split(r.outages)
		r.sound(outside, s.name+" log has no error that names storage", "%d such lines in the outages",
			len(inside))
		unsupported := must.Get(grepFile(s.process.Log, unsupportedFeature))
		r.sound(unsupported, s.name+" finds RequestWatchProgress and RangeStream supported", "")
		noteUsage(s.process)
	}
	if r.store != nil {
		_, outside := storeErrors(r.store.LogPath()).split(r.outages)
		r.sound(outside, "store's log has no error and no panic", "")
		noteUsage(r.store.Process())
	}
	if r.account != nil {
		for _, host := range r.account.service.Hosts {
			_, outside := storeErrors(host.Process.Log).split(r.outages)
			r.sound(outside, host.Name+"'s log has no error and no panic", "")
			noteUsage(host.Process)
		}
	}
}

func noteUsage(p *process.Process) {
	u := p.Usage()
	fmt.Printf("  %s: cpu %.1f s, resident %d MiB, peak %d MiB, written %d MiB\n", p.Name,
		u.CPU.Seconds(), u.Resident>>20,
		u.PeakResident>>20, u.Written>>20)
}

// compactorLag is how long after an outage an API server may find that its watch of compact_rev_key,
// which hears of no progress, was overtaken by compaction; it says so once, on any store.
const compactorLag = time.Minute

var (
	compactorOvertaken = regexp.MustCompile(`compact\.go:\d+\] etcd: endpoint .*: ` +
		`etcdserver: mvcc: required revision has been compacted$`)
	// discardedSync matches an API server canceling its own request at startup (see discarded). An error of the store would be a
	// gRPC error.
	discardedSync = regexp.MustCompile(`watcher\.go:\d+\] failed to sync with latest state: context canceled$`)
	serverError   = regexp.MustCompile(`^[EF]\d{4} |"level":"(error|dpanic|panic|fatal)"|^panic:|^fatal error:`)
	klogTime      = regexp.MustCompile(`^[WEF](\d{4} \d{2}:\d{2}:\d{2}\.\d{6}) `)
	// ofStorage is a line of klog from a file of the storage layer, or with a word of it.
	ofStorage = regexp.MustCompile(`(?i) (compact|watcher|store|decoder|lease_manager|watch_cache|cache_watcher|delegator|` +
		`feature_support_checker)\.go:|etcd|storage|cacher|mvcc|rpc error|transport:|watch chan`)
	unsupportedFeature = regexp.MustCompile(`(RequestWatchProgress|RangeStream).*not support|` +
		`not support.*(RequestWatchProgress|RangeStream)`)
	storeError      = regexp.MustCompile(`"level":"(error|dpanic|panic|fatal)"|^panic:|panicked at`)
	compactedWatch  = regexp.MustCompile(`^W.*watch chan error: .*required revision has been compacted`)
	leaderlessWatch = regexp.MustCompile(`^E.*watch chan error: ` + noLeader)
)

const noLeader = "etcdserver: no leader"

// storageErrors are the error lines of an API server's log that name the store.
func storageErrors(path string) *incidents {
	return logged(path, serverError, func(line string) bool {
		return klogTime.MatchString(line) && !ofStorage.MatchString(line) ||
			discardedSync.MatchString(line)
	})
}

// storeErrors returns the errors in the store's log. Failed probes are checked separately.
func storeErrors(path string) *incidents {
	return logged(path, storeError, func(line string) bool {
		return strings.Contains(line,
			`"Health check error"`)
	})
}

// logged are the lines of a log that match, each at its time, without those that are left out.
func logged(path string, pattern *regexp.Regexp, leftOut func(string) bool) *incidents {
	found := &incidents{}
	for _, line := range must.Get(grepFile(path, pattern)) {
		if leftOut != nil && leftOut(line) {
			continue
		}
		at := timeOf(line)
		from := at
		if compactorOvertaken.MatchString(line) {
			from = at.Add(-compactorLag)
		}
		found.add(from, at, line)
	}
	return found
}

// timeOf is when a line was written. One that does not say lies outside every outage.
func timeOf(line string) time.Time {
	if parts := klogTime.FindStringSubmatch(line); parts != nil {
		at, _ := time.ParseInLocation("2006 0102 15:04:05.000000", time.Now().Format("2006 ")+parts[1],
			time.Local)
		return at
	}
	var record struct{ TS string }
	_ = json.Unmarshal([]byte(line), &record)
	at, _ := time.Parse("2006-01-02T15:04:05.999999Z0700", record.TS)
	return at
}

func grepFile(path string, pattern *regexp.Regexp) (found []string, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Buffer(make([]byte, 1<<20), 1<<24)
	for lines.Scan() {
		if pattern.MatchString(lines.Text()) {
			found = append(found, strings.TrimSpace(lines.Text()))
		}
	}
	return found, lines.Err()
}
