package differential

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"conformance/harness/beside"
	"conformance/harness/options"
)

// Pair is etcd and the judged server, fresh and asked the same, one step at a time.
type Pair struct {
	sides  [2]*Side
	remove func()
	// steps counts the requests; it is the Step of the next Diff.
	steps int
	// dirty tells that watch events may be under way; catching that a watcher may still be
	// reading history, which etcd does every 100 ms.
	dirty, catching bool
	known
	// allowed counts the differences that were allowed, by name; responses counts etcd's codes, events the watch events
	// compared.
	allowed   map[string]int
	responses map[codes.Code]int
	events    int
}

// known is the state learned from etcd's responses. The generator and some allowances use it.
type known struct {
	// member is etcd's id.
	member uint64
	// revision and compacted are the newest.
	revision, compacted int64
	compactions         map[int64]bool
	// passwords are those of users; stale are callers whose token is taken no more.
	passwords map[string]string
	stale     map[int]bool
	// grants are the permissions that a role was given, as many as there may be at most.
	grants map[string]int
	// lockKey and leader were won last; sessions are the leases that Lock and Election have renewed at moments of their
	// own.
	lockKey  []byte
	leader   *v3electionpb.LeaderKey
	sessions map[int64]bool
}

const (
	quietAfterLive    = 5 * time.Millisecond
	quietAfterCatchUp = 160 * time.Millisecond
	settleLimit       = 15 * time.Second
	responseLimit     = 15 * time.Second
	progressLimit     = 300 * time.Millisecond
)

func newPair(want, got *Side, remove func()) *Pair {
	return &Pair{sides: [2]*Side{want, got}, remove: remove, allowed: map[string]int{}, responses: map[codes.Code]int{},
		known: known{revision: 1, compactions: map[int64]bool{}, passwords: map[string]string{}, stale: map[int]bool{},
			grants: map[string]int{}, sessions: map[int64]bool{}}}
}

func (p *Pair) close() {
	for _, side := range p.sides {
		side.close()
	}
	p.remove()
}

// do asks one step of both sides and returns the differences that are not allowed.
func (p *Pair) do(step Step) []Diff {
	var diffs []Diff
	switch step.Method {
	case watchMethod:
		diffs = p.doWatch(step)
	case closeStream:
		diffs = p.settle()
		p.endStream(step.Stream)
	default:
		diffs = p.doCall(step)
	}
	for i := range diffs {
		diffs[i].Step, diffs[i].Method = p.steps, step.Method
	}
	p.steps++
	return diffs
}

func (p *Pair) endStream(number int) {
	for _, side := range p.sides {
		if stream := side.streams[number]; stream != nil {
			stream.cancel()
			delete(side.streams, number)
		}
	}
}

func (p *Pair) doCall(step Step) (diffs []Diff) {
	switch step.Request.(type) {
	case *pb.CompactionRequest:
		// A lagging watcher's events depend on whether it read them before the compaction.
		diffs = p.settle()
	case *pb.AuthUserChangePasswordRequest, *pb.AuthUserAddRequest:
		// In an account, a user's new password ends the streams that were opened with the old one. In etcd they go on.
		if options.InAccount() {
			diffs = p.settle()
			for number := range watchStreams {
				p.endStream(number)
			}
		}
	}
	responses := beside.Both(func(side int) Outcome { return p.sides[side].ask(step) })
	want, got := responses[0], responses[1]
	p.responses[want.Code]++
	p.learn(step, want)
	diffs = append(diffs, p.compare(step, "", want, got)...)
	if changesRights(step) && want.Code == codes.OK {
		p.probeWatches()
	}
	if want.Code == codes.DeadlineExceeded || got.Code == codes.DeadlineExceeded {
		p.settleService(step)
	}
	for i, side := range p.sides {
		for _, each := range side.members {
			if !each.server.Alive() {
				diffs = append(diffs, Diff{Path: "process of " + beside.Names[i], Got: "ended: " + each.server.ExitReason()})
			}
		}
	}
	return diffs
}

// changesRights reports whether a successful step may have revoked a permission.
func changesRights(step Step) bool {
	switch step.Request.(type) {
	case *pb.AuthUserGetRequest, *pb.AuthUserListRequest, *pb.AuthRoleGetRequest,
		*pb.AuthRoleListRequest, *pb.AuthStatusRequest, *pb.AuthenticateRequest:
		return false
	}
	return strings.HasPrefix(step.Method, "/etcdserverpb.Auth/")
}

// learn updates the known state from etcd's response.
func (p *Pair) learn(step Step, want Outcome) {
	if want.Code == codes.Unauthenticated || strings.Contains(want.Text, "revision of auth store is old") {
		p.stale[step.As] = true
	}
	if want.Code != codes.OK || want.Response == nil {
		return
	}
	if header := headerOf(want.Response); header.GetRevision() > p.revision {
		p.revision, p.dirty, p.member = header.Revision, true, header.MemberId
	}
	switch request := step.Request.(type) {
	case *pb.CompactionRequest:
		p.compacted = max(p.compacted, request.Revision)
		p.compactions[request.Revision] = true
	case *pb.AuthRoleGrantPermissionRequest:
		p.grants[request.Name]++
	case *pb.AuthRoleDeleteRequest:
		p.grants[request.Role] = 0
	case *pb.AuthUserAddRequest:
		if !request.GetOptions().GetNoPassword() {
			p.passwords[request.Name] = request.Password
		}
	case *pb.AuthUserChangePasswordRequest:
		p.passwords[request.Name] = request.Password
	case *pb.AuthUserDeleteRequest:
		delete(p.passwords, request.Name)
	case *v3lockpb.LockRequest:
		p.sessions[request.Lease] = true
		p.lockKey = want.Response.(*v3lockpb.LockResponse).Key
	case *v3electionpb.CampaignRequest:
		p.sessions[request.Lease] = true
		p.leader = want.Response.(*v3electionpb.CampaignResponse).Leader
	case *v3electionpb.ProclaimRequest:
		p.sessions[request.GetLeader().GetLease()] = true
	case *v3electionpb.ResignRequest:
		p.sessions[request.GetLeader().GetLease()] = true
	}
}

func (p *Pair) doWatch(step Step) []Diff {
	request := step.Request.(*pb.WatchRequest)
	create := request.GetCreateRequest()
	var diffs []Diff
	if create == nil || p.catching {
		diffs = p.settle()
	}
	var streams [2]*watchStream
	for i, side := range p.sides {
		var err error
		if len(side.members) > 1 {
			err = side.at(step).catchUp()
		}
		if err == nil {
			streams[i], err = side.watch(step)
		}
		if err != nil {
			return append(diffs, Diff{Path: "watch stream of " + beside.Names[i], Got: err.Error()})
		}
	}
	if request.GetProgressRequest() != nil {
		return append(diffs, p.progress(request, streams)...)
	}
	responses := beside.Both(func(side int) string { return fmt.Sprint(streams[side].send(request)) })
	if responses[0] != responses[1] {
		diffs = append(diffs, Diff{Path: "response", Want: responses[0], Got: responses[1]})
	}
	if create != nil && create.StartRevision > 0 && create.StartRevision <= p.revision {
		p.catching = true
	}
	p.dirty = true
	return diffs
}

// progress asks for a notice. etcd answers only if no watcher of the stream is behind or in the
// future, so that silence is a response too; but when one side speaks, the other is waited for.
func (p *Pair) progress(request *pb.WatchRequest, streams [2]*watchStream) []Diff {
	var before [2]int
	for i, stream := range streams {
		stream.mu.Lock()
		before[i] = len(stream.progress)
		stream.mu.Unlock()
		if err := stream.client.Send(request); err != nil {
			return []Diff{{Path: "progress", Got: err.Error()}}
		}
	}
	hear := func(limit time.Duration) [2]error {
		return beside.Both(func(side int) error {
			return streams[side].wait(limit, func() bool { return len(streams[side].progress) > before[side] })
		})
	}
	heard := hear(progressLimit)
	if (heard[0] == nil) != (heard[1] == nil) {
		heard = hear(responseLimit)
	}
	if heard == [2]error{} {
		return p.compare(Step{}, "progress.", Outcome{Response: streams[0].progress[before[0]]},
			Outcome{Response: streams[1].progress[before[1]]})
	}
	if fmt.Sprint(heard[0]) == fmt.Sprint(heard[1]) {
		return nil
	}
	// etcd keeps a watcher that a compaction canceled and counts it as behind for ever, so its stream never gets a
	// progress notice again; such a watcher waits for nothing.
	if errors.Is(heard[0], errNoResponse) && heard[1] == nil && streams[0].hasEnded() {
		p.allowed["progress beside a compacted watcher"]++
		return nil
	}
	return []Diff{{Path: "progress", Want: fmt.Sprint(heard[0]), Got: fmt.Sprint(heard[1])}}
}

// settle waits until the streams are quiet and agree on how much came, then compares all that
// came since the last time.
func (p *Pair) settle() (diffs []Diff) {
	p.cutOff()
	if p.dirty && len(p.sides[0].streams) > 0 {
		quiet := quietAfterLive
		if p.catching {
			quiet = quietAfterCatchUp
		}
		for start := time.Now(); time.Since(start) < settleLimit; time.Sleep(2 * time.Millisecond) {
			p.cutOff()
			if idle, agree := p.traffic(start); idle >= quiet && agree {
				break
			}
		}
		for number, want := range p.sides[0].streams {
			diffs = append(diffs, p.compareStreams(number, want, p.sides[1].streams[number])...)
		}
	}
	p.dirty, p.catching = false, false
	return diffs
}

// traffic tells for how long nothing came on any stream, and if both sides got as much.
func (p *Pair) traffic(since time.Time) (idle time.Duration, agree bool) {
	latest, agree := since, true
	for number, want := range p.sides[0].streams {
		a, seenA := want.counts()
		b, seenB := p.sides[1].streams[number].counts()
		agree = agree && slices.Equal(a, b)
		for _, seen := range []time.Time{seenA, seenB} {
			if seen.After(latest) {
				latest = seen
			}
		}
	}
	return time.Since(latest), agree
}

// finish waits for the last watch events, and looks for any that came too much.
func (p *Pair) finish() []Diff {
	p.dirty, p.catching = true, true
	return p.settle()
}
