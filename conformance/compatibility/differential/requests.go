package differential

import (
	"slices"

	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/options"
)

const (
	// Leases live for longer than any run, except those with a TTL below the minimum, which etcd
	// raises to 2 s: they are revoked at once. Expiry has its own phase.
	longTTL      = 1_000_000
	watchStreams = 3
	maxTxnDepth  = 3
)

// kinds are drawn in every episode.
var kinds = []kind{
	{3000, func(g *generator) Step { return ask(g.put()) }},
	{2300, func(g *generator) Step { return ask(g.rangeRequest()) }},
	{900, func(g *generator) Step { return ask(g.deleteRange()) }},
	{2200, func(g *generator) Step { return ask(g.txn(0)) }},
	{300, (*generator).rangeStream},
	{25, func(g *generator) Step { return ask(g.compact()) }},
	{50, func(g *generator) Step { return ask(&pb.HashKVRequest{Revision: maybe(g, 50, g.nearby())}) }},

	{48, func(g *generator) Step {
		return ask(&pb.LeaseGrantRequest{ID: g.leaseID(), TTL: longTTL + int64(g.IntN(9))})
	}},
	{5, func(g *generator) Step {
		return ask(&pb.LeaseGrantRequest{ID: g.leaseID(), TTL: pick[int64](g, 9_000_000_001, 1<<62)})
	}},
	{5, (*generator).shortLease},
	{16, func(g *generator) Step { return ask(&pb.LeaseRevokeRequest{ID: g.leaseID()}) }},
	{32, func(g *generator) Step { return ask(&pb.LeaseKeepAliveRequest{ID: g.leaseID()}) }},
	{32, func(g *generator) Step { return ask(&pb.LeaseTimeToLiveRequest{ID: g.leaseID(), Keys: g.chance(70)}) }},
	{16, func(*generator) Step { return ask(&pb.LeaseLeasesRequest{}) }},

	{60, func(g *generator) Step { return g.watch(g.watchCreate()) }},
	{36, func(g *generator) Step {
		return g.watch(&pb.WatchCancelRequest{WatchId: pick[int64](g, 0, 1, 2, 3, 4, 5, 6, 99, -1, -2)})
	}},
	{30, func(g *generator) Step { return g.watch(&pb.WatchProgressRequest{}) }},
	// A request for nothing: etcd ignores it.
	{3, func(g *generator) Step { return g.watch(&pb.WatchRequest{}) }},
	{4, (*generator).closeWatches},

	{17, func(g *generator) Step { return ask(&pb.MemberListRequest{Linearizable: g.chance(50)}) }},
	{17, func(*generator) Step { return ask(&pb.StatusRequest{}) }},
	{4, func(*generator) Step { return ask(&pb.HashRequest{}) }},
	{4, func(*generator) Step { return ask(&pb.DefragmentRequest{}) }},
	{4, func(g *generator) Step { return ask(&pb.AlarmRequest{Alarm: pb.AlarmType(g.IntN(3))}) }},
	{4, func(g *generator) Step {
		return ask(&grpc_health_v1.HealthCheckRequest{Service: pick(g, "", "", "etcdserverpb.KV", "x")})
	}},
	{6, (*generator).alarm},

	{12, func(g *generator) Step {
		return Step{Method: pick(g, "/etcdserverpb.KV/Nope", "/etcdserverpb.Nope/Range", "/nope/nope", "/etcdserverpb.KV/range",
			"/etcdserverpb.KV/"), Raw: []byte{}}
	}},
	{13, (*generator).malformed},
	{4, (*generator).oversize},
}

func (g *generator) put() *pb.PutRequest {
	request := &pb.PutRequest{Key: g.key(), Value: g.value(), Lease: maybe(g, 25, g.leaseID()), PrevKv: g.chance(30),
		IgnoreValue: g.chance(10), IgnoreLease: g.chance(8)}
	// An ignored field must not be set.
	if request.IgnoreValue && g.chance(90) {
		request.Value = nil
	}
	if request.IgnoreLease && g.chance(80) {
		request.Lease = 0
	}
	return request
}

func (g *generator) deleteRange() *pb.DeleteRangeRequest {
	key, end := g.span(0)
	return &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: g.chance(40)}
}

func (g *generator) rangeRequest() *pb.RangeRequest {
	key, end := g.span(10)
	return &pb.RangeRequest{
		Key:               key,
		RangeEnd:          end,
		Limit:             maybe(g, 40, pick[int64](g, 1, 1, 2, 3, 4, 5, 10, -1, 1<<62)),
		Revision:          maybe(g, 30, g.nearby()),
		SortOrder:         maybe(g, 30, enum[pb.RangeRequest_SortOrder](g)),
		SortTarget:        maybe(g, 30, enum[pb.RangeRequest_SortTarget](g)),
		Serializable:      g.chance(20),
		KeysOnly:          g.chance(15),
		CountOnly:         g.chance(10),
		MinModRevision:    maybe(g, 6, g.nearby()),
		MaxModRevision:    maybe(g, 6, g.nearby()),
		MinCreateRevision: maybe(g, 6, g.nearby()),
		MaxCreateRevision: maybe(g, 6, g.nearby()),
	}
}

// rangeStream is a range that RangeStream mostly supports.
func (g *generator) rangeStream() Step {
	request := g.rangeRequest()
	if g.chance(85) {
		request.SortOrder, request.SortTarget = maybe(g, 10, pb.RangeRequest_ASCEND), 0
		request.MinModRevision, request.MaxModRevision = 0, 0
		request.MinCreateRevision, request.MaxCreateRevision = 0, 0
	}
	return Step{Method: streamMethod, Request: request}
}

func (g *generator) txn(depth int) *pb.TxnRequest {
	request := &pb.TxnRequest{Compare: times(g.IntN(4), g.compare), Success: g.ops(depth), Failure: g.ops(depth)}
	if depth == 0 {
		spareEtcd(request)
		if g.chance(1) {
			// Around the limit of 128.
			compare := &pb.Compare{Key: []byte("a"), Target: pb.Compare_VERSION}
			request.Compare = slices.Repeat([]*pb.Compare{compare}, 127+g.IntN(3))
		}
	}
	return request
}

// spareEtcd keeps a transaction from ending the reference: etcd 3.7.1 panics when a put that
// ignores its value or lease follows the deletion of its key in the same transaction. Its check
// for duplicate keys forbids that, but does not see a deletion up to "\x00" (everything above).
func spareEtcd(request *pb.TxnRequest) {
	var puts []*pb.PutRequest
	deletes := false
	var visit func(*pb.TxnRequest)
	visit = func(txn *pb.TxnRequest) {
		for _, op := range slices.Concat(txn.GetSuccess(), txn.GetFailure()) {
			if put := op.GetRequestPut(); put != nil {
				puts = append(puts, put)
			}
			deletes = deletes || string(op.GetRequestDeleteRange().GetRangeEnd()) == "\x00"
			visit(op.GetRequestTxn())
		}
	}
	visit(request)
	if deletes {
		for _, put := range puts {
			put.IgnoreValue, put.IgnoreLease = false, false
		}
	}
}

func (g *generator) ops(depth int) []*pb.RequestOp {
	count := g.IntN(4)
	if g.chance(1) {
		count = 126 + g.IntN(5)
	}
	return times(count, func() *pb.RequestOp { return g.op(depth) })
}

func (g *generator) op(depth int) *pb.RequestOp {
	op := &pb.RequestOp{}
	switch kind := g.IntN(100); {
	case kind < 36:
		return with(op, g.put())
	case kind < 71:
		return with(op, g.rangeRequest())
	case kind < 86:
		return with(op, g.deleteRange())
	case kind < 99 && depth < maxTxnDepth:
		return with(op, g.txn(depth+1))
	}
	return op
}

func (g *generator) compare() *pb.Compare {
	key := g.key()
	compare := &pb.Compare{Key: key, RangeEnd: maybe(g, 25, g.rangeEnd(key)), Result: enum[pb.Compare_CompareResult](g),
		Target: enum[pb.Compare_CompareTarget](g)}
	union := compare.Target
	if g.chance(2) {
		union = enum[pb.Compare_CompareTarget](g)
	}
	switch union {
	case pb.Compare_VERSION:
		compare.TargetUnion = &pb.Compare_Version{Version: int64(g.IntN(4))}
	case pb.Compare_CREATE:
		compare.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: maybe(g, 70, g.nearby())}
	case pb.Compare_MOD:
		compare.TargetUnion = &pb.Compare_ModRevision{ModRevision: maybe(g, 70, g.nearby())}
	case pb.Compare_VALUE:
		compare.TargetUnion = &pb.Compare_Value{Value: g.value()}
	case pb.Compare_LEASE:
		compare.TargetUnion = &pb.Compare_Lease{Lease: maybe(g, 25, g.leaseID())}
	}
	return compare
}

func (g *generator) compact() *pb.CompactionRequest {
	revision := g.nearby()
	if g.chance(50) {
		revision = max(1, g.pair.revision-int64(g.IntN(150)))
	}
	if revision == 0 && g.chance(80) {
		// The first Compact(0) succeeds, and spoils etcd's HashKV(0) for long: see allowed.go.
		revision = -1
	}
	return &pb.CompactionRequest{Revision: revision, Physical: g.chance(30)}
}

// shortLease is granted for less than the minimum or, if everyone could revoke it, with an id that the server chooses.
func (g *generator) shortLease() Step {
	if !g.mix.Auth && g.chance(50) {
		return ask(&pb.LeaseGrantRequest{TTL: longTTL})
	}
	id := int64(1000 + g.IntN(3))
	g.queue = append(g.queue, ask(&pb.LeaseRevokeRequest{ID: id}))
	return ask(&pb.LeaseGrantRequest{ID: id, TTL: pick[int64](g, 0, -5, 1, -1<<62)})
}

// watch sends something on one of the watch streams.
func (g *generator) watch(message proto.Message) Step {
	request, ok := message.(*pb.WatchRequest)
	if !ok {
		request = with(&pb.WatchRequest{}, message)
	}
	return Step{Method: watchMethod, Stream: g.IntN(watchStreams), Request: request}
}

func (g *generator) closeWatches() Step {
	return Step{Method: closeStream, Stream: g.IntN(watchStreams)}
}

type filter = pb.WatchCreateRequest_FilterType

func (g *generator) watchCreate() *pb.WatchCreateRequest {
	key, end := g.span(25)
	create := &pb.WatchCreateRequest{
		Key:            key,
		RangeEnd:       end,
		StartRevision:  maybe(g, 40, g.watchStart()),
		ProgressNotify: g.chance(15),
		Filters:        times(maybe(g, 20, 1+g.IntN(2)), func() filter { return enum[filter](g) }),
		PrevKv:         g.chance(50),
		WatchId:        maybe(g, 25, pick[int64](g, 1, 2, 3, 4, 99, -1, -2)),
		Fragment:       g.chance(20),
	}
	if create.StartRevision == g.pair.compacted {
		// etcd 3.7.1 ends when it looks for the value before an event at the compacted revision.
		create.PrevKv = false
	}
	return create
}

// watchStart stays off far futures: such a watcher would keep its stream without notices.
func (g *generator) watchStart() int64 {
	revision := g.nearby()
	if revision > g.pair.revision {
		return g.pair.revision + 1 + int64(g.IntN(40))
	}
	if g.chance(30) {
		return max(1, g.pair.revision-int64(g.IntN(300)))
	}
	return revision
}

// alarm raises one, lets a few requests meet it, and then disarms all.
func (g *generator) alarm() Step {
	g.delayed = append(g.delayed, delayed{4 + g.IntN(20), g.disarm})
	request := &pb.AlarmRequest{
		Action:   pb.AlarmRequest_ACTIVATE,
		MemberID: pick(g, g.pair.member, g.pair.member, 0, 42),
		Alarm:    pick(g, pb.AlarmType_NOSPACE, pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT, pb.AlarmType_NONE),
	}
	// A tenant's CORRUPT alarm names no member.
	if options.InAccount() && request.Alarm == pb.AlarmType_CORRUPT {
		request.MemberID = 0
	}
	return ask(request)
}

func (g *generator) disarm() (steps []Step) {
	for _, member := range []uint64{g.pair.member, 0, 42} {
		for _, kind := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
			if options.InAccount() && kind == pb.AlarmType_CORRUPT && member != 0 {
				continue
			}
			steps = append(steps, ask(&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: member, Alarm: kind}))
		}
	}
	return steps
}

// malformed is a body that no client library sends.
func (g *generator) malformed() Step {
	method := pick(g, "KV/Put", "KV/Range", "KV/Txn", "KV/DeleteRange", "Lease/LeaseRevoke")
	raw := pick(g, []byte{0x0a}, []byte{0x0a, 0x05, 'a'}, []byte{0xff, 0xff, 0xff}, []byte{0x07},
		[]byte{0x0a, 0x01, 'a', 0xf8, 0x07, 0x01}, []byte{0x0b, 0x0c}, []byte{0x00})
	return Step{Method: "/etcdserverpb." + method, Raw: raw}
}

// oversize puts a value around the limits of 1.5 MiB (the request) and 2 MiB (the message); at
// the first one etcd counts its own raft header too, so nothing is sent within 100 bytes of it.
func (g *generator) oversize() Step {
	const request, message = 1536 << 10, 2048 << 10
	g.queue = append(g.queue, ask(&pb.DeleteRangeRequest{Key: []byte("big")}))
	step := ask(&pb.PutRequest{Key: []byte("big")})
	step.Pad = pick(g, request-200, request+200, request-50_000, message-12, message-11, message-10,
		message-9, message, message+1000, 3*message)
	return step
}
