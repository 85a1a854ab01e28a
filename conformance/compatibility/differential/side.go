package differential

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"conformance/harness/beside"
	"conformance/harness/cluster"
)

// Outcome is all that a client learns from one request.
type Outcome struct {
	Code     codes.Code
	Text     string
	Response proto.Message
	// HTTP is the gateway's status, content type and the shape of its errors.
	HTTP string
	// Broken lists the rules that this side violated, independently of the other side.
	Broken []string
}

// Side is one of the two servers, with the client's connections to it.
type Side struct {
	// members are its servers: one, or the members of one store.
	members []*member
	streams map[int]*watchStream
	// aliases maps this side's ids to their placeholders.
	aliases map[uint64]uint64
	// tokens holds the token that this side issued to each caller.
	tokens map[int]string
	// tamper and tamperWatch are the tests' way to make this side wrong.
	tamper      func(Step, *Outcome)
	tamperWatch func(*pb.WatchResponse) *pb.WatchResponse
}

const requestLimit = 30 * time.Second

// newSide connects to running servers.
func newSide(servers []*cluster.Server) (*Side, error) {
	s := &Side{streams: map[int]*watchStream{}, tokens: map[int]string{strangerCaller: strings.Repeat("x", 16) + ".1"}}
	for _, server := range servers {
		conn, err := server.Dial()
		if err != nil {
			return nil, err
		}
		s.members = append(s.members, &member{server, conn})
	}
	return s, nil
}

// close ends the connections.
func (s *Side) close() {
	for _, stream := range s.streams {
		stream.cancel()
	}
	for _, each := range s.members {
		each.conn.Close()
	}
}

// ask sends one step, which is not a Watch, and waits for the whole response.
func (s *Side) ask(step Step) Outcome {
	limit := requestLimit
	if step.Limit > 0 {
		limit = time.Duration(step.Limit) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(s.as(context.Background(), step), limit)
	defer cancel()
	if len(s.members) > 1 && local(step) {
		if err := s.at(step).catchUp(); err != nil {
			return Outcome{Broken: []string{"the member does not catch up: " + err.Error()}}
		}
	}
	outcome := s.send(ctx, step)
	// etcd ends a stream whose deadline has passed as canceled, and on a busy machine that comes before the client's own timer.
	if deadline, _ := ctx.Deadline(); outcome.Code == codes.Canceled && !time.Now().Before(deadline) {
		outcome.Code = codes.DeadlineExceeded
	}
	if changesRights(step) && outcome.Code == codes.OK {
		if err := s.spreadRights(); err != nil {
			outcome.Broken = append(outcome.Broken, "a member does not catch up: "+err.Error())
		}
	}
	s.revokeChosen(ctx, step, &outcome)
	s.asOne(outcome.Response)
	s.learnToken(step, outcome)
	if s.tamper != nil {
		s.tamper(step, &outcome)
	}
	return outcome
}

// as adds the step's caller to the metadata.
func (s *Side) as(ctx context.Context, step Step) context.Context {
	if step.HasLeader > 0 {
		ctx = metadata.AppendToOutgoingContext(ctx, "hasleader", "true")
	}
	if token := s.tokens[step.As]; token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	return ctx
}

func (s *Side) send(ctx context.Context, step Step) Outcome {
	if step.Gateway > 0 {
		return s.sendJSON(ctx, step)
	}
	conn, method := s.at(step).conn, beside.MethodAt(step.Method)
	if method == nil {
		return outcomeOf(nil, conn.Invoke(ctx, step.Method, step.body(), &emptypb.Empty{}))
	}
	response := method.NewResponse()
	if !method.Stream.ServerStreams {
		return outcomeOf(response, conn.Invoke(ctx, step.Method, step.body(), response))
	}
	stream, err := conn.NewStream(ctx, &method.Stream, step.Method)
	if err == nil {
		err = stream.SendMsg(step.body())
	}
	// The end of a stream has its reason where it is read.
	if err != nil && !errors.Is(err, io.EOF) {
		return outcomeOf(nil, err)
	}
	if step.Method == streamMethod {
		return mergeRanges(stream)
	}
	return outcomeOf(response, stream.RecvMsg(response))
}

func outcomeOf(response proto.Message, err error) Outcome {
	if err == nil {
		return Outcome{Response: response}
	}
	return Outcome{Code: status.Code(err), Text: status.Convert(err).Message()}
}

// revokeChosen ends a lease whose id the server chose: since the two sides' ids differ, none may
// stay in the state.
func (s *Side) revokeChosen(ctx context.Context, step Step, outcome *Outcome) {
	grant, asked := step.Request.(*pb.LeaseGrantRequest)
	response, granted := outcome.Response.(*pb.LeaseGrantResponse)
	if !asked || !granted || grant.ID != 0 {
		return
	}
	if _, err := pb.NewLeaseClient(s.at(step).conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: response.ID}); err != nil {
		outcome.Broken = append(outcome.Broken, "the granted id cannot be revoked: "+err.Error())
	}
}

// mergeRanges merges the chunks of a RangeStream. The result must equal the response of Range.
func mergeRanges(stream grpc.ClientStream) Outcome {
	merged := &pb.RangeResponse{}
	var broken []string
	last := false
	for {
		chunk := &pb.RangeStreamResponse{}
		if err := stream.RecvMsg(chunk); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			outcome := outcomeOf(nil, err)
			outcome.Broken = broken
			return outcome
		}
		part := chunk.GetRangeResponse()
		if last {
			broken = append(broken, "a chunk follows the one with the header")
		}
		last = part.GetHeader() != nil
		if !last && (part.GetMore() || part.GetCount() != 0) {
			broken = append(broken, "more or count before the last chunk")
		}
		proto.Merge(merged, part)
	}
	if !last {
		broken = append(broken, "the last chunk has no header")
	}
	return Outcome{Response: merged, Broken: broken}
}
