package differential

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/beside"
	"conformance/harness/options"
)

// These tests judge the judge, with etcd on both sides: it must find nothing between two equal
// servers and everything that is made wrong on one.

const (
	testSeed     = 7
	testRequests = 1500
)

// etcdTargets are two etcds; the arguments are for the second alone.
func etcdTargets(t *testing.T, extra ...string) Targets {
	t.Helper()
	programs := beside.Programs(options.Planted(t))
	programs[0].Args = []string{"--unsafe-no-fsync"}
	programs[1].Args = append(extra, "--unsafe-no-fsync")
	return Targets{Programs: programs}
}

// mixedTargets draw everything that is not plain, more often than a run does.
func mixedTargets(t *testing.T) Targets {
	targets := etcdTargets(t)
	targets.Mix = Mix{Auth: true, Services: 10, Gateway: 30}
	return targets
}

func mustDiffer(t *testing.T, targets Targets, about string) Result {
	t.Helper()
	result, err := targets.runEpisode(testSeed, 0, testRequests)
	if err != nil {
		t.Fatal(err)
	}
	if len(result.Diffs) == 0 {
		t.Fatalf("%d requests and the fault was not seen", len(result.Script))
	}
	if !strings.Contains(result.Diffs[0].signature(), about) {
		t.Fatalf("found %v, not something about %q", result.Diffs[0], about)
	}
	t.Logf("found after %d: %v", len(result.Script), result.Diffs[0])
	return result
}

// fault falsifies the responses or watch responses of one etcd, and names the expected finding.
type fault struct {
	tamper any
	about  string
}

func eachIsSeen(t *testing.T, targets Targets, faults map[string]fault) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			targets.Tamper, _ = fault.tamper.(func(Step, *Outcome))
			targets.TamperWatch, _ = fault.tamper.(func(*pb.WatchResponse) *pb.WatchResponse)
			mustDiffer(t, targets, fault.about)
		})
	}
}

func TestEqualServersDoNotDiffer(t *testing.T) {
	jwt := mixedTargets(t)
	remove, err := jwt.signTokens()
	if err != nil {
		t.Fatal(err)
	}
	defer remove()
	for name, targets := range map[string]Targets{"plain": etcdTargets(t), "simple tokens": mixedTargets(t), "jwt": jwt} {
		result, err := targets.runEpisode(testSeed, 0, testRequests)
		if err != nil {
			t.Fatal(err)
		}
		for _, diff := range result.Diffs {
			t.Errorf("%s: %v", name, diff)
		}
		if denied := result.responses[codes.PermissionDenied]; targets.Mix.Auth && denied < 20 {
			t.Errorf("%s: only %d requests were denied", name, denied)
		}
	}
}

func TestOtherSettingIsSeenAndShrunk(t *testing.T) {
	targets := etcdTargets(t, "--max-txn-ops=3")
	result := mustDiffer(t, targets, "KV/Txn")
	small := targets.shrink(result, time.Minute)
	if len(small.Script) != 1 {
		t.Errorf("one transaction is enough, but %d steps are left", len(small.Script))
	}
	path := filepath.Join(t.TempDir(), "script")
	if err := writeScript(path, small.Script); err != nil {
		t.Fatal(err)
	}
	script, err := readScript(path)
	if err != nil {
		t.Fatal(err)
	}
	again, err := targets.runScript(script)
	if err != nil || len(again.Diffs) == 0 {
		t.Fatalf("the saved script does not repeat it: %v", err)
	}
}

// falsify lets a test change each successful response of one kind from the nth on.
func falsify[T any](nth int, change func(T)) func(Step, *Outcome) {
	return func(_ Step, o *Outcome) {
		if response, ok := any(o.Response).(T); ok && o.Code == codes.OK {
			if nth--; nth < 0 {
				change(response)
			}
		}
	}
}

func TestEachWrongReplyIsSeen(t *testing.T) {
	eachIsSeen(t, etcdTargets(t), map[string]fault{
		"put revision": {falsify(5, func(r *pb.PutResponse) { r.Header.Revision++ }), "Put header.revision"},
		"member":       {falsify(5, func(r *pb.PutResponse) { r.Header.MemberId++ }), "member_id"},
		"no term":      {falsify(5, func(r *pb.PutResponse) { r.Header.RaftTerm = 0 }), "raft_term"},
		"count":        {falsify(5, func(r *pb.RangeResponse) { r.Count++ }), "Range count"},
		"lost prev":    {falsify(0, func(r *pb.PutResponse) { r.PrevKv = nil }), "prev_kv"},
		"lost key": {falsify(0, func(r *pb.RangeResponse) {
			r.Kvs = r.Kvs[:max(0, len(r.Kvs)-1)]
		}), "kvs"},
		"version": {falsify(0, func(r *pb.RangeResponse) {
			for _, kv := range r.Kvs {
				kv.Version = 1
			}
		}), "kvs[].version"},
		"branch":       {falsify(5, func(r *pb.TxnResponse) { r.Succeeded = !r.Succeeded }), "Txn"},
		"hash":         {falsify(0, func(r *pb.HashKVResponse) { r.Hash ^= 1 }), "HashKV hash"},
		"lease ttl":    {falsify(0, func(r *pb.LeaseTimeToLiveResponse) { r.TTL /= 2 }), "TTL"},
		"version text": {falsify(0, func(r *pb.StatusResponse) { r.Version = "3.7.0" }), "version"},
		"error text": {func(_ Step, o *Outcome) {
			o.Text = strings.ReplaceAll(o.Text, "future", "later")
		}, "text"},
		"error code": {func(_ Step, o *Outcome) {
			if o.Code == codes.OutOfRange {
				o.Code = codes.InvalidArgument
			}
		}, "code"},
	})
}

func TestHashMayDifferOnlyIfAllKeysAreRecreated(t *testing.T) {
	for name, each := range map[string]struct {
		deleteFrom, put string
		isAllowed       bool
	}{"all recreated": {"a", "c", true}, "one kept": {"c", "c", false}, "a new key": {"a", "d", false}} {
		targets := etcdTargets(t)
		targets.Tamper = falsify(0, func(r *pb.HashKVResponse) { r.Hash ^= 1 })
		deletion := &pb.DeleteRangeRequest{Key: []byte(each.deleteFrom), RangeEnd: []byte{0}}
		result, err := targets.runScript([]Step{
			ask(&pb.PutRequest{Key: []byte("b")}),
			ask(&pb.PutRequest{Key: []byte("c")}),
			ask(&pb.CompactionRequest{Revision: 3, Physical: true}),
			ask(&pb.TxnRequest{Success: []*pb.RequestOp{
				{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: deletion}},
				{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(each.put)}}},
			}}),
			ask(&pb.HashKVRequest{}),
		})
		if err != nil || (len(result.Diffs) == 0) != each.isAllowed {
			t.Errorf("%s: %v, %v", name, result.Diffs, err)
		}
	}
}

func TestEachWrongWatchIsSeen(t *testing.T) {
	var held *pb.WatchResponse
	eachIsSeen(t, etcdTargets(t), map[string]fault{
		"lost": {func(r *pb.WatchResponse) *pb.WatchResponse {
			if len(r.Events) > 0 {
				return nil
			}
			return r
		}, "missing"},
		"order": {func(r *pb.WatchResponse) *pb.WatchResponse {
			if len(r.Events) > 1 {
				r.Events[0], r.Events[1] = r.Events[1], r.Events[0]
			}
			return r
		}, "stream[]"},
		"type": {func(r *pb.WatchResponse) *pb.WatchResponse {
			for _, event := range r.Events {
				event.Type = 1 - event.Type
			}
			return r
		}, "events[].type"},
		"previous": {func(r *pb.WatchResponse) *pb.WatchResponse {
			for _, event := range r.Events {
				event.PrevKv = nil
			}
			return r
		}, "prev_kv"},
		"late": {func(r *pb.WatchResponse) *pb.WatchResponse {
			if len(r.Events) == 0 {
				return r
			}
			r, held = held, r
			return r
		}, "events"},
		"notice": {func(r *pb.WatchResponse) *pb.WatchResponse {
			if r.WatchId == -1 && !r.Created {
				r.Header.Revision--
			}
			return r
		}, "progress"},
		"ended without a revoked permission": {func(r *pb.WatchResponse) *pb.WatchResponse {
			if len(r.Events) > 0 {
				r.Events, r.Canceled = nil, true
				r.CancelReason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
			}
			return r
		}, "stream"},
	})
}

func TestEachWrongRightIsSeen(t *testing.T) {
	eachIsSeen(t, mixedTargets(t), map[string]fault{
		"granted": {func(_ Step, o *Outcome) {
			if o.Code == codes.PermissionDenied {
				o.Code, o.Text = codes.OK, ""
			}
		}, "code"},
		"no token": {falsify(0, func(r *pb.AuthenticateResponse) { r.Token = "" }), "token"},
		"order of roles": {falsify(0, func(r *pb.AuthUserGetResponse) {
			if len(r.Roles) > 1 {
				r.Roles[0], r.Roles[1] = r.Roles[1], r.Roles[0]
			}
		}), "roles"},
		"auth revision": {falsify(0, func(r *pb.AuthStatusResponse) { r.AuthRevision++ }), "authRevision"},
		"http status": {func(step Step, o *Outcome) {
			if step.Gateway > 0 {
				o.HTTP = strings.Replace(o.HTTP, "403", "400", 1)
			}
		}, "http"},
	})
}

// TestJSONMustBeExact feeds responses that a lenient reader would take for right.
func TestJSONMustBeExact(t *testing.T) {
	step := Step{Method: "/etcdserverpb.KV/Range"}
	cases := map[string]bool{
		`{"header":{"revision":"3"},"count":"1"}`:  true,
		`{"count":"1","header":{"revision":"3"}}`:  true,
		`{"header":{"revision":3}}`:                false,
		`{"header":{"revision":"3"},"more":false}`: false,
		`{"header":{"raftTerm":"2"}}`:              false,
		`{"kvs":[{"key":"-_8="}]}`:                 false,
		`{"kvs":[]}`:                               false,
		`{"nope":1}`:                               false,
		`nothing`:                                  false,
	}
	for raw, right := range cases {
		if outcome := readJSON(step, 200, []byte(raw)); (len(outcome.Broken) == 0) != right {
			t.Errorf("%s: %v", raw, outcome.Broken)
		}
	}
}
