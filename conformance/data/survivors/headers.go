package survivors

import (
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/must"
)

// luaLimit is the first number that cjson does not write in full.
const luaLimit = 100_000_000_000_000

// headers follows the response headers at the clients' address.
type headers struct{ last *pb.ResponseHeader }

// admit takes the next header. The error says how it contradicts the one before, or would trouble a client.
func (h *headers) admit(next *pb.ResponseHeader) error {
	last := h.last
	if last == nil {
		last = next
	}
	h.last = next

	return errors.Join(
		// Under another cluster id any term would be right, and the run would prove nothing about terms.
		expect(next.ClusterId == last.ClusterId, "the cluster id has changed from %x to %x", last.ClusterId, next.ClusterId),
		expect(next.RaftTerm >= last.RaftTerm, "the term has fallen from %d to %d", last.RaftTerm, next.RaftTerm),
		expect(next.Revision >= last.Revision, "the revision has fallen from %d to %d", last.Revision, next.Revision),
		expect(next.Revision < luaLimit, "the revision %d has more than 14 digits", next.Revision),
	)
}

func (h *headers) String() string {
	return fmt.Sprintf("term %d and revision %d", h.last.RaftTerm, h.last.Revision)
}

// checkHeader reads before it writes, because a term that is right only after a write would be too late for a client that reads.
func (r *run) checkHeader() {
	var read *pb.ResponseHeader
	r.await("the store to answer", func(ctx context.Context) { read = must.Get(r.store.Get(ctx, "/header")).Header })
	must.Do(r.headers.admit(read))

	var written *pb.ResponseHeader
	r.await("the store to take a write", func(ctx context.Context) { written = must.Get(r.store.Put(ctx, "/header", "")).Header })
	must.Do(r.headers.admit(written))
}
