// Package journals judges `meridian move`. One store goes through every kind of journal while clients use it, and no client may
// notice. A second store has its leader killed in the middle of moves, and must come back whole.
//
//	conformance/judge move -quick                  # file, PostgreSQL, Cosmos DB, file
//	conformance/judge move -size 1000              # also a bucket, with 1 GB; every pause must be under a second
//	conformance/judge move -quick -parts kills     # only the kills
package journals

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"conformance/backends/postgres"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
)

const (
	keys = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc: {keys: [{name: key1, secret: c2VjcmV0IGlzIHNlY3VyZQ==}]}
`
	// pauseGoal is the longest time without an acknowledged write that a move may cause.
	pauseGoal = time.Second
)

// run is what the parts of the area share.
type run struct {
	options.Common
	ctx      context.Context
	random   *rand.Rand
	dir      string
	database *postgres.Database
	// databases counts those that newDatabase has made.
	databases int
	// bytes is the size of the store that makes the tour.
	bytes  int
	bucket bool
	// slow describes the moves that have missed pauseGoal.
	slow []string
}

// Main is the area move.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	size := flag.Int("size", 100, "the megabytes of values that the store holds before its first move")
	bucket := flag.Bool("bucket", true, "also move through a bucket of SeaweedFS")
	parts := flag.String("parts", "tour,kills", "the parts to run")
	common := options.Parse(map[string]string{"size": "1", "bucket": "false"})

	r := &run{Common: common, ctx: ctx, random: rand.New(rand.NewPCG(common.Seed, 0)), bytes: *size * 1e6, bucket: *bucket}
	r.dir = must.Get(os.MkdirTemp(process.TempDir(), "move-"))
	must.Do(pki.Replace(r.keyFile(), []byte(keys)))
	r.database = must.Get(postgres.Start(ctx, postgres.Options{Nodes: 1}))
	defer r.database.Stop()

	known := map[string]func(){"tour": r.tour, "kills": r.kills}
	for part := range strings.SplitSeq(*parts, ",") {
		expect(known[part] != nil, "there is no part %q", part)
		fmt.Println("==", part)
		if err := must.Try(known[part]); err != nil {
			return fmt.Errorf("%s, logs in %s: %w", part, r.dir, err)
		}
	}
	must.Do(os.RemoveAll(r.dir))

	// A quick run shares its machine, so its pauses say little.
	expect(r.Quick || len(r.slow) == 0, "writes paused for over %v: %s", pauseGoal, strings.Join(r.slow, "; "))
	return nil
}

func (r *run) keyFile() string { return filepath.Join(r.dir, "encryption.yaml") }

// journal is a place to which a store can move.
type journal struct {
	// kind is for the reader of the output.
	kind string
	// address is what --journal and --to take.
	address string
}

var file = journal{"file", "file"}

// place is the address as Meridian shows it, which is without its parameters.
func (j journal) place() string {
	place, _, _ := strings.Cut(j.address, "?")
	return place
}

// newDatabase makes an empty database of PostgreSQL.
func (r *run) newDatabase() journal {
	r.databases++
	name := fmt.Sprint("journal", r.databases)
	must.Do(r.database.Create(r.ctx, name))
	return journal{"PostgreSQL", r.database.URLOf(name)}
}

func expect(holds bool, format string, args ...any) {
	if !holds {
		must.Do(fmt.Errorf(format, args...))
	}
}
