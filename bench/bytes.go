package bench

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"bench/nodes"
	"bench/objects"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
	"conformance/harness/wan"
)

// Bytes is the area bench-bytes: what the objects of a Kubernetes cluster cost in a backend and in an archive. One member
// is given nodes, leases and pods, and then the load of package nodes at several times its speed. It runs on PostgreSQL
// with a folder as its archive, and then on an emulated Azure Cosmos DB. The last of -targets is compared with the first.
func Bytes(ctx context.Context) (err error) {
	defer must.Return(&err)
	count := flag.Int("nodes", 1000, fmt.Sprintf("the nodes, each with a lease and %d pods", objects.PodsOfNode))
	speed := flag.Int("speed", 20, "how many times faster than in a real cluster the objects change")
	checkpoint := flag.String("checkpoint-bytes", "", "the member's flag of this name, which not every build has")
	retention := flag.String("archive-retention", "2checkpoints", "the member's flag of this name")
	encrypt := flag.Bool("encrypt", false, "encrypt at rest")
	o := Parse(1, time.Minute, map[string]string{"nodes": "50", "speed": "100", "each": "6s"})
	o.direct = true

	dir := must.Get(os.MkdirTemp("", "bench-"))
	defer os.RemoveAll(dir)
	member := cluster.Options{Count: 1}
	if *checkpoint != "" {
		member.Args = append(member.Args, "--checkpoint-bytes="+*checkpoint)
	}
	if *encrypt {
		member.Args = append(member.Args, "--encryption-config="+writeKey(dir))
	}

	onDatabase := func(ctx context.Context, target string) (*System, error) {
		archived := member
		archived.Binary, archived.Args = o.Binary(target), slices.Concat(member.Args, []string{"--archive-retention=" + *retention})
		return withDatabase(ctx, o, 1, func(p *onPostgres) (*System, error) { return p.startArchived(ctx, archived) })
	}
	onCosmos := func(ctx context.Context, target string) (*System, error) {
		return o.startOnCosmos(ctx, target, cosmosDelay, member)
	}
	size := nodes.Size{Nodes: *count, Pods: *count * objects.PodsOfNode}
	scenarios := byteScenarios(nodes.Plan{Size: size, Length: o.Each, Speed: *speed, ToTheEnd: true})

	_, err = Benchmark[*System]{Options: o, Targets: []string{"meridian"}, Goals: halfOfTheFirst(o.targets), Suites: []suite{
		{Name: "postgres", Start: onDatabase, Scenarios: scenarios},
		{Name: "cosmos", Start: onCosmos, Scenarios: scenarios},
	}}.Run(ctx)
	return err
}

// The figures of bench-bytes that have a goal.
const (
	sentToBackend = "sent to the backend"
	inBackend     = "in the backend"
	sentToArchive = "uploaded to the archive"
	inArchive     = "in the archive"
	requestUnits  = "request units"
)

// halfOfTheFirst are the goals if several builds are compared.
func halfOfTheFirst(targets string) (goals []Goal) {
	first, _, several := strings.Cut(targets, ",")
	if !several {
		return nil
	}
	for _, scenario := range []string{"postgres: creation", "postgres: changes", "cosmos: creation", "cosmos: changes"} {
		for _, figure := range []string{sentToBackend, databaseLog, inBackend, sentToArchive, inArchive, requestUnits} {
			goals = append(goals, Goal{scenario, figure, first, 0.5})
		}
	}
	return goals
}

// writeKey writes an EncryptionConfiguration with a new key, and returns its path.
func writeKey(dir string) string {
	secret := make([]byte, 32)
	must.Get(rand.Read(secret))
	const form = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: ['*.*']
  providers:
  - aesgcm: {keys: [{name: bench, secret: %s}]}
`
	path := filepath.Join(dir, "keys.yaml")
	must.Do(os.WriteFile(path, fmt.Appendf(nil, form, base64.StdEncoding.EncodeToString(secret)), 0o600))
	return path
}

// byteScenarios create the objects, and then change them. Every build gets the same writes, however long it takes for them.
func byteScenarios(plan nodes.Plan) []scenario {
	var load *nodes.Cluster
	return []scenario{
		{Name: "creation", Setup: true, Run: func(ctx context.Context, s *System) []Figure {
			load = nodes.New(s.endpoints, s.secure)
			return s.totals(ctx, func() { must.Do(load.Grow(ctx, plan.Size)) })
		}},
		{Name: "changes", Run: func(ctx context.Context, s *System) []Figure {
			return s.totals(ctx, func() {
				trial := must.Get(load.Start(ctx, plan))
				must.Do(trial.Wait())
				log.Printf("  %v", trial)
				if failure := trial.Failure.Load(); failure != nil {
					must.Do(*failure)
				}
			})
		}},
	}
}

// totals returns what the storage has been sent for some writes, and what it holds after them.
func (s *System) totals(ctx context.Context, write func()) []Figure {
	before := must.Get(s.storage(ctx))
	write()
	// An upload that is still under way would be missing from the count.
	s.settle(ctx, time.Minute)

	figures := must.Get(s.storage(ctx))
	for i := range figures {
		figures[i].Value -= before[i].Value
	}
	if s.stored != nil {
		figures = append(figures, s.stored(ctx)...)
	}
	for i, f := range figures {
		if f.Unit == "B" {
			figures[i] = megabytes(f.Name, int64(f.Value))
		}
	}
	return figures
}

// storedBytes adds up the columns that hold Meridian's entries, and those that hold its checkpoints.
const storedBytes = `SELECT (SELECT coalesce(sum(octet_length(body)), 0) FROM meridian_journal)
	+ (SELECT coalesce(sum(octet_length(data)), 0) FROM meridian_part),
	(SELECT coalesce(sum(octet_length(data)), 0) FROM meridian_chunk)`

// startArchived starts a member with a folder as its archive, and a proxy before the database that counts its bytes.
func (p *onPostgres) startArchived(ctx context.Context, member cluster.Options) (s *System, err error) {
	defer must.Return(&err)
	network, primary := wan.New(0), p.database.Primary.Address
	member.Journal = p.database.URL([]string{must.Get(network.Route("member", "database", primary))})
	archive := &followedFolder{dir: must.Get(os.MkdirTemp("", "bench-")), sizes: map[fileIdentity]int64{}}
	member.Args = append(member.Args, "--archive=file://"+archive.dir)
	if s, err = p.startCluster(ctx, member); err != nil {
		os.RemoveAll(archive.dir)
		return nil, err
	}

	following, end := context.WithCancel(ctx)
	go archive.follow(following)
	s.alsoStop(func() {
		end()
		os.RemoveAll(archive.dir)
	})

	s.storage = func(ctx context.Context) ([]Figure, error) {
		logged, err := p.database.Logged(ctx)
		return []Figure{{sentToBackend, "B", float64(network.Crossed("member", "database"))}, {databaseLog, "B", float64(logged)},
			{sentToArchive, "B", float64(archive.look().ever)}}, err
	}
	s.stored = func(ctx context.Context) []Figure {
		conn := must.Get(pgx.Connect(ctx, p.database.URL([]string{primary})))
		defer conn.Close(ctx)
		var entries, checkpoints int64
		must.Do(conn.QueryRow(ctx, storedBytes).Scan(&entries, &checkpoints))
		return []Figure{{inBackend, "B", float64(entries + checkpoints)}, {"of that, checkpoints", "B", float64(checkpoints)},
			{inArchive, "B", float64(archive.look().now)}}
	}
	return s, nil
}

// followedFolder knows the size of every file that has been in a folder. Each stays for much longer than it takes to look.
type followedFolder struct {
	dir   string
	mu    sync.Mutex
	sizes map[fileIdentity]int64
}

// fileIdentity survives a rename, and differs between two files that have had the same inode.
type fileIdentity struct {
	inode uint64
	born  unix.StatxTimestamp
}

// folderSize is the bytes of the files that are in a folder, and of all that ever were.
type folderSize struct{ now, ever int64 }

func (f *followedFolder) follow(ctx context.Context) {
	for ctx.Err() == nil {
		f.look()
		process.Pause(ctx, 250*time.Millisecond)
	}
}

func (f *followedFolder) look() (size folderSize) {
	f.mu.Lock()
	defer f.mu.Unlock()

	// The only errors are those of files that are deleted meanwhile.
	_ = filepath.WalkDir(f.dir, func(path string, entry fs.DirEntry, err error) error {
		var file unix.Statx_t
		if err == nil && !entry.IsDir() && unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &file) == nil {
			f.sizes[fileIdentity{file.Ino, file.Btime}] = int64(file.Size)
			size.now += int64(file.Size)
		}
		return nil
	})
	for _, bytes := range f.sizes {
		size.ever += bytes
	}
	return size
}
