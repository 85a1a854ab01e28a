package services

import (
	"context"
	"strings"
	"testing"

	"go.etcd.io/etcd/client/v3/concurrency"

	"conformance/harness/beside"
	"conformance/harness/options"
)

// Planted faults are detected.

func TestMissingMutualExclusionIsFound(t *testing.T) {
	servers, err := beside.Start(beside.Programs(options.Planted(t)))
	if err != nil {
		t.Fatal(err)
	}
	defer servers.Remove()
	// All clients get the lock at once, with a key that does not exist.
	everybody := func(context.Context, *concurrency.Session, string) (string, func() error, error) {
		return "none", func() error { return nil }, nil
	}
	faults, err := contest(servers[0], "free", 20, everybody)
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(faults, "\n")
	for _, want := range []string{"hold at once", "is not there", "turns were taken"} {
		if !strings.Contains(all, want) {
			t.Errorf("%q is not among the faults found", want)
		}
	}
	client, err := beside.Client(servers[0], "", "")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	late := &arena{client: client, turns: []int64{2, 4, 3}}
	if faults := late.judge("x/", 3); len(faults) != 1 || !strings.Contains(faults[0], "3 had its turn after 4") {
		t.Errorf("found %q", faults)
	}
}
