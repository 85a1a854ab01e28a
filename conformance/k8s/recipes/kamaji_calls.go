package recipes

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/must"
)

// kamajiVersion is a state of Kamaji's internal/datastore/etcd.go. The two differ in where a tenant's range of keys ends, both in
// its role and in a move.
type kamajiVersion struct {
	name     string
	rangeEnd func(prefix string) string
	// movesNeighbours says whether that range includes the tenants whose prefixes sort later.
	movesNeighbours bool
}

var kamajiVersions = []kamajiVersion{
	// A backslash and a zero, where the byte 0 was meant. It sorts after every key that begins with a slash.
	{name: "older", rangeEnd: func(string) string { return `\0` }, movesNeighbours: true},
	{name: "newer", rangeEnd: clientv3.GetPrefixRangeEnd},
}

// kamajiConnection makes the calls of Kamaji for one tenant on one DataStore, in the order of its
// internal/resources/datastore/datastore_setup.go. The tenant's user and role are both named after its schema.
type kamajiConnection struct {
	ctx     context.Context
	client  *clientv3.Client
	version kamajiVersion
	schema  string
}

func (k kamajiConnection) prefix() string { return "/" + k.schema + "/" }

func (k kamajiConnection) check() { must.Get(k.client.AuthStatus(k.ctx)) }

// setUp runs at every reconciliation, and tells whether it had anything to create.
func (k kamajiConnection) setUp() (created bool) {
	if !k.hasUser() {
		must.Get(k.client.UserAddWithOptions(k.ctx, k.schema, "ignored", &clientv3.UserAddOptions{NoPassword: true}))
		created = true
	}
	if !k.hasRole() {
		readWrite := clientv3.PermissionType(clientv3.PermReadWrite)
		must.Get(k.client.RoleAdd(k.ctx, k.schema))
		must.Get(k.client.RoleGrantPermission(k.ctx, k.schema, k.prefix(), k.version.rangeEnd(k.prefix()), readWrite))
		must.Get(k.client.UserGrantRole(k.ctx, k.schema, k.schema))
		created = true
	}
	return created
}

// remove runs when the control plane is deleted.
func (k kamajiConnection) remove() {
	if k.hasRole() {
		must.Get(k.client.RoleDelete(k.ctx, k.schema))
	}
	must.Get(k.client.Delete(k.ctx, k.prefix(), clientv3.WithPrefix()))
	if k.hasUser() {
		must.Get(k.client.UserDelete(k.ctx, k.schema))
	}
}

// moveTo copies the tenant's keys, with one read that has no limit and a put for each.
func (k kamajiConnection) moveTo(target kamajiConnection) {
	target.check()
	found := must.Get(k.client.Get(k.ctx, k.prefix(), clientv3.WithRange(k.version.rangeEnd(k.prefix()))))
	for _, kv := range found.Kvs {
		must.Get(target.client.Put(k.ctx, string(kv.Key), string(kv.Value)))
	}
}

func (k kamajiConnection) hasUser() bool {
	_, err := k.client.UserGet(k.ctx, k.schema)
	if errors.Is(err, rpctypes.ErrUserNotFound) {
		return false
	}
	must.Do(err)
	return true
}

// hasRole tells whether the role exists and the user has it.
func (k kamajiConnection) hasRole() bool {
	_, err := k.client.RoleGet(k.ctx, k.schema)
	if errors.Is(err, rpctypes.ErrRoleNotFound) {
		return false
	}
	must.Do(err)
	return slices.Contains(must.Get(k.client.UserGet(k.ctx, k.schema)).Roles, k.schema)
}
