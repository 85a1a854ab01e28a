package services

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"conformance/harness/beside"
	"conformance/harness/cluster"
)

const (
	rounds         = 5
	contentionTime = 2 * time.Minute
)

// way acquires a lock or leadership. It returns the held key and a release function.
type way func(ctx context.Context, session *concurrency.Session, name string) (key string, release func() error, err error)

var contests = []struct {
	name string
	ways []way
}{
	{"locks by the service", []way{serviceLock}},
	{"locks by service and client", []way{serviceLock, clientLock}},
	{"elections by the service", []way{serviceElection}},
	{"elections by service and client", []way{serviceElection, clientElection}},
}

// contend has locks and elections contended for on a fresh server of each kind.
func contend(report *beside.Report, programs [2]cluster.ServerOptions, contenders int) error {
	servers, err := beside.Start(programs)
	if err != nil {
		return err
	}
	defer servers.Remove()
	for i, server := range servers {
		for _, each := range contests {
			began := time.Now()
			faults, err := contest(server, each.name, contenders, each.ways...)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", beside.Names[i], each.name, err)
			}
			for _, fault := range faults {
				report.Wrong("%s, %s: %s", beside.Names[i], each.name, fault)
			}
			fmt.Printf("%s: %s: %d turns of %d in %v\n", beside.Names[i], each.name, contenders*rounds, contenders,
				time.Since(began).Round(time.Millisecond))
		}
	}
	return nil
}

// contest has clients take turns, each on its own connection, and lists the violations.
func contest(server *cluster.Server, name string, contenders int, ways ...way) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), contentionTime)
	defer cancel()
	client, err := beside.Client(server, "", "")
	if err != nil {
		return nil, err
	}
	defer client.Close()
	arena := &arena{client: client}
	errs := make(chan error, contenders)
	for i := range contenders {
		go func() { errs <- arena.takeTurns(ctx, server, name, ways[i%len(ways)]) }()
	}
	for range contenders {
		err = errors.Join(err, <-errs)
	}
	return arena.judge(name+"/", contenders*rounds), err
}

// arena sees that one holds at a time and that turns are taken in the order of create revisions.
type arena struct {
	client *clientv3.Client
	inside atomic.Int32
	mutex  sync.Mutex
	turns  []int64
	faults []string
}

func (a *arena) fault(format string, args ...any) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	a.faults = append(a.faults, fmt.Sprintf(format, args...))
}

// takeTurns is one contender's part.
func (a *arena) takeTurns(ctx context.Context, server *cluster.Server, name string, hold way) error {
	client, err := beside.Client(server, "", "")
	if err != nil {
		return err
	}
	defer client.Close()
	session, err := concurrency.NewSession(client)
	if err != nil {
		return err
	}
	for range rounds {
		key, release, err := hold(ctx, session, name)
		if err != nil {
			return err
		}
		if others := a.inside.Add(1); others != 1 {
			a.fault("%d hold at once", others)
		}
		found, err := a.client.Get(ctx, key)
		if err != nil {
			return err
		}
		if len(found.Kvs) != 1 {
			a.fault("the key %q of a holder is not there", key)
		} else {
			a.mutex.Lock()
			a.turns = append(a.turns, found.Kvs[0].CreateRevision)
			a.mutex.Unlock()
		}
		a.inside.Add(-1)
		if err := release(); err != nil {
			return err
		}
	}
	return nil
}

// judge reports violations in the order of turns, and leftover keys.
func (a *arena) judge(prefix string, want int) []string {
	for i := 1; i < len(a.turns); i++ {
		if a.turns[i] <= a.turns[i-1] {
			a.fault("revision %d had its turn after %d", a.turns[i], a.turns[i-1])
		}
	}
	if len(a.turns) != want {
		a.fault("%d turns were taken, not %d", len(a.turns), want)
	}
	left, err := a.client.Get(context.Background(), prefix, clientv3.WithPrefix())
	if err != nil || left.Count != 0 {
		a.fault("%v keys are left, %v", left, err)
	}
	return a.faults
}

func serviceLock(ctx context.Context, session *concurrency.Session, name string) (string, func() error, error) {
	locks := v3lockpb.NewLockClient(session.Client().ActiveConnection())
	response, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte(name), Lease: int64(session.Lease())})
	return string(response.GetKey()), func() error {
		_, err := locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: response.Key})
		return err
	}, err
}

func clientLock(ctx context.Context, session *concurrency.Session, name string) (string, func() error, error) {
	mutex := concurrency.NewMutex(session, name)
	err := mutex.Lock(ctx)
	return mutex.Key(), func() error { return mutex.Unlock(ctx) }, err
}

// serviceElection also checks that the service names the elected candidate as leader.
func serviceElection(ctx context.Context, session *concurrency.Session, name string) (string, func() error, error) {
	elections := v3electionpb.NewElectionClient(session.Client().ActiveConnection())
	response, err := elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte(name), Lease: int64(session.Lease())})
	if err != nil {
		return "", nil, err
	}
	found, err := elections.Leader(ctx, &v3electionpb.LeaderRequest{Name: []byte(name)})
	if key := found.GetKv().GetKey(); err == nil && string(key) != string(response.Leader.Key) {
		err = fmt.Errorf("%q leads, not %q, which was told so", key, response.Leader.Key)
	}
	return string(response.Leader.Key), func() error {
		_, err := elections.Resign(ctx, &v3electionpb.ResignRequest{Leader: response.Leader})
		return err
	}, err
}

func clientElection(ctx context.Context, session *concurrency.Session, name string) (string, func() error, error) {
	election := concurrency.NewElection(session, name)
	err := election.Campaign(ctx, "x")
	return election.Key(), func() error { return election.Resign(ctx) }, err
}
