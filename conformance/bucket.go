package main

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"time"

	"conformance/backends/objectstore"
	"conformance/backends/postgres/faults"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// onBucket is the area bucket. A full run adds the faults of members, and the backend's contract suites.
func onBucket(ctx context.Context) (err error) {
	defer must.Return(&err)
	kinds := flag.String("stores", strings.Join(objectstore.Kinds, ","), "the servers to run on")
	only := flag.String("only", "", "only the faults whose name contains one of these, separated by |")
	common := options.Parse(map[string]string{"only": "bucket:|leader killed and emptied"})
	for kind := range strings.SplitSeq(*kinds, ",") {
		fmt.Println("==", kind)
		judgeStore(ctx, common, must.Get(objectstore.Start(kind, process.TempDir())), *only)
	}
	return nil
}

func judgeStore(ctx context.Context, common options.Common, store *objectstore.Store, only string) {
	defer store.Stop()
	if !common.Quick {
		must.Do(cargoTest(ctx, "MERIDIAN_TEST_BUCKET="+store.URL("contract"), "tests::contract::"))
	}
	must.Do(faults.OnBucket(ctx, common, store, only))

	refused := func(words, journal string, f objectstore.Faults, env ...string) {
		store.SetFaults(f)
		defer store.SetFaults(objectstore.Faults{})
		server, err := cluster.StartServer(cluster.ServerOptions{Binary: common.Meridian, Env: env,
			Args: []string{"--journal=" + journal, "--initial-cluster-token=other"}})
		defer server.Remove()
		if err == nil || !strings.Contains(server.ExitReason(), words) {
			must.Do(fmt.Errorf("expected the start to fail with %q: %v", words, err))
		}
		fmt.Println("refused:", words)
	}
	unused := store.URL("unused")
	refused("in use by another cluster", store.URL("faults"), objectstore.Faults{})
	refused("bucket does not exist", strings.Replace(unused, "bucket", "absent", 1), objectstore.Faults{})
	refused("bucket is full", unused, objectstore.Faults{Share: 1, Status: 403, Code: "QuotaExceeded"})
	// These two verify signatures, which cover the condition.
	if store.Kind == objectstore.Azurite || store.Kind == objectstore.SeaweedFS {
		refused("access denied", unused, objectstore.Faults{}, "AWS_SECRET_ACCESS_KEY=wrong", "AZURE_STORAGE_KEY=d3Jvbmc=")
	} else {
		refused("ignores the condition", unused, objectstore.Faults{Unconditional: true})
	}
	silence := func() { store.SetFaults(objectstore.Faults{Delay: time.Hour}) }
	must.Do(cluster.CheckShutdown(ctx, common.Meridian, unused, silence, store.Reads.Load))
}
