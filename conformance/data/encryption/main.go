// Package encryption judges --encryption-config on every journal. It turns encryption on, rotates and destroys keys, stops the KMS
// and turns encryption off, while it writes known values and searches all storage for them.
package encryption

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"conformance/backends/cosmos"
	"conformance/backends/objectstore"
	"conformance/backends/postgres"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Main is the area encryption.
func Main(ctx context.Context) error {
	journals := flag.String("journals", "file,postgres,cosmos,bucket", "the journals to judge")
	old := flag.String("old", "", "an earlier Meridian to upgrade from and go back to; the run then has no archive")
	common := options.Parse(nil)
	for journal := range strings.SplitSeq(*journals, ",") {
		fmt.Println(journal)
		r := &run{ctx: ctx, binary: common.Meridian, old: *old, places: map[string]search{}, written: map[string]string{}}
		if err := must.Try(func() { r.on(journal) }); err != nil {
			return fmt.Errorf("%s, logs in %s: %w", journal, r.dir, err)
		}
		process.Discard(r.dir)
	}
	return nil
}

// on starts the journal's storage and runs the scenario.
func (r *run) on(journal string) {
	r.dir = must.Get(os.MkdirTemp(process.TempDir(), "encryption-"))
	switch journal {
	case "file":
		r.places["the data directory"] = inFiles(r.dir, "/data/")
		r.scenario("", 1)
	case "postgres":
		database := must.Get(postgres.Start(r.ctx, postgres.Options{Nodes: 1, Settings: map[string]string{"log_statement": "mod"}}))
		defer database.Stop()
		r.places["the statement log"], r.places["the WAL"] = inFiles(database.Dir, ".log"), inFiles(database.Dir, "/pg_wal/")
		r.scenario(database.URL(), 3)
	case "cosmos":
		account := must.Get(cosmos.Start(cosmos.Options{}, r.dir))
		defer account.Stop()
		must.Do(account.Init(r.ctx, r.binary))
		r.places["the container"] = func(marker string) bool { return contains(account.Dump(), marker) }
		r.scenario(account.Journal(""), 3)
	case "bucket":
		dir := must.Get(os.MkdirTemp(r.dir, "bucket"))
		store := must.Get(objectstore.Start(objectstore.Azurite, dir))
		defer store.Stop()
		r.places["the bucket"], r.old = inFiles(dir, ""), ""
		r.scenario(store.URL("journal"), 3)
	default:
		must.Do(fmt.Errorf("unknown journal %q", journal))
	}
}

// search reports whether a place holds a marker.
type search func(marker string) bool

// inFiles searches the files below dir whose path contains part. Files may vanish meanwhile.
func inFiles(dir, part string) search {
	return func(marker string) (found bool) {
		_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && !found && entry.Type().IsRegular() && strings.Contains(path, part) {
				data, _ := os.ReadFile(path)
				found = contains(data, marker)
			}
			return nil
		})
		return found
	}
}

// contains also finds hexadecimal and base64. Compression leaves one copy of the marker, which may begin at any of the three
// bytes of a group of base64.
func contains(data []byte, marker string) bool {
	for skipped := range 3 {
		rest := marker[skipped:]
		if bytes.Contains(data, base64.StdEncoding.AppendEncode(nil, []byte(rest[:len(rest)/3*3]))) {
			return true
		}
	}
	raw := []byte(marker[:len(marker)-1])
	return bytes.Contains(data, raw) || bytes.Contains(data, hex.AppendEncode(nil, raw))
}
