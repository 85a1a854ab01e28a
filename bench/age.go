package bench

import (
	"context"
	"flag"
	"os"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/backends/objectstore"
	"conformance/harness/cluster"
	"conformance/harness/must"
)

// A member writes a checkpoint after 256 entries. So many starts, each after so many further entries, meet the longest
// replay or one that is close to it.
const (
	startsOfEachKind = 6
	entriesBetween   = 50
)

// Age is the area bench-age: whether the start of one member on a bucket or on Cosmos DB gets slower after many small
// writes. etcd has no such backend, so the yardstick is the same store while it was new.
func Age(ctx context.Context) error {
	writes := flag.Int("writes", 200_000, "the puts that age the store, each to a key of its own")
	o := Parse(1, time.Second, map[string]string{"writes": "5000"})
	o.direct = true
	alone := cluster.Options{Binary: o.Meridian, Count: 1}

	onCosmos := func(ctx context.Context, _ string) (*System, error) {
		return o.startOnCosmos(ctx, "meridian", cosmosDelay, alone)
	}
	onBucket := func(ctx context.Context, _ string) (*System, error) {
		// On SeaweedFS, opening the journal takes up to several seconds at any age, which would hide the difference.
		store, err := objectstore.Start(objectstore.Azurite, os.TempDir())
		if err != nil {
			return nil, err
		}
		store.SetFaults(objectstore.Faults{Delay: bucketDelay})
		members := alone
		members.Journal = store.URL("store")
		s, err := o.startCluster(ctx, members)
		if err != nil {
			store.Stop()
			return nil, err
		}
		s.alsoStop(store.Stop)
		return s, nil
	}

	scenarios := []scenario{{Name: "start", Run: func(ctx context.Context, s *System) []Figure { return s.age(ctx, *writes) }}}
	_, err := Benchmark[*System]{Options: o, Targets: []string{"cosmos", "bucket"}, Suites: []suite{
		{Targets: []string{"cosmos"}, Start: onCosmos, Scenarios: scenarios},
		{Targets: []string{"bucket"}, Start: onBucket, Scenarios: scenarios},
	}}.Run(ctx)
	return err
}

// age compares the slowest start after the writes with the median start before them.
func (s *System) age(ctx context.Context, writes int) []Figure {
	stop := func() { must.Do(s.server.Stop()) }
	young := s.starts(ctx, 0, stop)[startsOfEachKind/2]
	youngKilled := s.starts(ctx, 0, s.server.Kill)[startsOfEachKind/2]

	s.drive(ctx, Drive{Clients: 128, Requests: writes}, putSmall)
	old := slices.Max(s.starts(ctx, entriesBetween, stop))
	oldKilled := slices.Max(s.starts(ctx, entriesBetween, s.server.Kill))

	return []Figure{
		seconds("new", young),
		seconds("old", old),
		{"old against new", "×", old.Seconds() / young.Seconds()},
		seconds("new, after kill -9", youngKilled),
		seconds("old, after kill -9", oldKilled),
		{"old against new, after kill -9", "×", oldKilled.Seconds() / youngKilled.Seconds()},
	}
}

// starts returns the sorted times from a launch to the response to a linearizable get. Before each, one client makes so
// many puts, and end ends the process.
func (s *System) starts(ctx context.Context, puts int, end func()) []time.Duration {
	var times []time.Duration
	for range startsOfEachKind {
		if puts > 0 {
			s.drive(ctx, Drive{Clients: 1, Requests: puts}, putSmall)
		}
		end()
		begin := time.Now()
		must.Do(s.server.Restart())
		times = append(times, time.Since(begin))
	}
	slices.Sort(times)
	return times
}

func putSmall(_ *System, ctx context.Context, r Request) error {
	_, err := pb.NewKVClient(r.Conn).Put(ctx, &pb.PutRequest{Key: key(r.Number), Value: randomBytes(64)})
	return err
}
