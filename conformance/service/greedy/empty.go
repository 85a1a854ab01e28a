package greedy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	emptyLimit = time.Minute
	writeLimit = 10 * time.Second
	// firstKey is below all others.
	firstKey = "\x00"
)

// Empty deletes all that the tenant has made, compacts, and waits until it can write again. It begins anew after an error, because
// the host may still work off the tenant's requests. But no deletion may be refused for a lack of space.
func (t *Tenant) Empty(ctx context.Context) (err error) {
	defer must.Return(&err)
	client := must.Get(hosts.ConnectWithPings(t.Endpoints, t.Config))
	defer client.Close()

	var refusal error
	must.Do(process.Await(ctx, emptyLimit, t.Name+" to delete what it has made", func(ctx context.Context) (bool, string) {
		refusal = deleteAll(ctx, client)
		return refusal == nil || errors.Is(refusal, rpctypes.ErrNoSpace), fmt.Sprint(refusal)
	}))
	if refusal != nil {
		return fmt.Errorf("%s cannot delete: %w", t.Name, refusal)
	}

	return process.Await(ctx, writeLimit, t.Name+" to write again", func(ctx context.Context) (bool, string) {
		_, err := client.Put(ctx, "again", "written")
		return err == nil, fmt.Sprint(err)
	})
}

func deleteAll(ctx context.Context, client *clientv3.Client) (err error) {
	defer must.Return(&err)
	if must.Get(client.AuthStatus(ctx)).Enabled {
		must.Get(client.AuthDisable(ctx))
	}
	must.Do(deleteEach(must.Get(client.UserList(ctx)).Users, func(user string) error { return errorOf(client.UserDelete(ctx, user)) }))
	must.Do(deleteEach(must.Get(client.RoleList(ctx)).Roles, func(role string) error { return errorOf(client.RoleDelete(ctx, role)) }))
	must.Do(deleteEach(must.Get(client.Leases(ctx)).Leases, func(lease clientv3.LeaseStatus) error {
		return errorOf(client.Revoke(ctx, lease.ID))
	}))

	// A range may be too large to delete at once. The manual then says to delete it in parts.
	if deleteBelow(ctx, client, clientv3.WithFromKey()) == nil {
		return nil
	}
	for {
		page := must.Get(client.Get(ctx, firstKey, clientv3.WithFromKey(), clientv3.WithKeysOnly(), clientv3.WithLimit(1000)))
		if !page.More {
			return deleteBelow(ctx, client, clientv3.WithFromKey())
		}
		last := page.Kvs[len(page.Kvs)-1]
		must.Do(deleteBelow(ctx, client, clientv3.WithRange(string(last.Key))))
	}
}

// deleteBelow deletes the keys up to an end, and their history.
func deleteBelow(ctx context.Context, client *clientv3.Client, end clientv3.OpOption) error {
	deleted, err := client.Delete(ctx, firstKey, end)
	if err != nil {
		return err
	}
	return except(rpctypes.ErrCompacted, errorOf(client.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical())))
}

// deleteEach returns the first error.
func deleteEach[T any](items []T, remove func(T) error) error {
	var removing errgroup.Group
	removing.SetLimit(64)
	for _, item := range items {
		removing.Go(func() error { return remove(item) })
	}
	return removing.Wait()
}
