package beside

import (
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"conformance/harness/options"
)

func TestOnlyWhatIsMaskedOrKnownMayDiffer(t *testing.T) {
	report := Report{
		Masks: []Mask{NewMask("^get", `term:[1-9]`, "term:…")},
		Known: []Known{{Request: "^check$", Want: "^(PASS|FAIL)$", Got: "^(PASS|FAIL)$"}},
	}
	for _, each := range []struct {
		request, want, got string
		differ             bool
	}{
		{"get", "a\nterm:1", "a\nterm:2", false},
		{"get", "a\nterm:1", "a\nterm:0", true},
		{"put", "term:1", "term:2", true},
		{"put", "a", "a\nb", true},
		{"check", "PASS", "FAIL", false},
		{"check", "PASS", "", true},
		{"check it", "PASS", "FAIL", true},
	} {
		before := report.different
		if report.Compare(each.request, each.want, each.got); (report.different > before) != each.differ {
			t.Errorf("%+v", each)
		}
	}
	if report.Verdict() == nil {
		t.Error("the verdict is good")
	}
}

func TestAnotherSettingIsFound(t *testing.T) {
	programs := Programs(options.Planted(t))
	programs[1].Args = []string{"--max-txn-ops=2"}
	script, err := ParseScript("test", `
KV/Put key:"a"
KV/Txn success:{request_range:{key:"a"}} success:{request_range:{key:"a"}} success:{request_range:{key:"a"}}
POST /v3/kv/txn {"success":[{"request_range":{}},{"request_range":{}},{"request_range":{}}]}
held: Lock/Lock name:"l"
waiting: Lock/Lock name:"l"
cancel waiting
Lock/Unlock key:{key}
Lease/LeaseTimeToLive ID:0x{lease1}
`)
	if err != nil {
		t.Fatal(err)
	}
	report := Report{Masks: []Mask{NewMask("", `raft_term":"\d+"`, "")}}
	if err := report.Run(programs, script); err != nil || report.different != 2 {
		t.Errorf("%d responses differ, not two: %v", report.different, err)
	}
	script.Requests = []Request{{Line: "await nothing"}}
	if err := report.Run(programs, script); err == nil {
		t.Error("what is awaited in vain is no error")
	}
}

func TestChosenLeasesAreNamedAlike(t *testing.T) {
	c := &client{said: map[string]string{}}
	text := c.text(&v3lockpb.LockRequest{}, &v3lockpb.LockResponse{Key: []byte("a/1f2e3d4c5b6a7988")})
	if !strings.Contains(text, `"a/{lease1}"`) || !strings.Contains(c.fill("{key} {lease1}"), `"a/1f2e3d4c5b6a7988" 1f2e3d4c5b6a7988`) {
		t.Errorf("%s, %v", text, c.said)
	}
	text = c.text(&pb.LeaseGrantRequest{}, &pb.LeaseGrantResponse{ID: 0x1f2e3d4c5b6a7988})
	if !strings.Contains(text, "{lease1}") {
		t.Error(text)
	}
}

func TestScriptsAreParsed(t *testing.T) {
	script, err := ParseScript("one", "# comment\n! --flag\nGET /\n  a: b\n  lines 2\n\nPOST / {}\n")
	if err != nil || !slices.Equal(script.Settings, []string{"--flag"}) || len(script.Requests) != 2 ||
		!slices.Equal(script.Requests[0].Details, []string{"a: b", "lines 2"}) {
		t.Errorf("%+v, %v", script, err)
	}
	if _, err := ParseScript("one", "  a: b"); err == nil {
		t.Error("a detail of nothing is taken")
	}
}
