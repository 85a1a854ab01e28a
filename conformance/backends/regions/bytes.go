package regions

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"conformance/harness/cluster"
	"conformance/harness/must"
)

const (
	// So many values are written, and each far member has so many watchers of them.
	values, valueSize = 200, 16 << 10
	watchers          = 20
)

// bytes counts what crosses between the regions, in both directions, with the members' connections to the database.
func (t *trial) bytes() {
	leader, distant := t.startThree()
	atHome := t.connect(leader)
	afar := []client{t.connect(distant)}
	t.note(row{"crosses for each byte written: one far member, 20 watchers", "bytes", 1.1}, t.crossedByWrites(atHome, afar))

	before := t.crossed()
	list := must.Get(afar[0].Range(t.ctx, &pb.RangeRequest{Key: []byte("values/"), RangeEnd: []byte("values0")}))
	if len(list.Kvs) != values {
		must.Do(fmt.Errorf("the list has %d values", len(list.Kvs)))
	}
	t.note(row{"crosses during a far linearizable list of 3.3 MB", "bytes", valueSize}, float64(t.crossed()-before))

	for range 2 {
		m := t.addLater(atHome)
		must.Do(m.Restart())
		afar = append(afar, t.connect(m))
	}
	t.pause(settling)
	t.note(row{"crosses for each byte written: three far members, 60 watchers", "bytes", 1.1}, t.crossedByWrites(atHome, afar))
}

func (t *trial) crossed() int64 { return t.network.Crossed(home, far) + t.network.Crossed(far, home) }

// crossedByWrites writes values that cannot be compressed, and waits until every watcher has all of them.
func (t *trial) crossedByWrites(writer client, afar []client) float64 {
	ctx, cancel := context.WithTimeout(t.ctx, 5*time.Minute)
	defer cancel()
	var watching errgroup.Group
	for _, c := range afar {
		for range watchers {
			stream := must.Get(cluster.Watch(ctx, c.conn, &pb.WatchCreateRequest{Key: []byte("values/"), RangeEnd: []byte("values0")}))
			must.Get(stream.Recv())
			watching.Go(func() error {
				for seen := 0; seen < values; {
					reply, err := stream.Recv()
					if err != nil {
						return err
					}
					seen += len(reply.Events)
				}
				return nil
			})
		}
	}

	before := t.crossed()
	value := make([]byte, valueSize)
	for i := range values {
		rand.Read(value)
		must.Get(writer.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "values/%d", i), Value: value}))
		// The writes last some seconds, so that what a member does only now and then is counted too.
		t.pause(20 * time.Millisecond)
	}
	must.Do(watching.Wait())
	t.pause(time.Second)
	return float64(t.crossed()-before) / (values * valueSize)
}
