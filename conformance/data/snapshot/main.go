// Package snapshot tests `Maintenance.Snapshot`. Except for server-specific fields, the file must have the entries of a real
// etcd's after the same requests. It must pass bbolt's check, and an etcd restored from it must respond as the server does.
package snapshot

import (
	"context"
	"embed"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand"
	"os"
	"path/filepath"
	"slices"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"google.golang.org/protobuf/proto"

	"conformance/harness/beside"
	"conformance/harness/cluster"
	"conformance/harness/options"
	"conformance/harness/process"
)

//go:embed scripts
var files embed.FS

const password = "secret"

// Main is the area snapshot.
func Main(ctx context.Context) error {
	requests := flag.Int("requests", 1000, "how many requests that write")
	common := options.Parse(nil)
	scripts, err := beside.ReadScripts(files)
	if err != nil {
		return err
	}
	past, responses := scripts[0], scripts[1]
	report := &beside.Report{Masks: []beside.Mask{
		// A restored etcd gives every lease its whole time again.
		beside.NewMask("LeaseTimeToLive", `(?m)^(TTL: *)[1-9]\d*$`, "$1…"),
		beside.NewMask("Authenticate", `token: *".*"`, "token"),
	}}
	servers, err := beside.Start(beside.Programs(common.Meridian))
	if err != nil {
		return err
	}
	defer servers.Remove()
	past.Requests = append(changes(int64(common.Seed), *requests), past.Requests...)
	if err := report.Ask(servers, past); err != nil {
		return err
	}
	var contents [2]map[string]string
	for i, server := range servers {
		file := snapshotOf(server)
		if _, err := process.Run(ctx, options.Tool("etcdctl"), "--endpoints="+server.Endpoint, "--user=root:"+password,
			"--dial-timeout=5m", "--command-timeout=5m", "snapshot", "save", file); err != nil {
			return err
		}
		if _, err := process.Run(ctx, options.Tool("bbolt"), "check", file); err != nil {
			return err
		}
		if contents[i], err = dump(file); err != nil {
			return err
		}
	}
	compare(report, contents[0], contents[1])
	restored, err := restore(ctx, snapshotOf(servers[1]))
	if err != nil {
		return fmt.Errorf("an etcd restored from the snapshot: %w", err)
	}
	defer restored.Remove()
	older, err := revisions(ctx, servers[1])
	if err != nil {
		return err
	}
	// The first request authenticates.
	responses.Requests = slices.Insert(responses.Requests, 1, older...)
	if err := report.Ask(beside.Servers{restored, servers[1]}, responses); err != nil {
		return err
	}
	return report.Verdict()
}

func snapshotOf(server *cluster.Server) string { return filepath.Join(server.Dir, "snapshot.db") }

// changes make a history with something of everything: keys that were overwritten, deleted and made
// again, transactions of several changes, leases with and without keys, a compaction at a deletion.
func changes(seed int64, count int) (requests []beside.Request) {
	random := rand.New(rand.NewSource(seed))
	key := func() string { return fmt.Sprintf("key/%02d", random.Intn(60)) }
	// put has a value that is mostly short, sometimes empty, larger than a page, or than several.
	put := func(key string) string {
		sizes := []int{0, 3000 + random.Intn(9000), 200000}
		sizes = append(sizes, slices.Repeat([]int{random.Intn(300)}, 17)...)
		leases := []int64{7001, -7002, math.MinInt64 + 1, 0, 0, 0, 0, 0, 0, 0, 0, 0}
		return fmt.Sprintf(`key:"%s" value:"{%c*%d}" lease:%d`, key, 'a'+random.Intn(26), sizes[random.Intn(len(sizes))],
			leases[random.Intn(len(leases))])
	}
	add := func(format string, values ...any) {
		requests = append(requests, beside.Request{Line: fmt.Sprintf(format, values...)})
	}
	add("Lease/LeaseGrant ID:7001 TTL:3600")
	add("Lease/LeaseGrant ID:-7002 TTL:7200")
	add("Lease/LeaseGrant ID:%d TTL:100000", math.MinInt64+1)
	add("Lease/LeaseGrant ID:7003 TTL:1000")
	for n := range count {
		switch from := key(); random.Intn(10) {
		case 0:
			add(`KV/DeleteRange key:"%s"`, from)
		case 1:
			add(`KV/DeleteRange key:"%s" range_end:"%s0"`, from, from)
		case 2:
			add(`KV/Txn success:{request_put:{%s}} success:{request_put:{%s}} success:{request_delete_range:{key:"%s"}}`,
				put("txn/a"), put("txn/b"), from)
		default:
			add("KV/Put %s", put(from))
		}
		if n == count/2 || n == count*3/4 {
			add(`KV/Put key:"deleted"`)
			add(`KV/DeleteRange key:"deleted"`)
			add("KV/Compact revision:{revision} physical:true")
		}
	}
	return requests
}

// dump lists the entries of each bbolt bucket, one per line. It omits the log position and password salts, which differ between
// servers.
func dump(path string) (map[string]string, error) {
	db, err := bolt.Open(path, 0o400, &bolt.Options{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer db.Close()
	buckets := map[string]string{}
	return buckets, db.View(func(tx *bolt.Tx) error {
		return tx.ForEach(func(name []byte, bucket *bolt.Bucket) error {
			text := fmt.Appendf(nil, "bucket %s\n", name)
			err := bucket.ForEach(func(key, value []byte) error {
				text = fmt.Appendf(text, "%q: %s\n", key, comparable(string(name), string(key), value))
				return nil
			})
			buckets[string(name)] = string(text)
			return err
		})
	})
}

func comparable(bucket, key string, value []byte) string {
	if bucket == "meta" && (key == "consistent_index" || key == "term") {
		return fmt.Sprintf("%d bytes", len(value))
	}
	var user authpb.User
	if bucket == "authUsers" && proto.Unmarshal(value, &user) == nil && len(user.Password) == 60 {
		// Of bcrypt's text, the kind and the cost.
		user.Password = user.Password[:7]
		return user.String()
	}
	return fmt.Sprintf("%q", value)
}

func compare(report *beside.Report, etcd, judged map[string]string) {
	names := slices.Concat(slices.Collect(maps.Keys(etcd)), slices.Collect(maps.Keys(judged)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		report.Compare("bucket "+name+" of the snapshot", etcd[name], judged[name])
	}
}

// restore makes an etcd of a snapshot, with the identity that the others have, and starts it.
func restore(ctx context.Context, snapshot string) (*cluster.Server, error) {
	dir, err := os.MkdirTemp(process.TempDir(), "conformance-")
	if err != nil {
		return nil, err
	}
	const peers = "http://127.0.0.1:32380"
	_, err = process.Run(ctx, options.Tool("etcdutl"), "snapshot", "restore", snapshot,
		"--data-dir="+filepath.Join(dir, "data"), "--name=conformance",
		"--initial-cluster=conformance="+peers, "--initial-advertise-peer-urls="+peers,
		"--initial-cluster-token=conformance")
	if err != nil {
		os.RemoveAll(dir)
		return nil, err
	}
	return cluster.StartServer(cluster.ServerOptions{Binary: options.Tool("etcd"), Dir: dir, SameIdentity: true})
}

// revisions ask for the hash at every revision there is and at one that was compacted, and for all keys at some.
func revisions(ctx context.Context, server *cluster.Server) (requests []beside.Request, err error) {
	client, err := beside.Client(server, "root", password)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	now, err := client.HashKV(ctx, server.Endpoint, 0)
	if err != nil {
		return nil, err
	}
	compacted := now.CompactRevision
	at, err := client.HashKV(ctx, server.Endpoint, compacted)
	if err != nil {
		return nil, err
	}
	for revision := compacted - 1; revision <= now.HashRevision; revision++ {
		// At a revision that it compacted itself, etcd returns a cached hash, which a restore loses.
		if revision != compacted || at.CompactRevision == compacted {
			requests = append(requests, beside.Request{Line: fmt.Sprintf("Maintenance/HashKV revision:%d", revision)})
		}
		if revision < compacted || revision%100 == 0 {
			requests = append(requests,
				beside.Request{Line: fmt.Sprintf(`KV/Range key:"\0" range_end:"\0" revision:%d`, revision)})
		}
	}
	return requests, nil
}
