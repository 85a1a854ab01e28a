package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	// stockPrefix has the keys that give an account its size, and livePrefix those that are written in the storm, each once.
	stockPrefix = "stock/"
	livePrefix  = "live/"
	stockValue  = 256
	// faultsKept are enough to see what is wrong.
	faultsKept = 3
)

// tenant is a well-behaved one: an official client with all endpoints, which keeps a watch.
type tenant struct {
	name string
	// stock is the number of keys that it has before the storm.
	stock  int
	client *clientv3.Client
	// issued is the number of its puts. Only the schedule uses it.
	issued int

	mu sync.Mutex
	// acknowledged and watched give the time at which that first happened to each key.
	acknowledged, watched map[string]time.Time
	// latest is the key that was acknowledged last.
	latest      string
	watchedUpTo int64
	faults      []error
}

// start writes the stock and opens the watch, which lasts until ctx ends.
func (t *tenant) start(ctx context.Context, service *hosts.Service) {
	config := must.Get(service.Admin().Create(ctx, hosts.Document{Name: t.name}))
	t.client = must.Get(hosts.ConnectWithPings(service.Endpoints(), config, grpc.WithStatsHandler(routeTracer{service})))
	context.AfterFunc(ctx, func() { t.client.Close() })
	t.acknowledged, t.watched = map[string]time.Time{}, map[string]time.Time{}

	const batch = 100
	stocking, cancel := context.WithTimeout(ctx, process.Patient(settleLimit))
	defer cancel()
	for first := 0; first < t.stock; first += batch {
		var puts []clientv3.Op
		for n := first; n < min(first+batch, t.stock); n++ {
			puts = append(puts, clientv3.OpPut(fmt.Sprint(stockPrefix, n), string(make([]byte, stockValue))))
		}
		t.watchedUpTo = must.Get(t.client.Txn(stocking).Then(puts...).Commit()).Header.Revision
	}

	from := t.watchedUpTo + 1
	go func() {
		if err := hosts.Follow(ctx, t.client, livePrefix, from, t.see); err != nil {
			t.fault(err)
		}
	}()
}

// see checks that there is exactly one event for each revision, and that it is of this account.
func (t *tenant) see(event *clientv3.Event) {
	t.mu.Lock()
	expected := t.watchedUpTo + 1
	t.watchedUpTo = event.Kv.ModRevision
	noteFirst(t.watched, string(event.Kv.Key))
	t.mu.Unlock()

	if event.Kv.ModRevision != expected || string(event.Kv.Value) != t.name {
		t.fault(fmt.Errorf("the watch expected its own put at revision %d, and got %v", expected, event))
	}
}

// next draws a put, a get or a short list.
func (t *tenant) next(random *rand.Rand) request {
	switch draw := random.IntN(10); {
	case draw < 5:
		t.issued++
		key := fmt.Sprint(livePrefix, t.issued)
		return request{t.name, "put", func(ctx context.Context) error { return t.put(ctx, key) }}
	case draw < 9:
		return request{t.name, "get", t.getLatest}
	default:
		return request{t.name, "list", t.listStock}
	}
}

func (t *tenant) put(ctx context.Context, key string) error {
	if _, err := t.client.Put(ctx, key, t.name); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	noteFirst(t.acknowledged, key)
	t.latest = key
	return nil
}

func (t *tenant) getLatest(ctx context.Context) error {
	t.mu.Lock()
	key := t.latest
	t.mu.Unlock()
	if key == "" {
		key = stockPrefix + "0"
	}

	got, err := t.client.Get(ctx, key)
	if err == nil && len(got.Kvs) != 1 {
		t.fault(fmt.Errorf("%s was acknowledged, and a later get has not found it", key))
	}
	return err
}

func (t *tenant) listStock(ctx context.Context) error {
	got, err := t.client.Get(ctx, stockPrefix, clientv3.WithPrefix(), clientv3.WithLimit(20))
	if err == nil && got.Count != int64(t.stock) {
		t.fault(fmt.Errorf("a list has counted %d of its %d keys", got.Count, t.stock))
	}
	return err
}

// verify fails unless the store and the watch have every acknowledged write. A write that failed may have taken effect.
func (t *tenant) verify(ctx context.Context) error {
	var live []*mvccpb.KeyValue
	err := process.Await(ctx, settleLimit, t.name+"'s watch to catch up", func(ctx context.Context) (bool, string) {
		ctx, cancel := context.WithTimeout(ctx, requestLimit)
		defer cancel()
		all, err := t.client.Get(ctx, livePrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
		if err = errors.Join(err, t.listStock(ctx)); err != nil {
			return false, err.Error()
		}
		live = all.Kvs

		t.mu.Lock()
		defer t.mu.Unlock()
		return t.watchedUpTo >= all.Header.Revision || len(t.faults) > 0, fmt.Sprintf("at %d of %d", t.watchedUpTo, all.Header.Revision)
	})
	if err != nil {
		return err
	}
	stored := map[string]bool{}
	for _, kv := range live {
		stored[string(kv.Key)] = true
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	for key := range t.acknowledged {
		if _, isWatched := t.watched[key]; !stored[key] || !isWatched {
			return errors.Join(errors.Join(t.faults...),
				fmt.Errorf("%s: %s was acknowledged; stored: %t, watched: %t", t.name, key, stored[key], isWatched))
		}
	}
	return errors.Join(t.faults...)
}

// eventDelays are the times from each acknowledgement to its event.
func (t *tenant) eventDelays() (delays []time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, acknowledged := range t.acknowledged {
		if seen, isWatched := t.watched[key]; isWatched {
			delays = append(delays, seen.Sub(acknowledged))
		}
	}
	return delays
}

func (t *tenant) fault(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.faults) < faultsKept {
		t.faults = append(t.faults, fmt.Errorf("%s at %s: %w", t.name, clock(), err))
	}
}

func noteFirst(times map[string]time.Time, key string) {
	if _, isNoted := times[key]; !isNoted {
		times[key] = time.Now()
	}
}
