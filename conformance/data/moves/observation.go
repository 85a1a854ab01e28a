package moves

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/status"

	"conformance/harness/cluster"
	"conformance/harness/must"
)

const (
	// pageSize is large, because etcd counts all remaining keys for each page.
	pageSize = 20_000
	samples  = 300
	// watchLimit is how long a server may take for all events that it owes.
	watchLimit = 30 * time.Minute
)

// observation maps requests to responses, covering all state that a client can read.
type observation map[string]string

func (p observation) note(request, answer string, arguments ...any) {
	p[request] = fmt.Sprintf(answer, arguments...)
}

// compare lists the differences between two observations.
func compare(want, got observation) (wrong []string) {
	requests := maps.Clone(want)
	maps.Copy(requests, got)
	for _, request := range slices.Sorted(maps.Keys(requests)) {
		expected, asked := want[request]
		answer, answered := got[request]
		if expected != answer || asked != answered {
			wrong = append(wrong, fmt.Sprintf("%s: want %q (%v), got %q (%v)", request, expected, asked, answer, answered))
		}
	}
	return wrong
}

// plan holds the requests for every stage, chosen from the revisions of the first.
type plan struct {
	// compact and newest are the first readable and the last revision; a watch begins in the middle, too.
	compact, middle, newest int64
	whole, sampled, hashed  []int64
	keys                    [][]byte
}

// plan chooses revisions between the compacted and the newest.
func (s *side) plan(keys int, seed uint64) plan {
	reply := must.Get(s.HashKV(s.ctx(), &pb.HashKVRequest{}))
	compact, newest := reply.CompactRevision, reply.HashRevision
	at := func(share float64) int64 { return compact + int64(share*float64(newest-compact)) }
	p := plan{compact: compact, middle: at(0.9), newest: newest, whole: []int64{at(0), at(0.6)},
		sampled: []int64{at(0), at(0.1), at(0.33), at(0.5), at(0.75), at(0.99), newest},
		hashed:  []int64{at(0), at(0.001), at(0.25), at(0.5), at(0.8), newest - 1, newest, 0}}
	random := rand.New(rand.NewPCG(seed, 77))
	for range samples {
		p.keys = append(p.keys, keyOf(random.IntN(keys)))
	}
	slices.SortFunc(p.keys, bytes.Compare)
	p.keys = slices.CompactFunc(p.keys, bytes.Equal)
	return p
}

// take asks a server everything. The server must be at rest.
func (s *side) take(p plan) observation {
	pic := observation{}
	reply := must.Get(s.HashKV(s.ctx(), &pb.HashKVRequest{}))
	pic.note("newest revision", "%d", reply.Header.Revision)
	pic.note("compacted revision", "%d", reply.CompactRevision)
	for _, revision := range p.hashed {
		reply, err := s.HashKV(s.ctx(), &pb.HashKVRequest{Revision: revision})
		pic.note(fmt.Sprintf("HashKV at %d", revision), "%d at %d, %v", reply.GetHash(), reply.GetHashRevision(), err)
	}
	for _, revision := range append(p.whole, 0) {
		s.everything(pic, revision)
	}
	for _, revision := range p.sampled {
		s.sample(pic, revision, p.keys)
	}
	// These cover both ends of the readable revisions.
	for _, revision := range []int64{1, p.compact - 1, p.newest + 1} {
		_, err := s.Range(s.ctx(), &pb.RangeRequest{Key: p.keys[0], Revision: revision})
		pic.note(fmt.Sprintf("reading at %d", revision), "%s", status.Convert(err).Message())
	}
	_, err := s.Compact(s.ctx(), &pb.CompactionRequest{Revision: p.compact})
	pic.note("compacting again", "%s", status.Convert(err).Message())
	s.leases(pic)
	pic.note("alarms", "%q", s.alarms())
	for n, line := range s.rights() {
		pic.note(fmt.Sprintf("rights, line %03d", n), "%s", line)
	}
	s.events(pic, p.compact+1, p.newest, false)
	s.events(pic, p.middle, p.newest, true)
	s.compactedWatch(pic, p.compact-1)
	return pic
}

// everything reads all keys at a revision, page by page, and keeps a hash of each page.
func (s *side) everything(pic observation, revision int64) {
	for page, key := 0, []byte{0}; key != nil; page++ {
		reply := must.Get(s.Range(s.ctx(), &pb.RangeRequest{Key: key, RangeEnd: []byte{0}, Revision: revision, Limit: pageSize}))
		sum := sha256.New()
		for _, kv := range reply.Kvs {
			add(sum, kv)
		}
		pic.note(fmt.Sprintf("keys at %d, page %05d", revision, page), "%d from %q, %x", len(reply.Kvs), key, sum.Sum(nil))
		if key = nil; reply.More {
			key = append(slices.Clone(reply.Kvs[len(reply.Kvs)-1].Key), 0)
		}
	}
}

// add puts all of a key into a hash.
func add(sum hash.Hash, kv *mvccpb.KeyValue) {
	for _, n := range []int64{int64(len(kv.GetKey())), int64(len(kv.GetValue())), kv.GetCreateRevision(), kv.GetModRevision(), kv.GetVersion(),
		kv.GetLease()} {
		sum.Write(binary.BigEndian.AppendUint64(nil, uint64(n)))
	}
	sum.Write(kv.GetKey())
	sum.Write(kv.GetValue())
}

// line is a key as people read it.
func line(kv *mvccpb.KeyValue) string {
	if kv == nil {
		return "nothing"
	}
	return fmt.Sprintf("%q created %d, changed %d, version %d, lease %x, %x", kv.Key, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease,
		sha256.Sum256(kv.Value))
}

// sample reads some keys at a revision of the past, and counts the keys of each kind.
func (s *side) sample(pic observation, revision int64, keys [][]byte) {
	for _, key := range keys {
		reply, err := s.Range(s.ctx(), &pb.RangeRequest{Key: key, Revision: revision})
		var kv *mvccpb.KeyValue
		if len(reply.GetKvs()) > 0 {
			kv = reply.Kvs[0]
		}
		pic.note(fmt.Sprintf("%s at %d", key, revision), "%s %v", line(kv), err)
	}
	for kind := range 17 {
		from, to := fmt.Appendf(nil, "/registry/kind-%02d/", kind), fmt.Appendf(nil, "/registry/kind-%02d0", kind)
		reply, err := s.Range(s.ctx(), &pb.RangeRequest{Key: from, RangeEnd: to, Revision: revision, CountOnly: true})
		pic.note(fmt.Sprintf("count of %s at %d", from, revision), "%d %v", reply.GetCount(), err)
	}
}

// leases asks each lease for its time and keys.
func (s *side) leases(pic observation) {
	list := must.Get(s.LeaseLeases(s.ctx(), &pb.LeaseLeasesRequest{})).Leases
	pic.note("leases", "%d", len(list))
	for _, l := range list {
		reply := must.Get(s.LeaseTimeToLive(s.ctx(), &pb.LeaseTimeToLiveRequest{ID: l.ID, Keys: true}))
		slices.SortFunc(reply.Keys, bytes.Compare)
		alive := reply.TTL > 0 && reply.TTL <= reply.GrantedTTL
		pic.note(fmt.Sprintf("lease %x", l.ID), "granted %d, alive %v, %q", reply.GrantedTTL, alive, reply.Keys)
	}
}

func (s *side) alarms() (lines []string) {
	for _, alarm := range must.Get(s.Alarm(s.ctx(), &pb.AlarmRequest{Action: pb.AlarmRequest_GET})).Alarms {
		lines = append(lines, fmt.Sprintf("%x %v", alarm.MemberID, alarm.Alarm))
	}
	slices.Sort(lines)
	return lines
}

// watch follows everything from a revision on.
func (s *side) watch(from int64, previous bool) (pb.Watch_WatchClient, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(s.ctx(), watchLimit)
	return must.Get(cluster.Watch(ctx, s.conn, &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from,
		PrevKv: previous, Fragment: true})), cancel
}

// events keeps a hash of all events from one revision to another, in the order they came.
func (s *side) events(pic observation, from, to int64, previous bool) {
	if from > to {
		return
	}
	stream, cancel := s.watch(from, previous)
	defer cancel()
	count, sum := 0, sha256.New()
	for at := int64(0); at < to; {
		reply := must.Get(stream.Recv())
		if reply.Canceled {
			must.Do(errors.New("the watch was canceled: " + reply.CancelReason))
		}
		for _, event := range reply.Events {
			count++
			sum.Write([]byte{byte(event.Type)})
			add(sum, event.Kv)
			add(sum, event.PrevKv)
			at = event.Kv.ModRevision
		}
		if reply.Fragment {
			// The last revision may have more events to come.
			at = min(at, to-1)
		}
	}
	pic.note(fmt.Sprintf("events from %d on", from), "%d, %x", count, sum.Sum(nil))
}

func (s *side) compactedWatch(pic observation, from int64) {
	stream, cancel := s.watch(from, false)
	defer cancel()
	reply := must.Get(stream.Recv())
	for !reply.Canceled && len(reply.Events) == 0 {
		reply = must.Get(stream.Recv())
	}
	pic.note("watch from a compacted revision", "canceled %v at %d, %d events", reply.Canceled, reply.CompactRevision, len(reply.Events))
}
