package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"conformance/harness/must"
	"conformance/harness/process"
)

// unbrokenWatches are opened once and, unlike a recording, never resumed: one of a namespace through each API server, and one of
// all keys in the store.
type unbrokenWatches struct {
	*run
	namespace *corev1.Namespace
	streams   map[*apiServer]watch.Interface
	// reached is the revision up to which the store's watch has delivered every one.
	reached atomic.Int64
	// broken gets the reason why the store's watch has not gone on.
	broken chan error
}

// openWatches opens the watches, which last until ctx ends. The namespace must be absent.
func (r *run) openWatches(ctx context.Context, namespace *corev1.Namespace) *unbrokenWatches {
	w := &unbrokenWatches{run: r, namespace: namespace, streams: map[*apiServer]watch.Interface{}, broken: make(chan error, 1)}
	for _, s := range r.servers() {
		options := metav1.ListOptions{FieldSelector: "metadata.name=" + namespace.Name}
		options.ResourceVersion = must.Get(s.CoreV1().Namespaces().List(ctx, options)).ResourceVersion
		w.streams[s] = must.Get(s.CoreV1().Namespaces().Watch(ctx, options))
	}

	connection := r.dial()
	context.AfterFunc(ctx, func() { connection.Close() })
	w.reached.Store(r.storeRevision())
	all := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: w.reached.Load() + 1}
	stream := must.Get(pb.NewWatchClient(connection).Watch(ctx))
	must.Do(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: all}}))
	go func() { w.broken <- w.follow(stream) }()
	return w
}

func (r *run) storeRevision() int64 {
	connection := r.dial()
	defer connection.Close()
	return must.Get(pb.NewKVClient(connection).Range(r.ctx, &pb.RangeRequest{Key: []byte("any")})).Header.Revision
}

// follow returns when the watch ends or skips a revision. Every revision changes a key, so a gap is a jump.
func (w *unbrokenWatches) follow(stream pb.Watch_WatchClient) error {
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if response.Canceled {
			return fmt.Errorf("canceled: %q, compacted at %d", response.CancelReason, response.CompactRevision)
		}

		for _, event := range response.Events {
			if last := w.reached.Load(); event.Kv.ModRevision > last+1 {
				return fmt.Errorf("revision %d follows %d", event.Kv.ModRevision, last)
			}
			w.reached.Store(event.Kv.ModRevision)
		}
	}
}

// await checks that the next event of the namespace is of this type, and that the store's watch reaches the present.
func (w *unbrokenWatches) await(want watch.EventType) {
	for _, s := range w.servers() {
		err := w.next(w.streams[s], want)
		w.check(err == nil, fmt.Sprintf("%s API server's open watch shows the namespace as %s", s.name, want), "%v", err)
	}

	present := w.storeRevision()
	w.eventually(time.Minute, "the store's open watch delivers every revision, without a jump", func(context.Context) error {
		select {
		case err := <-w.broken:
			must.Do(fmt.Errorf("the store's open watch is broken: %w", err))
		default:
		}
		if reached := w.reached.Load(); reached < present {
			return fmt.Errorf("at %d of %d", reached, present)
		}
		return nil
	})
}

func (w *unbrokenWatches) next(stream watch.Interface, want watch.EventType) error {
	ctx, cancel := context.WithTimeout(w.ctx, process.Patient(time.Minute))
	defer cancel()

	select {
	case <-ctx.Done():
		return fmt.Errorf("no event: %w", ctx.Err())
	case event, open := <-stream.ResultChan():
		if !open {
			return errors.New("the watch has ended")
		}
		if got, ok := event.Object.(*corev1.Namespace); !ok || event.Type != want || got.UID != w.namespace.UID {
			return fmt.Errorf("%s %v", event.Type, event.Object)
		}
		return nil
	}
}
