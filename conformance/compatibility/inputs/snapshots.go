package inputs

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/options"
	"conformance/harness/process"
)

// snapshots returns compressed and damaged backup files. etcdutl reads only complete, uncompressed
// ones.
func snapshots() []input {
	const read, told = "restored", "refused"
	gzipped := func(snapshot []byte) []byte {
		var out bytes.Buffer
		to := gzip.NewWriter(&out)
		// In-memory writes cannot fail.
		_, _ = to.Write(snapshot)
		_ = to.Close()
		return out.Bytes()
	}
	zipped := func(snapshot []byte) []byte {
		var out bytes.Buffer
		archive := zip.NewWriter(&out)
		if to, err := archive.Create("backup/snapshot.db"); err == nil {
			_, _ = to.Write(snapshot)
		}
		_ = archive.Close()
		return out.Bytes()
	}
	flipped := func(snapshot []byte) []byte {
		snapshot = bytes.Clone(snapshot)
		snapshot[len(snapshot)/2] ^= 1
		return snapshot
	}
	half := func(snapshot []byte) []byte { return snapshot[:len(snapshot)/2] }
	var all []input
	for _, one := range []struct {
		name   string
		save   func([]byte) []byte
		better string
	}{
		{"as it is", bytes.Clone, ""},
		{"gzipped", gzipped, read},
		{"zipped", zipped, read},
		{"damaged", flipped, ""},
		{"half of it", half, told},
		{"gzipped, half of it", func(s []byte) []byte { return half(gzipped(s)) }, told},
		{"damaged, then gzipped", func(s []byte) []byte { return gzipped(flipped(s)) }, told},
		{"empty", func([]byte) []byte { return nil }, ""},
	} {
		look := func(ctx context.Context, p *sandbox) (string, error) { return restore(ctx, p, one.save) }
		all = append(all, input{name: "snapshot: " + one.name, look: look, better: one.better})
	}
	return all
}

// restore makes a data directory of the server's snapshot with its own tool.
func restore(ctx context.Context, p *sandbox, save func([]byte) []byte) (string, error) {
	client, err := dial(p, func(*clientv3.Config) {})
	if err != nil {
		return "", err
	}
	defer client.Close()
	stream, err := client.Snapshot(ctx)
	if err != nil {
		return "", err
	}
	defer stream.Close()
	snapshot, err := io.ReadAll(stream)
	if err != nil {
		return "", err
	}
	file := filepath.Join(p.dir, "snapshot.db")
	if err := os.WriteFile(file, save(snapshot), 0o600); err != nil {
		return "", err
	}
	command := []string{p.binary, "restore", file}
	if filepath.Base(p.binary) == "etcd" {
		command = []string{options.Tool("etcdutl"), "snapshot", "restore", file}
	}
	output, err := process.Run(ctx, command[0], append(command[1:], "--data-dir="+filepath.Join(p.dir, "restored"))...)
	switch {
	case err == nil:
		return "restored", nil
	case strings.Contains(output, "skip-hash-check"):
		return "advises to skip the check that found the fault: " + output, nil
	}
	return "refused", nil
}
