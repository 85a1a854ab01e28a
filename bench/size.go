package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/must"
	"conformance/harness/process"
)

// Size is the area bench-size: a store of Kubernetes-shaped objects that grows until the server breaks. A server breaks
// when a request fails, when the p99 of updates is over a second, or when a restart takes more than half a minute. By
// name alone it also tells how many objects fit into a quota.
func Size(ctx context.Context) error {
	steps := flag.String("steps", "1,4,8,12", "GiB of live objects at which the server is measured")
	limit := flag.Duration("limit", 15*time.Minute, "how long one server may take")
	small := flag.Float64("quota", 8, "GiB of the quota that is filled, for -only quota")
	o := Parse(1, 5*time.Second, map[string]string{"steps": "0.05", "quota": "0.1"})
	var scenarios []scenario
	for _, step := range strings.Split(*steps, ",") {
		gib, err := strconv.ParseFloat(step, 64)
		if err != nil {
			return err
		}
		scenarios = append(scenarios, atSize(gib)...)
	}
	start := func(gib float64) func(context.Context, string) (*System, error) {
		return func(_ context.Context, target string) (*System, error) { return o.startServer(target, nil, quota(gib)) }
	}
	_, err := Benchmark[*System]{Options: o, Targets: Both, Suites: []suite{
		{Start: start(64), Guard: guard(*limit), MayBreak: true, Scenarios: scenarios},
		{Name: "quota", Apart: true, Start: start(*small), Guard: guard(*limit), MayBreak: true, Scenarios: []scenario{
			{Name: "live objects when writes are refused", Run: fillQuota}}},
	}}.Run(ctx)
	return err
}

// atSize grows the store to a size and measures it there.
func atSize(gib float64) []scenario {
	name := func(what string) string { return fmt.Sprintf("%g GiB: %s", gib, what) }
	return []scenario{
		{Name: name("load"), Setup: true, Run: func(ctx context.Context, s *System) []Figure {
			s.loadObjects(ctx, gib)
			return s.memory(ctx)
		}},
		{Name: name("kube-apiserver's update, 32 clients"), Run: func(ctx context.Context, s *System) []Figure {
			return notBroken("p99", 1000, loop(32, (*System).update)(ctx, s))
		}},
		{Name: name("compaction"), Run: func(ctx context.Context, s *System) []Figure {
			s.drive(ctx, Drive{Clients: 64, Requests: 32_000}, (*System).put)
			begin := time.Now()
			s.compact(ctx, true)
			return []Figure{seconds("time", time.Since(begin))}
		}},
		{Name: name("defragmentation"), Run: func(ctx context.Context, s *System) []Figure {
			conn := must.Get(s.server.Dial())
			defer conn.Close()
			begin := time.Now()
			must.Get(pb.NewMaintenanceClient(conn).Defragment(ctx, &pb.DefragmentRequest{}))
			return []Figure{seconds("time", time.Since(begin))}
		}},
		{Name: name("data directory"), Run: func(_ context.Context, s *System) []Figure {
			return []Figure{megabytes("at its largest", s.largest.Swap(0))}
		}},
		{Name: name("restart"), Run: func(ctx context.Context, s *System) []Figure {
			return notBroken("time", 30, restart(ctx, s))
		}},
	}
}

// notBroken fails if a figure is over the limit above which a server counts as broken.
func notBroken(name string, limit float64, figures []Figure) []Figure {
	for _, f := range figures {
		if f.Name == name && f.Value > limit {
			must.Do(fmt.Errorf("%s is %.0f %s, more than %.0f", name, f.Value, f.Unit, limit))
		}
	}
	return figures
}

// Objects have 1 to 4 KB.
const (
	leastObject = 1000
	mostObject  = 4000
	meanObject  = 64 + (leastObject+mostObject)/2
)

// loadObjects creates objects until so many GiB are live. After every 100,000, a tenth as many are written again and
// history is compacted: that is about what kube-apiserver does.
func (s *System) loadObjects(ctx context.Context, gib float64) {
	s.least, s.most = leastObject, mostObject
	for target := int(gib * (1 << 30) / meanObject); s.keys < target; {
		before := s.keys
		s.load(ctx, min(target, before+100_000))
		s.drive(ctx, Drive{Clients: 64, Requests: (s.keys - before) / 10}, (*System).put)
		s.compact(ctx, false)
	}
}

// compact removes all history. If it is physical, the response comes when that is done.
func (s *System) compact(ctx context.Context, physical bool) {
	conn := must.Get(s.server.Dial())
	defer conn.Close()
	kv := pb.NewKVClient(conn)
	now := must.Get(kv.Range(ctx, &pb.RangeRequest{Key: key(0)}))
	must.Get(kv.Compact(ctx, &pb.CompactionRequest{Revision: now.Header.Revision, Physical: physical}))
}

// fillQuota creates objects until there is no room for more.
func fillQuota(ctx context.Context, s *System) []Figure {
	full := must.Try(func() { s.loadObjects(ctx, 1<<20) })
	if !strings.Contains(fmt.Sprint(full), "database space exceeded") {
		must.Do(full)
	}
	conn := must.Get(s.server.Dial())
	defer conn.Close()
	everything := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true}
	all := must.Get(pb.NewKVClient(conn).Range(ctx, everything))
	return []Figure{{"size", "GiB", float64(all.Count) * meanObject / (1 << 30)}}
}

// guard ends the scenarios before they take all of the machine's disk or memory, or too long, and remembers the most
// that the data directory took.
func guard(limit time.Duration) func(context.Context, *System) error {
	return func(ctx context.Context, s *System) error {
		for end := time.Now().Add(limit); ctx.Err() == nil; process.Pause(ctx, 250*time.Millisecond) {
			s.largest.Store(max(s.largest.Load(), diskUsed(s.server.Data())))
			var disk syscall.Statfs_t
			machine, err := procfs.NewDefaultFS()
			if err != nil {
				return err
			}
			memory, err := machine.Meminfo()
			if err = errors.Join(err, syscall.Statfs(s.server.Dir, &disk)); err != nil {
				return err
			}
			switch {
			case disk.Bavail*uint64(disk.Bsize) < 6<<30:
				return errors.New("less than 6 GiB of disk are free on this machine")
			case *memory.MemAvailableBytes < 3<<29:
				return errors.New("less than 1.5 GiB of memory are left on this machine")
			case time.Now().After(end):
				return fmt.Errorf("-limit of %v is over", limit)
			}
		}
		return nil
	}
}

// diskUsed counts the blocks of all files under a directory.
func diskUsed(dir string) (total int64) {
	// Files come and go meanwhile.
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return nil
		}
		if info, err := entry.Info(); err == nil {
			total += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return total
}
