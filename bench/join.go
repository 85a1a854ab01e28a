package bench

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/backends/objectstore"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Join is the area bench-join: what the size of a store costs a cluster. One member is loaded, a part of its objects is
// changed, and then a second member begins with an empty disk. The disk must hold five times the store, and eight times
// if the bucket is also the archive.
func Join(ctx context.Context) error {
	gib := flag.Float64("gib", 10, "GiB of live objects")
	changed := flag.Float64("changed", 0.2, "the part of the objects that is changed")
	archive := flag.Bool("archive", true, "the bucket is also the archive")
	o := Parse(1, time.Second, map[string]string{"gib": "0.3", "changed": "1"})
	o.direct = true
	alone := cluster.Options{Binary: o.Meridian, Count: 1, Args: []string{quota(64)}}

	onEtcd := func(ctx context.Context, _ string) (*System, error) {
		members := alone
		members.Binary = options.Tool("etcd")
		return o.startCluster(ctx, members)
	}
	onDatabase := func(ctx context.Context, _ string) (*System, error) {
		return withDatabase(ctx, o, 1, func(p *onPostgres) (s *System, err error) {
			defer must.Return(&err)
			members := alone
			members.Journal = p.database.URL([]string{p.database.Primary.Address})
			s = must.Get(o.startCluster(ctx, members))
			s.storage = followObjects(ctx, members.Journal)
			return s, nil
		})
	}
	onBucket := func(ctx context.Context, _ string) (*System, error) { return o.startWithBucket(ctx, alone, *archive) }

	scenarios := []scenario{
		{Name: "load", Setup: true, Run: func(ctx context.Context, s *System) []Figure {
			return s.uploads(ctx, *gib*(1<<30), func() { s.createObjects(ctx, *gib) })
		}},
		// etcd uploads nothing, and its snapshot is no smaller after a change.
		{Name: "change", Not: []string{"etcd"}, Run: func(ctx context.Context, s *System) []Figure {
			count := int(*changed * float64(s.keys))
			return s.uploads(ctx, float64(count)*meanObject, func() { s.changeObjects(ctx, count) })
		}},
		{Name: "new member", Run: addMember},
	}
	_, err := Benchmark[*System]{Options: o, Targets: []string{"etcd", "bucket", "postgres"}, Suites: []suite{
		{Targets: []string{"etcd"}, Start: onEtcd, Guard: guard(time.Hour), MayBreak: true, Scenarios: scenarios},
		{Targets: []string{"bucket"}, Start: onBucket, Guard: guard(time.Hour), MayBreak: true, Scenarios: scenarios},
		{Targets: []string{"postgres"}, Start: onDatabase, Guard: guard(time.Hour), MayBreak: true, Scenarios: scenarios},
	}, Goals: []Goal{{"new member", "serves after", "etcd", 1.0 / 5}}}.Run(ctx)
	return err
}

// uploads returns the bytes that the target has stored beside its journal for each one that write has changed.
func (s *System) uploads(ctx context.Context, changed float64, write func()) []Figure {
	figures := s.cost(ctx, "B", func() float64 {
		write()
		// An upload that is still under way would be missing from the count.
		s.settle(ctx, 5*time.Minute)
		return changed
	})
	// The first is the processor time.
	return figures[1:]
}

// createObjects loads so many GiB, a tenth at a time. It does not compact meanwhile, for which etcd would read all of its
// database again and again.
func (s *System) createObjects(ctx context.Context, gib float64) {
	s.least, s.most = leastObject, mostObject
	count := int(gib * (1 << 30) / meanObject)
	for tenth := 1; tenth <= 10; tenth++ {
		s.load(ctx, count*tenth/10)
		log.Printf("    %d of %d objects are loaded", s.keys, count)
	}
}

// changeObjects writes count objects, drawn at random, and compacts after every 100,000.
func (s *System) changeObjects(ctx context.Context, count int) {
	const each, between = 32, 100_000
	for ; count > 0; count -= between {
		s.drive(ctx, Drive{Clients: 64, Requests: max(1, min(count, between)/each)}, func(s *System, ctx context.Context, r Request) error {
			// A transaction may not write a key twice, so each is drawn from a part of its own.
			numbers, part := make([]int, each), s.keys/each
			for i := range numbers {
				numbers[i] = i*part + rand.IntN(part)
			}
			return s.putAll(ctx, r.Conn, numbers...)
		})
		s.compact(ctx, false)
	}
}

// addMember times a new member from its start until it has returned the newest value and the oldest.
func addMember(ctx context.Context, s *System) []Figure {
	newest := []byte("/newest")
	s.drive(ctx, Drive{Clients: 1, Requests: 1}, func(_ *System, ctx context.Context, r Request) error {
		_, err := pb.NewKVClient(r.Conn).Put(ctx, &pb.PutRequest{Key: newest, Value: newest})
		return err
	})

	member := must.Get(s.members.AddLearner(ctx))
	conn := must.Get(member.Dial())
	defer conn.Close()
	begin := time.Now()
	must.Do(member.Launch())
	for _, wanted := range [][]byte{newest, key(0)} {
		must.Do(process.Await(ctx, time.Hour, "the new member", func(ctx context.Context) (bool, string) {
			// A learner of etcd takes no other reads.
			response, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: wanted, Serializable: true})
			conn.ResetConnectBackoff()
			return err == nil && len(response.Kvs) == 1 && len(response.Kvs[0].Value) > 0, fmt.Sprint(err)
		}, member.Process()))
	}
	serves := time.Since(begin)

	must.Do(process.Await(ctx, time.Hour, "all values", func(ctx context.Context) (bool, string) {
		page, err := member.Metrics(ctx)
		const gauge = "\nmeridian_values_awaited_bytes "
		return err == nil && (!strings.Contains(page, gauge) || strings.Contains(page, gauge+"0\n")), fmt.Sprint(err)
	}, member.Process()))
	return []Figure{seconds("serves after", serves), seconds("has all values after", time.Since(begin))}
}

// followObjects adds up the sizes of all objects that appear in a database. Each stays for much longer than it takes to look.
func followObjects(ctx context.Context, url string) func(context.Context) ([]Figure, error) {
	var mu sync.Mutex
	sizes := map[string]int64{}
	conn := must.Get(pgx.Connect(ctx, url))
	look := func(ctx context.Context) ([]Figure, error) {
		mu.Lock()
		defer mu.Unlock()
		rows, _ := conn.Query(ctx, "SELECT name, size FROM meridian_object WHERE parts >= 0 AND log NOT LIKE '_registry'")
		var name string
		var size, total int64
		_, err := pgx.ForEachRow(rows, []any{&name, &size}, func() error {
			sizes[name] = size
			return nil
		})
		for _, size := range sizes {
			total += size
		}
		return []Figure{{"checkpoints", "B", float64(total)}}, err
	}
	go func() {
		// It ends with the database.
		for _, err := look(ctx); err == nil; _, err = look(ctx) {
			process.Pause(ctx, 250*time.Millisecond)
		}
	}()
	return look
}

// startWithBucket starts members with a SeaweedFS of their own as their journal, and counts what is uploaded to it.
func (o Options) startWithBucket(ctx context.Context, members cluster.Options, isArchive bool) (*System, error) {
	store, err := objectstore.Start(objectstore.SeaweedFS, os.TempDir())
	if err != nil {
		return nil, err
	}
	members.Journal = store.URL("store")
	if isArchive {
		members.Args = append([]string{"--archive=" + store.URL("archive")}, members.Args...)
	}
	s, err := o.startCluster(ctx, members)
	if err != nil {
		store.Stop()
		return nil, err
	}

	s.storage = func(context.Context) ([]Figure, error) {
		return []Figure{{"checkpoints", "B", float64(store.Uploaded("/store/journal/object/"))},
			{"archive", "B", float64(store.Uploaded("/archive/"))}}, nil
	}
	s.alsoStop(store.Stop)
	return s, nil
}
