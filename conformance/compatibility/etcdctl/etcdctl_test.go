package etcdctl

import (
	"slices"
	"strings"
	"testing"

	"conformance/harness/beside"
	"conformance/harness/options"
)

// These tests check the masks: equal servers must compare equal, and real differences must remain.

// judged runs a script on two etcds, one with more flags, and returns the findings.
func judged(t *testing.T, text string, extra ...string) error {
	t.Helper()
	programs := beside.Programs(options.Planted(t))
	programs[1].Args = extra
	script, err := beside.ParseScript("test", text)
	if err != nil {
		t.Fatal(err)
	}
	report := &beside.Report{Masks: masks, Known: known}
	if err := run(report, programs, script); err != nil {
		return err
	}
	return report.Verdict()
}

// whatDiffers runs where the other server has one thing set differently.
const whatDiffers = `
* put a 1
* get a
txn
  < 
  < put b 1
  < put c 1
  < 
  < 
~ watch a --rev=1
  while: put a 2
~ lock mutex
lease grant 5
* endpoint status
`

func TestEqualServersDoNotDiffer(t *testing.T) {
	if err := judged(t, whatDiffers); err != nil {
		t.Error(err)
	}
}

func TestOtherSettingIsSeen(t *testing.T) {
	if judged(t, whatDiffers, "--max-txn-ops=1") == nil {
		t.Error("a transaction was refused on one side, and the difference was not reported")
	}
	if err := judged(t, "* put a 1", "--max-txn-ops=1"); err != nil {
		t.Errorf("what is no transaction differs too: %v", err)
	}
	// Every format but protobuf, which this command does not have, shows the quota.
	err := judged(t, "* endpoint status", "--quota-backend-bytes=123456789")
	if err == nil || !strings.HasPrefix(err.Error(), "4 ") {
		t.Errorf("of another quota: %v", err)
	}
	if err := judged(t, "put a 1", "--no-such-flag"); err == nil {
		t.Error("a server that does not start is not seen")
	}
}

// TestMasksLeaveTheRest feeds outputs that may and may not be masked alike.
func TestMasksLeaveTheRest(t *testing.T) {
	header := "\n\x19\b\xf5\x96\xb0\xb8\x8c\xe2\xd7\xd8\x15\x10\xdf\x9c\xd7\xc0\xa1\xd7\xae\xb1\xad\x01"
	status := "3.7.1, 3.7.0, 20 kB, 16 kB, 20%, 0 B, true, false, 2, 4, 4"
	report := beside.Report{Masks: masks}
	for _, each := range []struct {
		line, one, other string
		equal            bool
	}{
		{"get a -w json", `"raft_term":2`, `"raft_term":9`, true},
		{"get a -w json", `"raft_term":2`, `"raft_term":0`, false},
		{"get a -w json", `"revision":2`, `"revision":3`, false},
		{"get a -w json", `"key":"YQ=="`, `"key":"Yg=="`, false},
		{"get a -w protobuf", header + "\x18\x02\x20\x02", header + "\x18\x02\x20\x07", true},
		{"get a -w protobuf", header + "\x18\x02\x20\x02", header + "\x18\x03\x20\x02", false},
		{"lease timetolive 1", "remaining(599s)", "remaining(598s)", true},
		{"lease timetolive 1", "remaining(599s)", "remaining(0s)", false},
		{"lease grant 600", "granted with TTL(600s)", "granted with TTL(60s)", false},
		{"endpoint status", status, "3.7.1, 3.7.0, 66 kB, 1 B, 1%, 0 B, true, false, 1, 1, 1", true},
		{"endpoint status", status, strings.Replace(status, "3.7.0", "3.6.0", 1), false},
		{"endpoint hashkv", "ENDPOINT, 123, 4", "ENDPOINT, 124, 4", false},
		{"get lock", "mutex/694d71ddacfda227", "mutex/694d71ddacfda228", false},
	} {
		shown := func(text string) string {
			return report.Mask("test: "+each.line, (&side{}).comparable(command{line: each.line}, output{text})[0])
		}
		if a, b := shown(each.one), shown(each.other); (a == b) != each.equal {
			t.Errorf("%s: %q and %q: equal %v", each.line, a, b, a == b)
		}
	}
}

func TestIDsAreNamedAlike(t *testing.T) {
	one := &side{leases: []int64{0x694d71ddacfda227, 5}, names: idNames(0x8e9e05c52164694d, "MEMBER")}
	other := &side{leases: []int64{0x11111111deadbeef, 7}, names: idNames(0xe9e05c52164694d, "MEMBER")}
	a := one.comparable(command{}, output{"lease 694d71ddacfda227 granted, 0000000000000005; Member 8e9e05c52164694d updated"})
	b := other.comparable(command{}, output{"lease 11111111deadbeef granted, 0000000000000007; Member  e9e05c52164694d updated"})
	if a != b || a[0] != "lease LEASE1 granted, LEASE2; Member MEMBER updated" {
		t.Errorf("%q and %q", a, b)
	}
}

func TestScriptsParse(t *testing.T) {
	scripts, err := beside.ReadScripts(files)
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, script := range scripts {
		for _, request := range script.Requests {
			commands, err := parse(request)
			if err != nil {
				t.Errorf("%s: %v", script.Name, err)
			}
			count += len(commands)
		}
	}
	if count < 500 {
		t.Errorf("only %d commands", count)
	}
	if words := split(`a  'b c' "it's" '' x'y'z`); !slices.Equal(words, []string{"a", "b c", "it's", "", "xyz"}) {
		t.Errorf("%q", words)
	}
}
