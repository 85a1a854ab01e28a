package switchovers

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	// prefix is that of all keys.
	prefix = "/writes/"
	// attemptLimit is that of one request, and retryPause follows one that has failed.
	attemptLimit = 2 * time.Second
	retryPause   = 100 * time.Millisecond
	// atOnce is how many accounts are made, touched or checked at a time.
	atOnce = 4
)

// write is a put that was acknowledged. Its value is its key.
type write struct {
	key      string
	revision int64
	// member tells which host has acknowledged it, which need not be the one that the client was connected to.
	member uint64
	at     time.Time
}

// account is a tenant, with all that was acknowledged to it. Every put has a key of its own, also one that repeats a failed one, so
// the keys of the store show what became of each revision.
type account struct {
	name   string
	config *tls.Config
	puts   atomic.Int64

	mu     sync.Mutex
	writes []write
}

func createAccount(ctx context.Context, service *hosts.Service, name string) *account {
	return &account{name: name, config: must.Get(service.Admin().Create(ctx, hosts.Document{Name: name}))}
}

// connect opens a client, which keeps the account loaded until the caller closes it.
func (a *account) connect(endpoints ...string) *clientv3.Client {
	return must.Get(hosts.Connect(endpoints, a.config))
}

// tryWrite makes one put.
func (a *account) tryWrite(ctx context.Context, client *clientv3.Client) (write, error) {
	ctx, cancel := context.WithTimeout(ctx, process.Patient(attemptLimit))
	defer cancel()
	key := fmt.Sprintf("%s%06d", prefix, a.puts.Add(1))
	put, err := client.Put(ctx, key, key)
	if err != nil {
		return write{}, err
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	w := write{key: key, revision: put.Header.Revision, member: put.Header.MemberId, at: time.Now()}
	a.writes = append(a.writes, w)
	return w, nil
}

// write makes puts until one is acknowledged.
func (a *account) write(ctx context.Context, client *clientv3.Client) (w write) {
	must.Do(retry(ctx, "a write to "+a.name, func(ctx context.Context) (err error) {
		w, err = a.tryWrite(ctx, client)
		return err
	}))
	return w
}

// acknowledged are the writes so far, in the order of their answers.
func (a *account) acknowledged() []write {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.writes)
}

// readAt tells whether the revision of a write has that write.
func readAt(ctx context.Context, client *clientv3.Client, w write) (isSame bool, err error) {
	got, err := client.Get(ctx, w.key, clientv3.WithRev(w.revision))
	if err != nil {
		return false, err
	}
	return len(got.Kvs) == 1 && got.Kvs[0].ModRevision == w.revision, nil
}

// retry repeats a request until it succeeds.
func retry(ctx context.Context, what string, request func(context.Context) error) error {
	return process.Await(ctx, waitLimit, what, func(ctx context.Context) (bool, string) {
		attempt, cancel := context.WithTimeout(ctx, process.Patient(attemptLimit))
		defer cancel()
		err := request(attempt)
		if err != nil {
			process.Pause(ctx, retryPause)
		}
		return err == nil, fmt.Sprint(err)
	})
}

// awaitAccounts waits until the service says that the ones are served where they belong, and that no host has the others.
func awaitAccounts(ctx context.Context, service *hosts.Service, loaded, unloaded []*account) {
	must.Do(retry(ctx, "the accounts to be loaded and unloaded", func(ctx context.Context) error {
		all, err := service.Admin().List(ctx)
		if err != nil {
			return err
		}
		for _, status := range all {
			isIt := func(a *account) bool { return a.name == status.Name }
			if slices.ContainsFunc(loaded, isIt) && !status.IsSettled() || slices.ContainsFunc(unloaded, isIt) && len(status.Members) > 0 {
				return fmt.Errorf("%s belongs on %v, and has the members %v", status.Name, status.Placement, status.Members)
			}
		}
		return nil
	}))
}
