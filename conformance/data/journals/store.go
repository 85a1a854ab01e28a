package journals

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	// requestLimit ends a request that will never be answered. The server's own time-out is shorter.
	requestLimit = time.Minute
	moveLimit    = 20 * time.Minute
	fillValue    = 10_000
	fillBatch    = 50
)

// member is a server with one connection, which retries nothing.
type member struct {
	*cluster.Server
	name string
	conn *grpc.ClientConn
}

// version is what a key must have. No key is written twice.
type version struct {
	revision int64
	checksum uint32
}

// store is the members of one store, and what must stay the same wherever its journal is.
type store struct {
	*run
	dir string
	// members are those that have not been removed. The first has begun on a file.
	members []*member
	at      journal
	load    *load

	clusterID uint64
	// hash is HashKV at the revision fixed, which is the last before any load.
	fixed int64
	hash  uint32
}

// newStore starts a single server on a file, and fills it.
func (r *run) newStore(name string, bytes int) *store {
	s := &store{run: r, dir: filepath.Join(r.dir, name), at: file, load: newLoad()}
	must.Do(os.MkdirAll(filepath.Join(s.dir, "archive"), 0o755))
	first := s.newMember("m1", "--archive="+s.archive())
	s.members = []*member{first}
	s.start(first)

	for done := 0; done < bytes; done += fillBatch * fillValue {
		s.fill(first, done/fillValue)
	}
	answer := must.Get(pb.NewMaintenanceClient(first.conn).HashKV(r.ctx, &pb.HashKVRequest{}))
	s.clusterID, s.fixed, s.hash = answer.Header.ClusterId, answer.Header.Revision, answer.Hash
	return s
}

func (s *store) archive() string { return "file://" + filepath.Join(s.dir, "archive") }

// fill writes one batch of values that cannot be compressed.
func (s *store) fill(m *member, first int) {
	var request pb.TxnRequest
	for i := range fillBatch {
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "/fill/%08d", first+i), Value: make([]byte, fillValue)}
		must.Get(rand.Read(put.Value))
		request.Success = append(request.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}

	revision := must.Get(pb.NewKVClient(m.conn).Txn(s.ctx, &request)).Header.Revision
	for _, op := range request.Success {
		s.load.acknowledge(op.GetRequestPut(), revision)
	}
}

// newMember prepares a server whose flags never change afterwards.
func (s *store) newMember(name string, args ...string) *member {
	dir := filepath.Join(s.dir, name)
	must.Do(os.MkdirAll(dir, 0o755))
	server := must.Get(cluster.NewServer(cluster.ServerOptions{Binary: s.Meridian, Dir: dir, WorkDir: dir, Args: args}))
	server.Add("--name="+name, "--initial-cluster="+name+"=http://"+server.Peer(), "--encryption-config="+s.keyFile(), "--log-level=info")
	return &member{Server: server, name: name}
}

// start runs a member, and gives it a new connection, because the old one would wait before it dials again.
func (s *store) start(m *member) {
	must.Do(m.Restart())
	if m.conn != nil {
		m.conn.Close()
	}
	m.conn = must.Get(m.Dial())
}

// join adds a member, whose --journal is the present one.
func (s *store) join(name string) *member {
	m := s.newMember(name, "--archive="+s.archive(), "--journal="+s.at.address, "--initial-cluster-state=existing")
	s.members = append(s.members, m)
	s.start(m)
	return m
}

// remove takes a member out of the cluster. No client may use it any more.
func (s *store) remove(m *member) {
	request := &pb.MemberRemoveRequest{ID: s.status(m).Header.MemberId}
	must.Get(pb.NewClusterClient(s.members[0].conn).MemberRemove(s.ctx, request))
	m.Kill()
	m.conn.Close()
	s.members = slices.DeleteFunc(s.members, func(other *member) bool { return other == m })
}

func (s *store) close() {
	s.load.cancel()
	for _, m := range s.members {
		m.Kill()
		if m.conn != nil {
			m.conn.Close()
		}
	}
}

func (s *store) running() []*member {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return !m.Alive() })
}

func (s *store) status(m *member) *pb.StatusResponse {
	return must.Get(pb.NewMaintenanceClient(m.conn).Status(s.ctx, &pb.StatusRequest{}))
}

// leader waits until a member says that it leads.
func (s *store) leader() (leader *member) {
	must.Do(process.Await(s.ctx, 30*time.Second, "a leader", func(context.Context) (bool, string) {
		for _, leader = range s.running() {
			if status := s.status(leader); status.Leader == status.Header.MemberId {
				return true, ""
			}
		}
		return false, ""
	}))
	return leader
}

// moveArguments name only the last member that runs, so in a cluster the command usually has to find the leader.
func (s *store) moveArguments(to journal) []string {
	running := s.running()
	return []string{"move", "--to", to.address, "--endpoints", running[len(running)-1].Endpoint}
}

// command runs `meridian move`. On a busy machine the lead can go to a member that seems nearer to the journal, which ends a move.
// The command is then run again, as the manual says.
func (s *store) command(to journal) (code int, output string) {
	ctx, cancel := context.WithTimeout(s.ctx, moveLimit)
	defer cancel()
	for {
		term := s.status(s.members[0]).RaftTerm
		command := process.Command(ctx, s.Meridian, s.moveArguments(to)...)
		printed, _ := command.CombinedOutput()
		code, output = command.ProcessState.ExitCode(), string(printed)
		if code != 1 || !strings.Contains(output, "only the leader moves") || s.status(s.members[0]).RaftTerm == term {
			return code, output
		}
		fmt.Println("  the leader has changed during a move")
	}
}

// move has the store move, and checks what must stay.
func (s *store) move(to journal) {
	from, began := s.at, time.Now()
	s.load.takeLongestGap()
	code, output := s.command(to)
	expect(code == 0, "the move from %s to %s ended with %d:\n%s", from.kind, to.kind, code, output)
	took := time.Since(began)
	s.at = to

	// A gap is known only when the write after it has been acknowledged.
	s.load.awaitProgress(s.ctx)
	gap := s.load.takeLongestGap().Round(time.Millisecond)
	line := fmt.Sprintf("%s to %s, %d running: took %v, longest gap between writes %v",
		from.kind, to.kind, len(s.running()), took.Round(time.Millisecond), gap)
	fmt.Println(" ", line)
	if gap >= pauseGoal {
		s.slow = append(s.slow, line)
	}
	s.checkMembers()
}

// refuse expects a move to fail with these words, and the store to go on where it is.
func (s *store) refuse(what string, to journal, words string) {
	code, output := s.command(to)
	expect(code == 1 && strings.Contains(output, words), "%s: expected exit code 1 and %q, got %d and:\n%s", what, words, code, output)

	// Members follow a seal at their next write, so they would show another journal after this.
	s.load.awaitProgress(s.ctx)
	s.checkMembers()
	fmt.Println("  refused:", what)
}

// place is the journal that `meridian status` shows for a member.
func (s *store) place(m *member) string {
	// The exit code only says whether the member is ready.
	output, _ := process.Command(s.ctx, s.Meridian, "status", "-w", "json", "http://"+m.Endpoint).Output()
	var status struct {
		Journal struct{ Backend, Place string }
	}
	expect(json.Unmarshal(output, &status) == nil, "the status of %s is no JSON: %s", m.name, output)
	if strings.EqualFold(status.Journal.Backend, file.kind) {
		return file.place()
	}
	return status.Journal.Place
}

// checkMembers requires of each running member the present journal, the first cluster id and the first hash.
func (s *store) checkMembers() {
	for _, m := range s.running() {
		must.Do(process.Await(s.ctx, 10*time.Second, m.name+" to use "+s.at.place(), func(context.Context) (bool, string) {
			place := s.place(m)
			return place == s.at.place(), place
		}, m.Process()))

		answer := must.Get(pb.NewMaintenanceClient(m.conn).HashKV(s.ctx, &pb.HashKVRequest{Revision: s.fixed}))
		expect(answer.Header.ClusterId == s.clusterID, "%s has the cluster id %x, not %x", m.name, answer.Header.ClusterId, s.clusterID)
		expect(answer.Hash == s.hash, "%s has the hash %d at revision %d, not %d", m.name, answer.Hash, s.fixed, s.hash)
	}
	must.Do(s.load.failure())
}

// checkKeys requires every acknowledged write of a member, and no other key but those of writes that got no answer. It returns the
// member's revision and the number of such keys. The load must have stopped.
func (s *store) checkKeys(m *member) (revision int64, unanswered int) {
	found := 0
	request := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 1000}
	for {
		page := must.Get(pb.NewKVClient(m.conn).Range(s.ctx, request))
		for _, kv := range page.Kvs {
			got := version{kv.ModRevision, crc32.ChecksumIEEE(kv.Value)}
			want, isAcknowledged := s.load.written[string(kv.Key)]
			if isAcknowledged {
				expect(got == want, "%s has %s as %+v, not %+v", m.name, kv.Key, got, want)
				found++
			} else {
				expect(s.load.unanswered[string(kv.Key)], "%s has %s, which nobody wrote", m.name, kv.Key)
				unanswered++
			}
			request.Key = append(kv.Key, 0)
		}
		if !page.More {
			expect(found == len(s.load.written), "%s has %d of %d acknowledged keys", m.name, found, len(s.load.written))
			return page.Header.Revision, unanswered
		}
	}
}

// checkWhole checks the keys of all members, and that each revision since the fill is that of one write. It returns the last.
func (s *store) checkWhole() (revision int64) {
	writes := 0
	for _, written := range s.load.written {
		if written.revision > s.fixed {
			writes++
		}
	}

	for _, m := range s.running() {
		var unanswered int
		revision, unanswered = s.checkKeys(m)
		want := s.fixed + int64(writes+unanswered)
		expect(revision == want, "%s is at revision %d, but the writes lead to %d", m.name, revision, want)
	}
	s.checkMembers()
	return revision
}

// checkArchive restores the archive, as soon as it has the revision, and compares the keys.
func (s *store) checkArchive(revision int64) {
	restored := s.newMember("restored")
	encryption := "--encryption-config=" + s.keyFile()
	must.Do(process.Await(s.ctx, time.Minute, "the archive to have the last revision", func(ctx context.Context) (bool, string) {
		must.Do(os.RemoveAll(restored.Data()))
		_, err := process.Run(ctx, s.Meridian, "restore", s.archive(), "--revision", fmt.Sprint(revision), "--data-dir", restored.Data(), encryption)
		return err == nil, fmt.Sprint(err)
	}))
	must.Get(process.Run(s.ctx, s.Meridian, "backup", "verify", s.archive(), encryption))

	s.start(restored)
	defer restored.Kill()
	defer restored.conn.Close()
	s.checkKeys(restored)
	fmt.Printf("  the archive restores all %d keys\n", len(s.load.written))
}
