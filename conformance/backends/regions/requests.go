package regions

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/cluster"
	"conformance/harness/must"
)

// requests measures what each kind of request costs at the far member.
func (t *trial) requests() {
	leader, distant := t.startThree()
	atHome, afar := t.connect(leader), t.connect(distant)
	t.noteRoundTrips("put at home", 0, t.sample(atHome.put))
	t.noteRoundTrips("far put", 1.1, t.sample(afar.put))
	t.noteRoundTrips("far watch event, after the put's answer at home", 0.5, t.sampleEvents(atHome, afar))
	t.noteRoundTrips("far serializable get", 0, t.sample(func(ctx context.Context) error {
		_, err := afar.Range(ctx, &pb.RangeRequest{Key: []byte("key"), Serializable: true})
		return err
	}))
	t.noteRoundTrips("far linearizable get, alone", 1.2, t.sample(afar.get))

	// A read must not wait for the round trip of one that began before it, nor for entries that are on their way.
	t.startOthers(atHome, afar)
	gets := t.sample(afar.get)
	t.noteRoundTrips("far linearizable get, while others write and read", 1.2, gets)
	t.noteRoundTrips("the slowest of those", noGoal, []time.Duration{slices.Max(gets)})
	t.noteRoundTrips("far keep-alive, while others write and read", 1.2, t.sample(t.keepAlive(afar)))
	t.noteRoundTrips("far put, while others write and read", 1.1, t.sample(afar.put))
}

// spread measures the layout of the rehearsal, in which a commit waits for another region, as that of three etcds does.
func (t *trial) spread() {
	if t.column.system == meridian {
		t.startPostgres(serverInEachRegion...)
	}
	for _, region := range threeRegions {
		t.add(region)
	}
	t.start()
	t.pause(settling)

	atHome, afar := t.connect(t.members.Members[0]), t.connect(t.members.Members[1])
	t.noteRoundTrips("three regions: put at home", noGoal, t.sample(atHome.put))
	t.noteRoundTrips("three regions: linearizable get at home", noGoal, t.sample(atHome.get))
	t.noteRoundTrips("three regions: far put", noGoal, t.sample(afar.put))
	t.noteRoundTrips("three regions: far linearizable get", noGoal, t.sample(afar.get))

	t.startOthers(atHome, afar)
	t.noteRoundTrips("three regions, while others write and read: put at home", noGoal, t.sample(atHome.put))
	t.noteRoundTrips("three regions, while others write and read: linearizable get at home", noGoal, t.sample(atHome.get))
	t.noteRoundTrips("three regions, while others write and read: far put", noGoal, t.sample(afar.put))
	t.noteRoundTrips("three regions, while others write and read: far linearizable get", noGoal, t.sample(afar.get))
}

// startOthers has a hundred puts and a hundred gets a second at each member, until the trial ends.
func (t *trial) startOthers(clients ...client) {
	others := t.background()
	for _, c := range clients {
		others.every(10*time.Millisecond, func(ctx context.Context) { _ = c.put(ctx) })
		others.every(10*time.Millisecond, func(ctx context.Context) { _ = c.get(ctx) })
	}
}

// sample times a request, one after the other. The first is left out, because it may open connections.
func (t *trial) sample(request func(context.Context) error) (times []time.Duration) {
	for range t.samples + 1 {
		// The pause keeps the requests from falling into step with a rhythm of the member's.
		t.pause(rand.N(t.column.roundTrip / 4))
		ctx, cancel := context.WithTimeout(t.ctx, time.Minute)
		began := time.Now()
		err := request(ctx)
		times = append(times, time.Since(began))
		cancel()
		must.Do(err)
	}
	return times[1:]
}

// sampleEvents times the event from the moment at which the writer has its answer, which is the nearest to the commit that a client sees.
func (t *trial) sampleEvents(writer, watcher client) (times []time.Duration) {
	ctx, cancel := context.WithTimeout(t.ctx, 5*time.Minute)
	defer cancel()
	stream := must.Get(cluster.Watch(ctx, watcher.conn, &pb.WatchCreateRequest{Key: []byte("watched")}))
	must.Get(stream.Recv())
	for range t.samples {
		must.Get(writer.Put(ctx, &pb.PutRequest{Key: []byte("watched"), Value: smallValue}))
		committed := time.Now()
		must.Get(stream.Recv())
		times = append(times, time.Since(committed))
	}
	return times
}

// keepAlive grants a lease, and returns the request that renews it.
func (t *trial) keepAlive(c client) func(context.Context) error {
	leases := pb.NewLeaseClient(c.conn)
	id := must.Get(leases.LeaseGrant(t.ctx, &pb.LeaseGrantRequest{TTL: 600})).ID
	return func(ctx context.Context) (err error) {
		defer must.Return(&err)
		stream := must.Get(leases.LeaseKeepAlive(ctx))
		must.Do(stream.Send(&pb.LeaseKeepAliveRequest{ID: id}))
		if must.Get(stream.Recv()).TTL <= 0 {
			return errors.New("the lease has ended")
		}
		return nil
	}
}
