// Package nodes sends what three kube-apiservers send to their store for a large number of nodes.
//
// Each node renews its lease every ten seconds, and reports its status every five minutes. Both are transactions that
// compare the object's revision, with the values of package objects. Each API server watches these resources with their
// previous values, and sixty more in which nothing happens, and asks ten times a second for the store's revision. One
// list of all nodes in pages of 500 is spread over each five minutes. If there are pods, each changes every half hour.
//
// Requests are due at fixed moments, and latencies count from then. An event's counts from the moment at which its
// write was due.
package nodes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"bench/light"
	"bench/objects"
)

const apiServers = 3

// resource is one kind of object.
type resource struct {
	prefix string
	// every is how often each object changes.
	every    time.Duration
	numbered func(int) objects.Object
	// created are the objects by their numbers, and byKey the same by their keys. Only Grow changes them.
	created []*object
	byKey   map[string]*object
}

// object is what the API servers remember of one.
type object struct {
	objects.Object
	number int
	// revision is the one that the last write has got.
	revision atomic.Int64
	// awaited is, for each API server, when the oldest write was due whose event it lacks. It counts from the cluster's
	// epoch, and is zero if no event is missing.
	awaited [apiServers]atomic.Int64
}

// add makes the next object known.
func (r *resource) add() *object {
	o := &object{Object: r.numbered(len(r.created)), number: len(r.created)}
	r.created = append(r.created, o)
	r.byKey[string(o.Key)] = o
	return o
}

// Size is the number of nodes and of pods.
type Size struct{ Nodes, Pods int }

// Cluster is the objects that have been created in a store.
type Cluster struct {
	endpoints              []string
	secure                 *tls.Config
	leases, statuses, pods *resource
	// revision is the newest that a response has had, and compacted that of the last compaction.
	revision  atomic.Int64
	compacted int64
	epoch     time.Time
}

// New has no nodes yet. The API servers connect to the endpoints by turns, with TLS unless secure is nil.
func New(endpoints []string, secure *tls.Config) *Cluster {
	kind := func(prefix string, every time.Duration, numbered func(int) objects.Object) *resource {
		return &resource{prefix: prefix, every: every, numbered: numbered, byKey: map[string]*object{}}
	}
	return &Cluster{endpoints: endpoints, secure: secure, epoch: time.Now(),
		leases:   kind(objects.Leases, 10*time.Second, objects.Lease),
		statuses: kind(objects.Nodes, 5*time.Minute, objects.Node),
		pods:     kind(objects.Pods, 30*time.Minute, objects.Pod)}
}

// part is the first objects of a resource.
type part struct {
	*resource
	count int
}

// parts are those that a cluster of some size has.
func (c *Cluster) parts(size Size) []part {
	all := []part{{c.leases, size.Nodes}, {c.statuses, size.Nodes}}
	if size.Pods > 0 {
		all = append(all, part{c.pods, size.Pods})
	}
	return all
}

// connect opens a connection for each API server.
func (c *Cluster) connect() ([]*light.Conn, error) {
	var conns []*light.Conn
	for i := range apiServers {
		conn, err := light.DialTLS(c.endpoints[i%len(c.endpoints)], c.secure)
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

// Grow creates the objects of a cluster of that size, as far as they are missing.
func (c *Cluster) Grow(ctx context.Context, size Size) error {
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
	for _, p := range c.parts(size) {
		for len(p.created) < p.count {
			if err := await(atOnce - 1); err != nil {
				return err
			}
			running++

			// The objects of a running cluster were not all changed in the same second.
			o, changed := p.add(), time.Now().Add(-rand.N(p.every))
			conn := conns[o.number%apiServers]
			c.update(conn, o, o.Value(changed), func(err error) { results <- err })
			conn.Flush()
		}
	}
	return await(0)
}

// update writes an object if it is unchanged, and otherwise tries again with the revision that it has.
func (c *Cluster) update(conn *light.Conn, o *object, value []byte, done func(error)) {
	key, seen := o.Key, &o.revision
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
		c.update(conn, o, value, done)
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
