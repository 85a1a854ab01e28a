package differential

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/beside"
	"conformance/harness/cluster"
	"conformance/harness/options"
)

// The server under test can be a cluster, which must behave as one etcd. Each step goes to a random member. Member ids, the
// additional members and the cluster id (derived from the token alone) are normalized before the comparison. etcd guarantees
// nothing about stale reads on a lagging member, so such steps wait until the member has caught up.

// member is one server of a side, and the client's connection to it.
type member struct {
	server *cluster.Server
	conn   *grpc.ClientConn
}

// at is where a step is asked; all steps of a watch stream meet at one member.
func (s *Side) at(step Step) *member {
	number := step.Member
	if step.Method == watchMethod {
		number = step.Stream
	}
	return s.members[number%len(s.members)]
}

// startMembers starts the members of a new store on the journal, and an etcd with the name and the addresses of the
// first: its ids follow from those.
func (t Targets) startMembers(args []string) (*cluster.Cluster, *cluster.Server, error) {
	token := fmt.Sprintf("conformance-%d", time.Now().UnixNano())
	reference, judged := t.Programs[0], t.Programs[1]
	members, err := cluster.Start(cluster.Options{Binary: judged.Binary, Args: slices.Concat(args, judged.Args),
		Journal: t.Journal, Token: token, Count: t.Members})
	if err != nil {
		return nil, nil, err
	}
	first, err := entry(members.Members[0].Server)
	if err != nil {
		return members, nil, err
	}
	reference.SameIdentity = false
	reference.Args = slices.Concat(args, reference.Args, []string{"--name=" + first.Name, "--initial-cluster-token=" + token,
		"--initial-cluster=" + first.Name + "=" + first.PeerURLs[0], "--initial-advertise-peer-urls=" + first.PeerURLs[0],
		"--advertise-client-urls=" + first.ClientURLs[0]})
	etcd, err := cluster.StartServer(reference)
	for _, server := range append([]*cluster.Server{etcd}, servers(members)...) {
		if err == nil {
			err = beside.AwaitVersion(server, "3.7.0")
		}
	}
	return members, etcd, err
}

func servers(c *cluster.Cluster) (all []*cluster.Server) {
	for _, each := range c.Members {
		all = append(all, each.Server)
	}
	return all
}

// entry is the member's record in its own member list.
func entry(server *cluster.Server) (*pb.Member, error) {
	conn, err := server.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), requestLimit)
	defer cancel()
	list, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	for _, each := range list.GetMembers() {
		if each.ID == list.Header.MemberId {
			return each, nil
		}
	}
	return nil, fmt.Errorf("%s does not list itself: %v, %v", server.Endpoint, list, err)
}

// catchUp waits until the member has all that was acknowledged anywhere; the page asks for no name.
func (m *member) catchUp() error {
	ctx, cancel := context.WithTimeout(context.Background(), requestLimit)
	defer cancel()
	response, err := beside.HTTP(ctx, m.server.Endpoint, http.MethodGet, "/readyz/linearizable_read", "")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	// Read to its end, the connection serves again.
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return err
}

// spreadRights waits until every member knows of a change to users or roles. As in etcd, a member identifies the caller of any
// request from its own state, so one that lags would get "revision of auth store is old" for a write.
func (s *Side) spreadRights() error {
	if len(s.members) == 1 {
		return nil
	}
	for _, each := range s.members {
		if err := each.catchUp(); err != nil {
			return err
		}
	}
	return nil
}

// local reports whether etcd serves a step from the member's local state.
func local(step Step) bool {
	switch request := step.Request.(type) {
	case *pb.RangeRequest:
		return request.Serializable
	case *pb.TxnRequest:
		return readsLocally(request)
	case *pb.MemberListRequest:
		return !request.Linearizable
	case *pb.WatchRequest, *pb.HashKVRequest, *pb.HashRequest, *pb.StatusRequest, *pb.LeaseLeasesRequest,
		*pb.LeaseTimeToLiveRequest, *pb.LeaseKeepAliveRequest, *pb.DefragmentRequest:
		return true
	}
	return false
}

// readsLocally is so for a transaction that writes nothing and insists on the newest nowhere.
func readsLocally(txn *pb.TxnRequest) bool {
	return !slices.ContainsFunc(slices.Concat(txn.Success, txn.Failure), func(op *pb.RequestOp) bool {
		read, inner := op.GetRequestRange(), op.GetRequestTxn()
		return read == nil && inner == nil || read != nil && !read.Serializable || inner != nil && !readsLocally(inner)
	})
}

// nameLike lets the side's ids pass for those of the other, which it must not have itself.
func (s *Side) nameLike(other *Side) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestLimit)
	defer cancel()
	s.aliases = map[uint64]uint64{}
	theirs, err := pb.NewMaintenanceClient(other.members[0].conn).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return err
	}
	for i, each := range s.members {
		ours, err := pb.NewMaintenanceClient(each.conn).Status(ctx, &pb.StatusRequest{})
		if err != nil {
			return err
		}
		if i > 0 {
			s.aliases[ours.Header.MemberId] = theirs.Header.MemberId
		}
		if (len(s.members) > 1 || options.InAccount()) && ours.Header.ClusterId != theirs.Header.ClusterId {
			s.aliases[ours.Header.ClusterId] = theirs.Header.ClusterId
		}
	}
	return nil
}

// asOne makes a message of any member look like the first one's.
func (s *Side) asOne(message proto.Message) {
	alias := func(id *uint64) {
		if other := s.aliases[*id]; other != 0 {
			*id = other
		}
	}
	if with, ok := message.(interface{ GetHeader() *pb.ResponseHeader }); ok && with.GetHeader() != nil {
		alias(&with.GetHeader().ClusterId)
		alias(&with.GetHeader().MemberId)
	}
	switch response := message.(type) {
	case *pb.StatusResponse:
		alias(&response.Leader)
	case *pb.AlarmResponse:
		for _, alarm := range response.Alarms {
			alias(&alarm.MemberID)
		}
	case *pb.MemberListResponse:
		response.Members = slices.DeleteFunc(response.Members, func(m *pb.Member) bool { return s.aliases[m.ID] != 0 })
	}
}
