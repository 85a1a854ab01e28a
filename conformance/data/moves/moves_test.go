package moves

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/must"
	"conformance/harness/options"
)

// Exactly the planted differences between two observations are found.
func TestWhatIsChangedIsFound(t *testing.T) {
	binary := options.Planted(t)
	err := must.Try(func() {
		s := open(binary, t.TempDir(), "--unsafe-no-fsync")
		defer s.kill()
		s.fill(1000, 3)
		s.grantRights()
		p := s.plan(1000, 3)
		last := s.take(p)
		if wrong := compare(last, s.take(p)); len(wrong) > 0 {
			t.Fatalf("two observations of one store at rest differ: %q", wrong)
		}
		for _, planted := range []struct {
			what, found string
			do          func()
		}{
			{"a lease is gone", "lease 10003", func() { must.Get(s.LeaseRevoke(s.ctx(), &pb.LeaseRevokeRequest{ID: firstID + 3})) }},
			{"a role has lost its user", "rights", func() {
				must.Get(s.UserRevokeRole(s.ctx(), &pb.AuthUserRevokeRoleRequest{Name: userName(1), Role: roleName(1)}))
			}},
			{"a key is written again", "HashKV at 0", func() { must.Get(s.Put(s.ctx(), &pb.PutRequest{Key: p.keys[0]})) }},
			{"a key is written again", "keys at 0", func() { must.Get(s.Put(s.ctx(), &pb.PutRequest{Key: p.keys[0]})) }},
			{"an alarm is raised", "alarms", func() {
				must.Get(s.Alarm(s.ctx(), &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 7, Alarm: pb.AlarmType_NOSPACE}))
			}},
		} {
			planted.do()
			now := s.take(p)
			if wrong := compare(last, now); !strings.Contains(strings.Join(wrong, "\n"), planted.found) {
				t.Errorf("%s: not found among %q", planted.what, wrong)
			}
			last = now
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Answers that are missing, new or other are told apart.
func TestPicturesAreCompared(t *testing.T) {
	a, b := observation{"1": "", "2": "x", "3": "y"}, observation{"2": "z", "3": "y", "4": ""}
	if wrong := compare(a, b); len(wrong) != 3 {
		t.Fatalf("three differences, found %q", wrong)
	}
	if wrong := compare(a, a); len(wrong) != 0 {
		t.Fatalf("no difference, found %q", wrong)
	}
}
