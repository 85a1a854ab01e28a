package bench

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"conformance/harness/must"
)

// Disk is the area bench-disk: a store that is larger than memory. Run it in a control group that limits the memory,
// page cache included.
func Disk(ctx context.Context) error {
	keys := flag.Int("keys", 20_000_000, "number of keys, at least 500,000")
	size := flag.Int("value", 1427, "bytes of a value; a key has 73")
	limit := flag.String("memory-limit", "3GiB", "Meridian's --memory-limit; empty for none")
	o := Parse(1, 5*time.Second, map[string]string{"keys": "500000"})
	start := func(_ context.Context, target string) (*System, error) {
		if target == "etcd" {
			return o.startServer(target, nil, quota(100))
		}
		return o.startServer(target, nil, quota(100), "--memory-limit="+*limit)
	}
	scenarios := []scenario{
		{Name: "load", Setup: true, Run: func(ctx context.Context, s *System) []Figure {
			s.least, s.most = *size, *size
			begin := time.Now()
			s.load(ctx, *keys)
			return append([]Figure{seconds("time", time.Since(begin)), megabytes("disk", s.largest.Load())}, s.memory(ctx)...)
		}},
		{Name: "restart", Run: restart},
		{Name: "get of a recent key, 1 client", Run: loop(1, getAmongLast(min(1000, *keys)))},
		{Name: "get of any key, 1 client", Run: loop(1, getAmongLast(*keys))},
		// The pages that etcd has mapped cannot be taken out of the cache.
		{Name: "list that is not cached", Not: []string{"etcd"}, Run: listUncached},
		{Name: "list, and 200 puts a second", Run: func(ctx context.Context, s *System) []Figure {
			var pages Result
			puts := s.putBeside(ctx, Drive{Clients: 4, Rate: 200}, func(ctx context.Context) {
				pages = s.drive(ctx, Drive{Clients: 1, Lasts: 4 * s.Each}, (*System).listPage)
			})
			bytes := len(pages.Latencies) * pageKeys * (len(key(0)) + *size)
			return append(puts.Figures(), Figure{"list", "MB/s", float64(bytes) / 1e6 / pages.Took.Seconds()})
		}},
	}
	_, err := Benchmark[*System]{Options: o, Targets: Both, Suites: []suite{
		{Start: start, Guard: guard(30 * time.Minute), MayBreak: true, Scenarios: scenarios},
	}}.Run(ctx)
	return err
}

// listUncached compares lists whose values are all read from the disk with one pass through the same files.
func listUncached(ctx context.Context, s *System) []Figure {
	const pages = namespaces
	files := must.Get(filepath.Glob(filepath.Join(s.server.Data(), "member", "meridian", "checkpoints", "*.values")))
	conn := must.Get(s.server.Dial())
	defer conn.Close()

	var listing time.Duration
	for page := range pages {
		uncache(files)
		begin := time.Now()
		must.Do(s.listPage(ctx, Request{Number: page, Conn: conn}))
		listing += time.Since(begin)
	}
	list := float64(pages*pageKeys*s.least) / 1e6 / listing.Seconds()

	uncache(files)
	var bytes int64
	begin, buffer := time.Now(), make([]byte, 1<<20)
	for i := 0; i < len(files) && bytes < 2<<30; i++ {
		file := must.Get(os.Open(files[i]))
		// The wrappers keep the copy from choosing a buffer of its own.
		bytes += must.Get(io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{file}, buffer))
		file.Close()
	}
	sequential := float64(bytes) / 1e6 / time.Since(begin).Seconds()
	return []Figure{{"list", "MB/s", list}, {"disk in sequence", "MB/s", sequential}, {"list ÷ disk", "", list / sequential}}
}

// uncache takes files out of the page cache.
func uncache(paths []string) {
	for _, path := range paths {
		file := must.Get(os.Open(path))
		must.Do(unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
		file.Close()
	}
}

// getAmongLast reads one of the keys that were loaded last.
func getAmongLast(keys int) send {
	return func(s *System, ctx context.Context, r Request) error {
		response, err := pb.NewKVClient(r.Conn).Range(ctx, &pb.RangeRequest{Key: key(s.keys - 1 - rand.IntN(keys))})
		if err == nil && len(response.Kvs) != 1 {
			err = fmt.Errorf("a get returned %d keys", len(response.Kvs))
		}
		return err
	}
}

// pageKeys is the largest page that kube-apiserver asks for.
const pageKeys = 10_000

// listPage reads the next page of a list that starts over at the end of the keys. Neighbours in the list were
// not written together.
func (s *System) listPage(ctx context.Context, r Request) error {
	const span = namespaces * pageKeys
	pages := max(1, s.keys/span)
	first, size := r.Number%pages*span+r.Number/pages%namespaces, 0
	page := &pb.RangeRequest{Key: key(first), RangeEnd: key(first + span)}
	err := r.Conn.Invoke(ctx, pb.KV_Range_FullMethodName, page, &size, grpc.ForceCodecV2(opaque{}))
	if err == nil && size < pageKeys*s.least {
		err = fmt.Errorf("a page of %d keys has only %d bytes", pageKeys, size)
	}
	return err
}
