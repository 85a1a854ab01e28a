package differential

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/beside"
	"conformance/harness/process"
)

// phases are the two parts of the surface that time and size decide, so that they cannot be
// drawn at random: leases that expire, and the quota.
func (j *judge) phases() error {
	for _, phase := range []struct {
		name string
		args []string
		run  func(*Pair) ([]Diff, error)
	}{
		{"lease expiry", nil, (*Pair).expire},
		{"quota", []string{fmt.Sprintf("--quota-backend-bytes=%d", quotaBytes)}, (*Pair).exhaust},
	} {
		pair, err := j.start(phase.args...)
		if err != nil {
			return err
		}
		diffs, err := phase.run(pair)
		pair.close()
		if err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
		fmt.Printf("phase %s: %d differences\n", phase.name, len(diffs))
		j.fail(phase.name, diffs)
	}
	return nil
}

// expire lets three leases of different length expire under watchers: each must end as one
// revision that deletes the lease's keys in order, not early, and a renewed one later.
func (p *Pair) expire() (diffs []Diff, err error) {
	do := func(requests ...proto.Message) {
		for _, request := range requests {
			diffs = append(diffs, p.do(ask(request))...)
		}
	}
	everything := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	leases := &pb.LeaseLeasesRequest{}
	do(with(&pb.WatchRequest{}, &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, PrevKv: true}))
	// Each end is waited for on both sides before anything is compared, and the next is far away then.
	lengths := map[int64]time.Duration{11: 2 * time.Second, 12: 8 * time.Second, 13: 20 * time.Second}
	due := map[int64]time.Time{}
	for id, length := range lengths {
		due[id] = time.Now().Add(length)
		do(&pb.LeaseGrantRequest{ID: id, TTL: int64(length.Seconds())})
	}
	for _, key := range []string{"3", "1", "2"} {
		for id := range int64(3) {
			do(&pb.PutRequest{Key: fmt.Appendf(nil, "%d/%s", id, key), Lease: 11 + id})
		}
	}
	// A key that leaves its lease in time stays.
	do(&pb.PutRequest{Key: []byte("0/1"), Value: []byte("stays")}, everything, leases)
	for _, id := range []int64{11, 12, 13} {
		if err := p.awaitEnd(id, due[id]); err != nil {
			return diffs, err
		}
		do(everything, leases, &pb.LeaseTimeToLiveRequest{ID: id, Keys: true}, &pb.LeaseKeepAliveRequest{ID: id})
		if id == 11 {
			due[12] = time.Now().Add(lengths[12])
			do(&pb.LeaseKeepAliveRequest{ID: 12})
		}
	}
	do(&pb.HashKVRequest{})
	return append(diffs, p.finish()...), nil
}

// awaitEnd waits until a lease has ended on both sides, on neither before its time.
func (p *Pair) awaitEnd(id int64, due time.Time) error {
	return beside.BothErr(func(side int) error {
		err := process.Await(context.Background(), time.Minute, fmt.Sprintf("lease %d to end", id),
			func(context.Context) (bool, string) {
				left := p.sides[side].ask(ask(&pb.LeaseLeasesRequest{}))
				response, ok := left.Response.(*pb.LeaseLeasesResponse)
				return ok && !slices.ContainsFunc(response.Leases,
					func(l *pb.LeaseStatus) bool { return l.ID == id }), left.Text
			})
		if early := time.Until(due); err == nil && early > 0 {
			return fmt.Errorf("lease %d ended %v early", id, early)
		}
		return err
	})
}

const (
	quotaBytes = 16 << 20
	fillBytes  = 256 << 10
	fillLimit  = 400
	fillKeys   = 8
)

// exhaust fills both stores until they refuse, and then asks the same of both. How much
// fits is the engine's matter, so revisions differ and only codes, texts and alarms count.
func (p *Pair) exhaust() (diffs []Diff, err error) {
	filled := beside.Both(func(side int) int { return p.sides[side].fillUp() })
	fmt.Printf("  the quota of %d MiB took %d and %d MiB\n", quotaBytes>>20, filled[0]>>20, filled[1]>>20)
	if filled[0] < 0 || filled[1] < 0 {
		return nil, fmt.Errorf("the quota is never reached: %v", filled)
	}
	put := &pb.PutRequest{Key: []byte("a"), Value: bytes.Repeat([]byte{'v'}, fillBytes)}
	puts := []*pb.RequestOp{with(&pb.RequestOp{}, put)}
	get := &pb.RangeRequest{Key: []byte("a")}
	status, alarms := &pb.StatusRequest{}, &pb.AlarmRequest{}
	full := []proto.Message{alarms, status, put, &pb.PutRequest{Value: put.Value},
		&pb.TxnRequest{Success: puts}, &pb.TxnRequest{Failure: puts},
		&pb.TxnRequest{Success: []*pb.RequestOp{with(&pb.RequestOp{}, get)}},
		&pb.LeaseGrantRequest{ID: 5, TTL: 1000}, &pb.LeaseRevokeRequest{ID: 5}, get,
		&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, Alarm: pb.AlarmType_NOSPACE}, alarms,
		&pb.DeleteRangeRequest{Key: []byte("fill/"), RangeEnd: []byte("fill0")},
		&pb.CompactionRequest{Revision: 8, Physical: true},
		&pb.DefragmentRequest{}}
	// Here the alarm ends when there is room again, without disarming (etcd #20753): etcd may refuse what Meridian
	// does.
	roomAgain := []proto.Message{alarms, status, put}
	for i, request := range append(full, roomAgain...) {
		step := ask(request)
		responses := beside.Both(func(side int) Outcome { return p.sides[side].ask(step) })
		for _, diff := range p.compare(step, "", responses[0], responses[1]) {
			if !strings.HasSuffix(diff.Path, "header.revision") && (i < len(full) || responses[1].Code != codes.OK) {
				diff.Step, diff.Method = i, step.Method
				diffs = append(diffs, diff)
			}
		}
	}
	return diffs, nil
}

// fillUp puts until the first refusal and returns the bytes that went in, or -1.
func (s *Side) fillUp() int {
	value := bytes.Repeat([]byte{'v'}, fillBytes)
	for i := range fillLimit {
		outcome := s.ask(ask(&pb.PutRequest{Key: fmt.Appendf(nil, "fill/%d", i%fillKeys), Value: value}))
		if outcome.Text == "etcdserver: mvcc: database space exceeded" {
			return i * fillBytes
		}
	}
	return -1
}
