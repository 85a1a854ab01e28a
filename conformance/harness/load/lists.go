package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/process"
)

const (
	pageKeys     = 30
	pageSize     = 7
	listPause    = 150 * time.Millisecond
	compactPause = 5 * time.Second
)

// list changes a key now and then and lists all, page by page, each through another member, at the revision of the first.
func list(ctx context.Context, c *client) {
	for ; ctx.Err() == nil; c.next() {
		key := fmt.Sprintf("page/%02d", c.random.IntN(pageKeys))
		if c.random.IntN(4) == 0 {
			c.remove(ctx, key)
		} else {
			c.put(ctx, c.operation(put, key))
		}
		c.list(ctx)
		process.Pause(ctx, listPause)
	}
}

func (c *client) list(ctx context.Context) {
	o := c.operation(listing, "")
	request := &pb.RangeRequest{Key: []byte(firstKey), RangeEnd: []byte{0}, Limit: pageSize}
	c.ask(ctx, o, func() (outcome, error) {
		for ; ; c.next() {
			reply, err := c.kv.Range(ctx, request)
			if err != nil {
				return outcome{}, err
			}
			if request.Revision == 0 {
				request.Revision, o.counted = reply.Header.Revision, reply.Count
			}
			o.listed = append(o.listed, reply.Kvs...)
			if !reply.More || len(reply.Kvs) == 0 {
				return outcome{revision: request.Revision}, nil
			}
			request.Key = append(bytes.Clone(reply.Kvs[len(reply.Kvs)-1].Key), 0)
		}
	})
}

// checkList compares joined pages with all that history has at their revision.
func (h *history) checkList(o *operation) error {
	var want []*mvccpb.KeyValue
	for key := range h.versions {
		if kv := h.at(key, o.revision); kv != nil {
			want = append(want, kv)
		}
	}
	slices.SortFunc(want, func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
	if len(want) != len(o.listed) || o.counted != int64(len(want)) {
		return fmt.Errorf("the pages at revision %d have %d keys and count %d, history has %d: %v", o.revision, len(o.listed),
			o.counted, len(want), o)
	}
	for i := range want {
		if !proto.Equal(want[i], o.listed[i]) {
			return fmt.Errorf("the pages at revision %d have {%v}, history has {%v}", o.revision, o.listed[i], want[i])
		}
	}
	return nil
}

// compactions tracks the requested and the acknowledged compactions.
type compactions struct {
	mu sync.Mutex
	// asked is the newest that was sent, done the newest that was acknowledged.
	asked, done int64
	// compacted is the revision that the members reported after the last episode.
	compacted int64
	count     int
}

// compact compacts occasionally through any member, at a revision before this episode, whose history is still needed.
func compact(ctx context.Context, c *client) {
	s := &c.session.compactions
	for ; ctx.Err() == nil; c.next() {
		s.mu.Lock()
		least := max(s.asked, 1)
		if c.From > least {
			s.asked = least + 1 + c.random.Int64N(c.From-least)
		}
		revision := s.asked
		s.mu.Unlock()
		if c.From > least {
			c.compact(ctx, revision)
		}
		process.Pause(ctx, compactPause)
	}
}

func (c *client) compact(ctx context.Context, revision int64) {
	_, err := c.kv.Compact(ctx, &pb.CompactionRequest{Revision: revision, Physical: c.random.IntN(2) == 0})
	if err != nil {
		c.undecided(ctx, err)
		return
	}
	s := &c.session.compactions
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done = revision
	s.count++
}

// Compact removes all history up to now.
func (s *Session) Compact(ctx context.Context) error {
	now, err := s.everything(ctx)
	if err != nil {
		return err
	}
	c := &s.compactions
	c.asked, c.done = now.Header.Revision, now.Header.Revision
	c.count++
	return s.ask(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewKVClient(conn).Compact(ctx, &pb.CompactionRequest{Revision: c.asked, Physical: true})
		return err
	})
}

// check compares the members' compacted revision with the requested ones.
func (s *compactions) check(compacted int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case compacted < s.done:
		return fmt.Errorf("compaction at %d was acknowledged and is LOST: the members are at %d", s.done, compacted)
	case compacted > s.asked:
		return fmt.Errorf("the members have compacted to %d, no client asked for more than %d", compacted, s.asked)
	case compacted < s.compacted:
		return fmt.Errorf("compaction went back from %d to %d", s.compacted, compacted)
	}
	s.compacted = compacted
	return nil
}

// checkCompactions also verifies that every member refuses compacted revisions.
func (s *Session) checkCompactions(ctx context.Context, compacted int64) error {
	// Before the first one it is -1.
	compacted = max(compacted, 0)
	if err := s.compactions.check(compacted); err != nil || compacted < 2 {
		return err
	}
	for _, member := range s.Cluster.Members {
		err := through(ctx, member, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("old"), Revision: compacted - 1})
			return compactedRefused(member.Name, compacted, err)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

var errShownAgain = errors.New("a revision that was compacted is shown again")

func compactedRefused(name string, compacted int64, err error) error {
	switch {
	case err == nil:
		return fmt.Errorf("%w by %s: %d", errShownAgain, name, compacted-1)
	case !strings.Contains(err.Error(), "required revision has been compacted"):
		return fmt.Errorf("%s refuses revision %d, which is compacted, with %w", name, compacted-1, err)
	}
	return nil
}
