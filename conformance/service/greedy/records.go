package greedy

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// These ways make the records that a store keeps beside its keys.

const (
	// leaseTTL outlasts a run.
	leaseTTL = 24 * 60 * 60
	// root is also the common name of the certificates that a service issues, so they work on once authentication is on.
	root     = "root"
	password = "a password"
)

func (g *growth) grant(ctx context.Context) (int64, error) {
	granted, err := pb.NewLeaseClient(g.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseTTL})
	return granted.GetID(), err
}

// lease is one that the way depends on. It is zero if ctx has ended.
func (g *growth) lease(ctx context.Context) (id int64) {
	g.prepare(ctx, func() (err error) {
		id, err = g.grant(ctx)
		return err
	})
	return id
}

func leases(ctx context.Context, g *growth) {
	g.repeat(ctx, 128, func(int) error { return errorOf(g.grant(ctx)) })
}

func roles(ctx context.Context, g *growth) {
	auth, length := pb.NewAuthClient(g.conn), g.between(16*kiB, 512*kiB)
	g.repeat(ctx, 8, func(n int) error { return errorOf(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: g.name(n, length)})) })
}

func permissions(ctx context.Context, g *growth) {
	auth, role, length := pb.NewAuthClient(g.conn), g.name(0, 0), g.between(16*kiB, 512*kiB)
	g.prepare(ctx, func() error {
		return except(rpctypes.ErrRoleAlreadyExist, errorOf(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: role})))
	})
	g.repeat(ctx, 8, func(n int) error {
		permission := &authpb.Permission{Key: g.key(n, length)}
		return errorOf(auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: permission}))
	})
}

func users(ctx context.Context, g *growth) {
	auth, length := pb.NewAuthClient(g.conn), g.between(16*kiB, 512*kiB)
	g.repeat(ctx, 8, func(n int) error {
		return errorOf(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: g.name(n, length), Options: &authpb.UserAddOptions{NoPassword: true}}))
	})
}

// logins fills the queue of password checks, and collects tokens. Each token may keep a copy of the user's long name.
func logins(ctx context.Context, g *growth) {
	auth, user := pb.NewAuthClient(g.conn), g.name(0, g.between(0, 8*kiB))
	g.prepare(ctx, func() error { return addUser(ctx, auth, user) })
	g.prepare(ctx, func() error { return enableAuthentication(ctx, g.conn) })
	g.awaitFlood(ctx)
	g.repeat(ctx, 512, func(int) error {
		return errorOf(auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: user, Password: password}))
	})
}

func members(ctx context.Context, g *growth) {
	cluster := pb.NewClusterClient(g.conn)
	g.repeat(ctx, 8, func(n int) error {
		// Should a host ever accept the member and call it, it reaches only itself.
		request := &pb.MemberAddRequest{PeerURLs: []string{"https://" + g.endpoint}, IsLearner: n%2 == 0}
		return errorOf(cluster.MemberAdd(ctx, request))
	})
}

func addUser(ctx context.Context, auth pb.AuthClient, name string) error {
	return except(rpctypes.ErrUserAlreadyExist, errorOf(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: password})))
}

// enableAuthentication may be repeated.
func enableAuthentication(ctx context.Context, conn *grpc.ClientConn) error {
	auth := pb.NewAuthClient(conn)
	if err := addUser(ctx, auth, root); err != nil {
		return err
	}
	if _, err := auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: root, Role: root}); err != nil {
		return err
	}
	return errorOf(auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
}

// except drops one of etcd's errors.
func except(harmless, err error) error {
	if errors.Is(rpctypes.Error(err), harmless) {
		return nil
	}
	return err
}
