package differential

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// allowance is an intended difference and its reason. Any other difference fails the run.
type allowance struct {
	name, reason string
	settle       settle
}

// settle makes the judged server's response etcd's as far as they may differ, and tells whether they did.
type settle func(p *Pair, step Step, want, got *Outcome) bool

// allowed is the whole table. Keep entries narrow: one field, one method, one direction.
var allowed = []allowance{
	{"raft term", "it counts elections in etcd and epochs elsewhere; only being set or not is compared",
		func(_ *Pair, _ Step, want, got *Outcome) bool {
			a, b := headerOf(want.Response), headerOf(got.Response)
			return a != nil && b != nil && ownValue(a.RaftTerm, &b.RaftTerm)
		}},
	{"status of the engine", "sizes on disk, raft term and indexes measure the engine, not the data",
		forResponse(func(_ *Pair, _ *pb.StatusRequest, want, got *pb.StatusResponse) bool {
			return slices.Contains([]bool{ownValue(want.DbSize, &got.DbSize), ownValue(want.DbSizeInUse, &got.DbSizeInUse),
				ownValue(want.RaftTerm, &got.RaftTerm), ownValue(want.RaftIndex, &got.RaftIndex),
				ownValue(want.RaftAppliedIndex, &got.RaftAppliedIndex)}, true)
		})},
	{"hash of the backend", "Maintenance/Hash covers bbolt's every bucket, raft's index included; HashKV is compared",
		forResponse(func(_ *Pair, _ *pb.HashRequest, want, got *pb.HashResponse) bool { return become(&got.Hash, want.Hash) })},
	{"lease id chosen by the server", "random in etcd; both must be positive, and are revoked at once",
		forResponse(func(_ *Pair, request *pb.LeaseGrantRequest, want, got *pb.LeaseGrantResponse) bool {
			return request.ID == 0 && ownValue(want.ID, &got.ID)
		})},
	{"time left of a lease", "whole seconds of two clocks; two seconds apart at most",
		forResponse(func(_ *Pair, _ *pb.LeaseTimeToLiveRequest, want, got *pb.LeaseTimeToLiveResponse) bool {
			return min(want.TTL, got.TTL) > 2 && max(want.TTL-got.TTL, got.TTL-want.TTL) <= 2 && become(&got.TTL, want.TTL)
		})},
	{"time left of a session's lease", "etcd's Lock and Election start to keep the lease alive and stop at once, so that " +
		"whether a call renews it is a matter of chance",
		forResponse(func(p *Pair, request *pb.LeaseTimeToLiveRequest, want, got *pb.LeaseTimeToLiveResponse) bool {
			return p.sessions[request.ID] && min(want.TTL, got.TTL) > longTTL/2 && become(&got.TTL, want.TTL)
		})},
	{"token", "it is random, or signed with the time in it; that one is given is compared",
		forResponse(func(_ *Pair, _ *pb.AuthenticateRequest, want, got *pb.AuthenticateResponse) bool {
			return ownValue(want.Token, &got.Token)
		})},
	{"keys_only keeps the lease", "etcd 3.7 answers keys_only from its index and forgets the lease (etcd #22209, " +
		"a regression); giving it, as 3.6 does, is right",
		func(_ *Pair, step Step, want, got *Outcome) (given bool) {
			a, b := rangesOf(step.Request, want.Response), rangesOf(step.Request, got.Response)
			for i := range min(len(a), len(b)) {
				for j := range min(len(a[i].Kvs), len(b[i].Kvs)) {
					if a[i].request.KeysOnly && a[i].Kvs[j].Lease == 0 {
						given = become(&b[i].Kvs[j].Lease, 0) || given
					}
				}
			}
			return given
		}},
	{"hash remembered from a compaction", "etcd answers HashKV at one of its last ten compaction revisions from memory: the " +
		"hash as of the compaction before it, even if the revision is compacted by now; after a restart, " +
		"or before the compaction's background part ends, it answers otherwise", rememberedHash},
	{"hash of a store of recreated keys", "etcd takes a compacted store for empty if the hashed revision has deleted and put " +
		"again every key that is left, and then hashes superseded records too", hashOfRecreatedKeys},
	{"a stream with a sort target and no order", "etcd sorts each chunk by the target and goes on behind the chunk's last key, " +
		"so that its stream skips keys and miscounts; the keys in their order, all of them, are right",
		func(_ *Pair, step Step, want, got *Outcome) bool {
			request, ok := step.Request.(*pb.RangeRequest)
			if !ok || step.Method != streamMethod || request.SortOrder != pb.RangeRequest_NONE ||
				request.SortTarget == pb.RangeRequest_KEY || want.Response == nil || got.Response == nil {
				return false
			}
			differ := !proto.Equal(want.Response, got.Response)
			want.Broken, got.Broken, got.Response = nil, nil, want.Response
			return differ
		}},
	{"a field of the wrong wire type", "Go's protobuf parser takes a known field that was sent as another type for an unknown " +
		"one and skips it; refusing the message as malformed is right, and no client sends one",
		func(_ *Pair, step Step, want, got *Outcome) bool {
			return step.Request == nil && got.Code == codes.Internal && strings.Contains(got.Text, "invalid wire type") &&
				otherCode(want, got)
		}},
	{"a malformed message from one who may not call",
		"who calls is judged before the message is read, in etcd after; both refuse",
		func(_ *Pair, step Step, want, got *Outcome) bool {
			return step.Request == nil && strings.Contains(want.Text, "unmarshal") && mayNotCall.MatchString(got.Text) &&
				otherCode(want, got)
		}},
	{"text for a malformed message", "it is the Go protobuf parser's own, with random spacing; the code is compared",
		func(_ *Pair, step Step, want, got *Outcome) bool {
			return step.Request == nil && want.Code == got.Code && strings.Contains(want.Text, "unmarshal") &&
				become(&got.Text, want.Text)
		}},
}

var mayNotCall = regexp.MustCompile("user name is empty|permission denied|auth token")

// forResponse makes an allowance for one kind of response.
func forResponse[Q, R proto.Message](allow func(p *Pair, request Q, want, got R) bool) settle {
	return func(p *Pair, step Step, want, got *Outcome) bool {
		request, asked := step.Request.(Q)
		a, answered := want.Response.(R)
		b, also := got.Response.(R)
		return asked && answered && also && allow(p, request, a, b)
	}
}

// become gives got etcd's value and tells whether it had another.
func become[T comparable](got *T, want T) bool {
	if *got == want {
		return false
	}
	*got = want
	return true
}

// ownValue is become for a value that each server may choose, but must have.
func ownValue[T cmp.Ordered](want T, got *T) bool {
	var none T
	return want > none && *got > none && become(got, want)
}

// otherCode is become for responses with different codes.
func otherCode(want, got *Outcome) bool {
	if want.Code == got.Code {
		return false
	}
	*got = *want
	return true
}

func headerOf(message proto.Message) *pb.ResponseHeader {
	if with, ok := message.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		return with.GetHeader()
	}
	return nil
}

func rememberedHash(p *Pair, step Step, want, got *Outcome) bool {
	request, ok := step.Request.(*pb.HashKVRequest)
	if !ok || !p.compactions[request.Revision] {
		return false
	}
	const compacted = "etcdserver: mvcc: required revision has been compacted"
	if request.Revision < p.compacted && (want.Text == compacted || got.Text == compacted) && otherCode(want, got) {
		return true
	}
	a, answered := want.Response.(*pb.HashKVResponse)
	b, also := got.Response.(*pb.HashKVResponse)
	if !answered || !also {
		return false
	}
	differ := false
	if a.CompactRevision == p.compacted || b.CompactRevision == p.compacted {
		differ = become(&b.CompactRevision, a.CompactRevision)
	}
	if request.Revision == 0 {
		// Compact(0) makes etcd remember a hash "at 0", and 0 asks for the present.
		differ = become(&b.HashRevision, a.HashRevision) || differ
	}
	if request.Revision == 0 || request.Revision == p.compacted {
		differ = become(&b.Hash, a.Hash) || differ
	}
	return differ
}

func hashOfRecreatedKeys(p *Pair, step Step, want, got *Outcome) bool {
	a, answered := want.Response.(*pb.HashKVResponse)
	b, also := got.Response.(*pb.HashKVResponse)
	if !answered || !also || a.GetHash() == b.GetHash() || a.GetCompactRevision() <= 0 {
		return false
	}

	keysAt := func(revision int64) []*mvccpb.KeyValue {
		list := ask(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: revision, KeysOnly: true})
		list.As = step.As
		response, _ := p.sides[0].ask(list).Response.(*pb.RangeResponse)
		return response.GetKvs()
	}
	before, left := keysAt(a.HashRevision-1), keysAt(a.HashRevision)
	for _, kv := range left {
		existed := slices.ContainsFunc(before, func(old *mvccpb.KeyValue) bool { return bytes.Equal(old.Key, kv.Key) })
		if !existed || kv.CreateRevision != a.HashRevision {
			return false
		}
	}
	return len(left) > 0 && become(&b.Hash, a.Hash)
}

// order puts what etcd leaves unordered into one order: the leases of LeaseLeases (by time left), the keys of
// LeaseTimeToLive (a hash set), keys of equal rank in a sorted range; and one space between the words of Status.errors,
// which protobuf's text form varies on purpose.
func order(request, response proto.Message) {
	switch typed := response.(type) {
	case *pb.LeaseLeasesResponse:
		slices.SortFunc(typed.Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
	case *pb.LeaseTimeToLiveResponse:
		slices.SortFunc(typed.Keys, bytes.Compare)
	case *pb.StatusResponse:
		for i, text := range typed.Errors {
			typed.Errors[i] = strings.Join(strings.Fields(text), " ")
		}
	}
	for _, each := range rangesOf(request, response) {
		each.orderTies()
	}
}

// rangeResponse is the response to a range request, be it a request of its own or in a transaction.
type rangeResponse struct {
	request *pb.RangeRequest
	*pb.RangeResponse
}

func rangesOf(request, response proto.Message) (all []rangeResponse) {
	switch request := request.(type) {
	case *pb.RangeRequest:
		if response, ok := response.(*pb.RangeResponse); ok && response != nil {
			return []rangeResponse{{request, response}}
		}
	case *pb.TxnRequest:
		response, ok := response.(*pb.TxnResponse)
		if !ok || response == nil {
			return nil
		}
		ops := request.GetSuccess()
		if !response.Succeeded {
			ops = request.GetFailure()
		}
		for i := range min(len(ops), len(response.Responses)) {
			all = append(all, rangesOf(ops[i].GetRequestRange(), response.Responses[i].GetResponseRange())...)
			all = append(all, rangesOf(ops[i].GetRequestTxn(), response.Responses[i].GetResponseTxn())...)
		}
	}
	return all
}

// orderTies sorts runs of equal rank by key, since Go's sort is not stable. Of a last run that the limit may have cut
// only the rank is kept, since any of its keys could have been left out.
func (r rangeResponse) orderTies() {
	if r.request.SortTarget == pb.RangeRequest_KEY {
		return
	}
	// With these filters all keys are fetched and sorted before the limit applies, in any sort order.
	filtered := r.request.MinModRevision|r.request.MaxModRevision|r.request.MinCreateRevision|r.request.MaxCreateRevision != 0
	for start, end := 0, 0; start < len(r.Kvs); start = end {
		rank := r.rank(r.Kvs[start])
		for end = start; end < len(r.Kvs) && r.rank(r.Kvs[end]) == rank; end++ {
		}
		run := r.Kvs[start:end]
		if end == len(r.Kvs) && r.More && (r.request.SortOrder != pb.RangeRequest_NONE || filtered) {
			for i := range run {
				run[i] = &mvccpb.KeyValue{Value: []byte(rank)}
			}
		}
		slices.SortFunc(run, func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
	}
}

// rank is the value that the range is sorted by.
func (r rangeResponse) rank(kv *mvccpb.KeyValue) string {
	switch r.request.SortTarget {
	case pb.RangeRequest_VERSION:
		return fmt.Sprint(kv.Version)
	case pb.RangeRequest_CREATE:
		return fmt.Sprint(kv.CreateRevision)
	case pb.RangeRequest_MOD:
		return fmt.Sprint(kv.ModRevision)
	case pb.RangeRequest_VALUE:
		return string(kv.Value)
	}
	return string(kv.Key)
}
