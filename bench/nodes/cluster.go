// Package nodes sends what three kube-apiservers send to their store for a large number of nodes.
//
// Each node renews its lease of 400 bytes every ten seconds, and reports its status of 8 KiB every five minutes. Both
// are transactions that compare the object's revision. Each API server watches both resources with their previous
// values, and sixty more resources in which nothing happens, and asks ten times a second for the store's revision. One
// list of all nodes in pages of 500 is spread over each five minutes.
//
// Requests are due at fixed moments, and latencies count from then. An event's counts from the moment at which its
// write was due.
package nodes

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"bench/light"
)

const apiServers = 3

// resource is one kind of object, of which each node has one.
type resource struct {
	prefix string
	every  time.Duration
	// value has the size of an object, and does not compress.
	value []byte
	// revisions are those that the last writes have got, by node.
	revisions []*atomic.Int64
}

func newResource(prefix string, size int, every time.Duration) *resource {
	value := make([]byte, size)
	_, _ = rand.Read(value)
	return &resource{prefix: prefix, every: every, value: value}
}

func (r *resource) key(node int) []byte { return fmt.Appendf(nil, "%snode-%07d", r.prefix, node) }

// Cluster is the nodes that have been created in a store.
type Cluster struct {
	endpoints        []string
	leases, statuses *resource
	// revision is the newest that a response has had, and compacted that of the last compaction.
	revision  atomic.Int64
	compacted int64
	// epoch is what the times in values count from.
	epoch time.Time
}

// New has no nodes yet. The API servers connect to the endpoints by turns.
func New(endpoints []string) *Cluster {
	return &Cluster{endpoints: endpoints, epoch: time.Now(),
		leases:   newResource("/registry/leases/kube-node-lease/", 400, 10*time.Second),
		statuses: newResource("/registry/minions/", 8<<10, 5*time.Minute)}
}

// connect opens a connection for each API server.
func (c *Cluster) connect() ([]*light.Conn, error) {
	var conns []*light.Conn
	for i := range apiServers {
		conn, err := light.Dial(c.endpoints[i%len(c.endpoints)])
		if err != nil {
			closeAll(conns)
			return nil, err
		}
		conns = append(conns, conn)
	}
	return conns, nil
}

func closeAll(conns []*light.Conn) {
	for _, conn := range conns {
		conn.Close()
	}
}

// Grow creates the objects of the first count nodes, as far as they are missing.
func (c *Cluster) Grow(ctx context.Context, count int) error {
	conns, err := c.connect()
	if err != nil {
		return err
	}
	defer closeAll(conns)

	const atOnce = 128
	results := make(chan error, atOnce)
	running := 0
	await := func(most int) (err error) {
		for ; running > most && err == nil; running-- {
			select {
			case err = <-results:
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		return err
	}
	for _, r := range []*resource{c.leases, c.statuses} {
		first := len(r.revisions)
		for len(r.revisions) < count {
			r.revisions = append(r.revisions, new(atomic.Int64))
		}
		for node := first; node < count; node++ {
			if err := await(atOnce - 1); err != nil {
				return err
			}
			running++
			conn := conns[node%apiServers]
			c.update(conn, r, node, time.Now(), func(err error) { results <- err })
			conn.Flush()
		}
	}
	return await(0)
}

// update writes a node's object if it is unchanged, and otherwise tries again with the revision that it has.
func (c *Cluster) update(conn *light.Conn, r *resource, node int, due time.Time, done func(error)) {
	key, seen := r.key(node), r.revisions[node]
	value := slices.Clone(r.value)
	binary.LittleEndian.PutUint64(value, uint64(due.Sub(c.epoch)))
	request := &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: seen.Load()}}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	}

	var response pb.TxnResponse
	send(conn, pb.KV_Txn_FullMethodName, request, &response, func(err error) {
		if err != nil {
			done(err)
			return
		}
		if response.Succeeded {
			seen.Store(response.Header.Revision)
			c.saw(response.Header.Revision)
			done(nil)
			return
		}

		// An earlier write has failed, and taken effect all the same.
		if len(response.Responses) != 1 || len(response.Responses[0].GetResponseRange().GetKvs()) != 1 {
			done(fmt.Errorf("%s was acknowledged and is lost", key))
			return
		}
		seen.Store(response.Responses[0].GetResponseRange().Kvs[0].ModRevision)
		c.update(conn, r, node, due, done)
		conn.Flush()
	})
}

func (c *Cluster) saw(revision int64) {
	for {
		known := c.revision.Load()
		if known >= revision || c.revision.CompareAndSwap(known, revision) {
			return
		}
	}
}

// send queues a call with one response. If response is nil, that is not decoded.
func send(conn *light.Conn, method string, request, response proto.Message, done func(error)) {
	malformed := errors.New("the call has no response")
	conn.Send(&light.Call{Method: method, Request: request,
		OnMessage: func(message []byte) {
			malformed = nil
			if response != nil {
				malformed = proto.Unmarshal(message, response)
			}
		},
		OnEnd: func(err error) {
			if err == nil {
				err = malformed
			}
			done(err)
		}})
}
