package imports

import (
	"context"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// slowStore carries out its first compaction, but answers that it has timed out.
type slowStore struct {
	clientv3.KV
	compacted int64
	refuse    func()
}

func (s *slowStore) Compact(_ context.Context, revision int64, _ ...clientv3.CompactOption) (*clientv3.CompactResponse, error) {
	if revision <= s.compacted {
		s.refuse()
		return nil, rpctypes.ErrCompacted
	}

	isFirst := s.compacted == 0
	s.compacted = revision
	if isFirst {
		return nil, rpctypes.ErrTimeout
	}
	return &clientv3.CompactResponse{Header: &etcdserverpb.ResponseHeader{Revision: 300}}, nil
}

func TestCompactorGoesOnAfterATimeoutThatTookEffect(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := &compactor{stage: &stage{ctx: ctx}}
	c.finish()

	c.run(&clientv3.Client{KV: &slowStore{refuse: cancel}}, 100, 200)

	if got := c.compactions.Load(); got != 1 {
		t.Errorf("%d compactions have succeeded, want 1", got)
	}
}
