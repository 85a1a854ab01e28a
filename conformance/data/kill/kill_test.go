package kill

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/load"
	"conformance/harness/must"
	"conformance/harness/options"
)

// These tests run the judge on a real etcd. It must pass, and must detect a planted loss.

func newTestJudge(t *testing.T) *judge {
	t.Helper()
	common := options.Common{Meridian: options.Planted(t), Seed: 1}
	var j *judge
	if err := must.Try(func() { j = newJudge(t.Context(), common, cluster.Options{}, 0) }); err != nil {
		t.Fatal(err)
	}
	j.longest = 300 * time.Millisecond
	t.Cleanup(func() { _ = j.cluster.Stop() })
	return j
}

func TestNothingIsWrongWithEtcd(t *testing.T) {
	j := newTestJudge(t)
	for range 3 {
		if err := must.Try(j.round); err != nil {
			t.Fatal(err)
		}
	}
	if err := must.Try(j.checkHashes); err != nil {
		t.Fatal(err)
	}
	if j.session.Tally.Writes() == 0 {
		t.Fatalf("nothing was tested: %v", j.session.Tally)
	}
}

func TestAnOlderStateIsSeen(t *testing.T) {
	j := newTestJudge(t)
	if err := must.Try(j.round); err != nil {
		t.Fatal(err)
	}
	saved := filepath.Join(t.TempDir(), "saved")
	j.kill()
	if err := os.CopyFS(saved, os.DirFS(j.member.Data())); err != nil {
		t.Fatal(err)
	}
	if err := j.member.Restart(); err != nil {
		t.Fatal(err)
	}
	j.spoil = func() {
		os.RemoveAll(j.member.Data())
		if err := os.CopyFS(j.member.Data(), os.DirFS(saved)); err != nil {
			t.Error(err)
		}
	}
	err := must.Try(j.round)
	if requireLoss(err) != nil || !strings.Contains(err.Error(), "went back") {
		t.Fatalf("the loss of a round was not seen: %v", err)
	}
}

func TestEachForgeryIsSeen(t *testing.T) {
	j := newTestJudge(t)
	for name, forgery := range load.Forgeries {
		j.session.Forge = forgery.Forge
		if err := must.Try(j.round); err == nil || !strings.Contains(err.Error(), forgery.About) {
			t.Errorf("%s is not seen: %v", name, err)
		}
	}
}

func TestAnEarlyEndOfALeaseIsSeen(t *testing.T) {
	j := newTestJudge(t)
	// A restart gives every lease its full time, so one ends only in a round that is longer.
	j.longest = 12 * time.Second
	for range 100 {
		err := must.Try(j.round)
		if err != nil && strings.Contains(err.Error(), "early") {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		j.session.ForgeLeases()
	}
	t.Fatal("not seen")
}
