package kubernetes

import (
	"context"
	"fmt"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	pagedObjects = 120
	pageLimit    = 50
)

// held is the first page of a list, whose rest is asked for again and again: the same answer until
// compaction overtakes it, then a refusal.
type held struct {
	first *corev1.ConfigMapList
	rest  map[string]int64
}

// restOf reads the remaining pages.
func (r *run) restOf(s *apiServer, token string) (*corev1.ConfigMapList, error) {
	return s.CoreV1().ConfigMaps("paged").List(r.ctx, metav1.ListOptions{Continue: token})
}

// holdPages takes a first page, changes the world behind it, and asks both servers for the rest of
// the world as it was.
func (r *run) holdPages() {
	maps := r.cached.CoreV1().ConfigMaps("paged")
	for i := range pagedObjects {
		must.Get(maps.Create(r.ctx, plainMap(fmt.Sprintf("object-%03d", i),
			map[string]string{"n": "1"}), metav1.CreateOptions{}))
	}
	first := must.Get(r.plain.CoreV1().ConfigMaps("paged").List(r.ctx,
		metav1.ListOptions{Limit: pageLimit}))
	r.held = &held{first, revisionsOf(must.Get(r.restOf(r.plain, first.Continue)))}
	for i := range 10 {
		must.Do(maps.Delete(r.ctx, fmt.Sprintf("object-%03d", 60+i), metav1.DeleteOptions{}))
		must.Get(maps.Update(r.ctx, plainMap(fmt.Sprintf("object-%03d", 80+i),
			map[string]string{"n": "2"}), metav1.UpdateOptions{}))
		must.Get(maps.Create(r.ctx, plainMap(fmt.Sprintf("object-%03d-added", 100+i), nil),
			metav1.CreateOptions{}))
	}
	for _, s := range r.servers() {
		rest := must.Get(r.restOf(s, first.Continue))
		wrong := differences(revisionsOf(rest), r.held.rest)
		if rest.ResourceVersion != first.ResourceVersion {
			wrong.add("at %s instead of %s", rest.ResourceVersion, first.ResourceVersion)
		}
		r.check(len(wrong) == 0 && len(rest.Items) >= pagedObjects-pageLimit,
			s.name+" page of a changed world is as it was",
			"%d objects, wrong: %v", len(rest.Items), wrong)
	}
}

// compaction waits until the API servers' own compaction has overtaken the held page, whose rest
// must then be refused with a fresh token that works.
func (r *run) compaction() {
	for _, s := range r.servers() {
		r.compactionOf(s)
	}
	r.compactor()
}

func (r *run) compactionOf(s *apiServer) {
	var expired apierrors.APIStatus
	r.eventually(4*r.interval+30*time.Second, s.name+" continue token expires by compaction",
		func(ctx context.Context) error {
			_, err := r.restOf(s, r.held.first.Continue)
			if apierrors.IsResourceExpired(err) {
				expired = err.(apierrors.APIStatus)
				return nil
			}
			process.Pause(ctx, time.Second)
			return fmt.Errorf("answered %v", err)
		})
	status := expired.Status()
	r.check(status.Code == 410 && status.Continue != "",
		s.name+" page of a compacted revision is refused with a fresh token",
		"%d %s", status.Code, firstLine(status.Message))
	rest := revisionsOf(must.Get(r.restOf(s, status.Continue)))
	maps := s.CoreV1().ConfigMaps("paged")
	want := revisionsOf(must.Get(maps.List(r.ctx, metav1.ListOptions{})))
	last := keyOf(&r.held.first.Items[pageLimit-1])
	for key := range want {
		if key <= last {
			delete(want, key)
		}
	}
	wrong := differences(rest, want)
	r.check(len(wrong) == 0 && len(want) > 0,
		s.name+" fresh token goes on after the last page, in the world as it is",
		"%d objects, wrong: %v", len(rest), wrong)
	_, err := maps.List(r.ctx, metav1.ListOptions{ResourceVersion: r.held.first.ResourceVersion,
		ResourceVersionMatch: metav1.ResourceVersionMatchExact})
	r.check(apierrors.IsResourceExpired(err), s.name+" Exact at a compacted revision is gone", "%v",
		err)
}

// compactor compares the API servers' compact_rev_key with the store's compacted revision. An API server writes the
// key first and compacts afterwards, so the two differ for a moment.
func (r *run) compactor() {
	conn := r.dial()
	defer conn.Close()
	var turns int64
	r.eventually(30*time.Second, "store is compacted where compact_rev_key says", func(context.Context) error {
		key := []byte("compact_rev_key")
		got := must.Get(pb.NewKVClient(conn).Range(r.ctx, &pb.RangeRequest{Key: key}))
		if len(got.Kvs) != 1 {
			must.Do(fmt.Errorf("%d keys are named %s", len(got.Kvs), key))
		}
		turns = got.Kvs[0].Version
		noted := must.Get(strconv.ParseInt(string(got.Kvs[0].Value), 10, 64))
		if compacted := r.compactedRevision(conn, key); noted <= 0 || compacted != noted {
			return fmt.Errorf("%d, key says %d", compacted, noted)
		}
		return nil
	})
	most := int64(time.Since(r.began)/r.interval) + 1
	r.check(turns > 1 && turns <= most, "API servers compact by turns, once an interval",
		"%d times, at most %d", turns, most)
}

// compactedRevision asks for it with a watch of a key that has a history.
func (r *run) compactedRevision(conn *grpc.ClientConn, key []byte) int64 {
	ctx, cancel := context.WithTimeout(r.ctx, process.Patient(requestLimit))
	defer cancel()
	stream := must.Get(cluster.Watch(ctx, conn, &pb.WatchCreateRequest{Key: key, StartRevision: 1}))
	answer := must.Get(stream.Recv())
	if answer.Created && !answer.Canceled {
		answer = must.Get(stream.Recv())
	}
	return answer.CompactRevision
}
