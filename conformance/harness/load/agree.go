package load

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/cluster"
	"conformance/harness/must"
)

// sameHashes compares HashKV of all members at one revision, and returns their compacted revision.
func (s *Session) sameHashes(ctx context.Context, revision int64) (compacted int64, err error) {
	var first, reply *pb.HashKVResponse
	for _, member := range s.Cluster.Members {
		err := through(ctx, member, func(ctx context.Context, conn *grpc.ClientConn) error {
			// A linearizable read first: HashKV is the member's own, wherever it is.
			_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("caught up")})
			if err == nil {
				reply, err = pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
			}
			return err
		})
		if err != nil {
			return 0, fmt.Errorf("hash at %d: %w", revision, err)
		}
		if first == nil {
			first = reply
		}
		if reply.Hash != first.Hash || reply.CompactRevision != first.CompactRevision {
			return 0, fmt.Errorf("%s has hash %d at %d (compacted %d), %s %d (%d)", s.Cluster.Members[0].Name, first.Hash,
				revision, first.CompactRevision, member.Name, reply.Hash, reply.CompactRevision)
		}
	}
	return first.CompactRevision, nil
}

// checkHashes holds hashes that were given during the load against each other, and asks again for the last of them: wherever
// two are of one revision and one compaction, they are equal.
func (s *Session) checkHashes(ctx context.Context, all []hash) (checked int, err error) {
	type place struct{ revision, compacted int64 }
	known := map[place]hash{}
	for _, one := range all {
		at := place{one.revision, one.compacted}
		if other, seen := known[at]; seen && other.value != one.value {
			return checked, fmt.Errorf("two hashes of one revision: %+v and %+v", other, one)
		}
		known[at] = one
	}
	const askedAgain = 20
	for _, one := range all[max(0, len(all)-askedAgain):] {
		var reply *pb.HashKVResponse
		err := s.ask(ctx, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
			reply, err = pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{Revision: one.revision})
			return err
		})
		if err != nil {
			return checked, fmt.Errorf("hash at %d: %w", one.revision, err)
		}
		if reply.CompactRevision == one.compacted && reply.Hash != one.value {
			return checked, fmt.Errorf("hash at %d was %+v under load, is %v", one.revision, one, reply)
		}
		checked++
	}
	return checked, nil
}

// Conclude compares the members after the last fault: leases end, and watches from the first revision on that is not
// compacted tell the same everywhere, also where a member began again with nothing.
func (s *Session) Conclude(ctx context.Context) (err error) {
	defer must.Return(&err)
	must.Do(s.ask(ctx, s.leases.awaitEnds))
	to := must.Get(s.everything(ctx)).Header.Revision
	// One that was asked for and never answered may have come since the last episode.
	must.Do(s.checkCompactions(ctx, must.Get(s.sameHashes(ctx, to))))
	from := max(s.first, s.compactions.compacted)
	var first, events []*mvccpb.Event
	for _, member := range s.Cluster.Members {
		must.Do(through(ctx, member, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
			events, err = cluster.History(ctx, conn, from, to)
			return err
		}))
		if first == nil {
			first = events
		}
		if err := sameEvents(first, events); err != nil {
			return fmt.Errorf("%s and %s: %w", s.Cluster.Members[0].Name, member.Name, err)
		}
	}
	fmt.Printf("every member tells the same %d events from revision %d on\n", len(first), from+1)
	return nil
}

func sameEvents(a, b []*mvccpb.Event) error {
	if len(a) != len(b) {
		return fmt.Errorf("%d events and %d", len(a), len(b))
	}
	for i := range a {
		if !proto.Equal(a[i], b[i]) {
			return fmt.Errorf("event %d is {%v} and {%v}", i, a[i], b[i])
		}
	}
	return nil
}
