package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// snapshots measures them on a store of so many values of 4 KiB.
func snapshots(keys int) []scenario {
	return []scenario{
		{Name: "load", Setup: true, Run: func(ctx context.Context, s *System) []Figure {
			s.least, s.most = 4096, 4096
			s.load(ctx, keys)
			return s.memory(ctx)
		}},
		{Name: "beside 200 puts a second", Run: func(ctx context.Context, s *System) []Figure {
			var bytes int64
			begin := time.Now()
			puts := s.putBeside(ctx, Drive{Clients: 64, Rate: 200}, func(ctx context.Context) {
				for bytes == 0 || time.Since(begin) < s.Each {
					size := s.saveSnapshot(ctx, filepath.Join(s.server.Dir, "snapshot.db"))
					if size < int64(keys)*4096 {
						must.Do(fmt.Errorf("a snapshot of %d keys has only %d bytes", keys, size))
					}
					bytes += size
				}
			})
			rate := Figure{"rate", "MB/s", float64(bytes) / 1e6 / time.Since(begin).Seconds()}
			return append([]Figure{rate}, puts.Figures()...)
		}},
	}
}

// saveSnapshot writes a snapshot to a file and syncs it, as etcdctl does.
func (s *System) saveSnapshot(ctx context.Context, path string) (size int64) {
	conn := must.Get(s.server.Dial())
	defer conn.Close()
	stream := must.Get(pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{}))
	file := must.Get(os.Create(path))
	defer file.Close()
	for {
		reply, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		must.Do(err)
		size += int64(must.Get(file.Write(reply.Blob)))
	}
	if size%512 != 32 {
		must.Do(fmt.Errorf("a snapshot of %d bytes ends in no checksum", size))
	}
	must.Do(file.Sync())
	return size
}

// restores measures from the file of a snapshot, which an etcd has made, to a server that has all of its keys.
func restores(o Options, keys int, dir string) []scenario {
	path := filepath.Join(dir, "source.db")
	makeSnapshot := sync.OnceFunc(func() {
		source := must.Get(o.startServer("etcd", nil, quota(8)))
		defer source.Stop()
		source.least, source.most = 512, 512
		source.load(context.Background(), keys)
		source.saveSnapshot(context.Background(), path)
	})
	return []scenario{{Name: "restore and start", Run: func(ctx context.Context, s *System) []Figure {
		makeSnapshot()
		must.Do(errors.Join(s.server.Stop(), os.RemoveAll(s.server.Data())))
		command := []string{s.Binary(s.target), "restore", path, "--data-dir", s.server.Data()}
		if s.target == "etcd" {
			command = []string{options.Tool("etcdutl"), "snapshot", "restore", path, "--data-dir", s.server.Data()}
		}
		begin := time.Now()
		must.Get(process.Run(ctx, command[0], command[1:]...))
		must.Do(s.server.Restart())
		took := seconds("time", time.Since(begin))
		s.keys = keys
		s.drive(ctx, Drive{Clients: 1, Requests: 1}, listSome(&pb.RangeRequest{CountOnly: true}))
		return append([]Figure{took}, s.memory(ctx)...)
	}}}
}
