package moves

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"conformance/harness/must"
)

const (
	roles = 20
	users = 40
)

func roleName(n int) string { return fmt.Sprintf("role-%02d", n) }
func userName(n int) string { return fmt.Sprintf("user-%02d", n) }
func password(n int) string { return fmt.Sprintf("secret of %d", n) }

// grantRights makes roles and users of every kind and turns authentication on.
func (s *side) grantRights() {
	ctx := s.ctx()
	for n := range roles {
		must.Get(s.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: roleName(n)}))
		for _, p := range permissions(n) {
			must.Get(s.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: roleName(n), Perm: p}))
		}
	}
	for n := range users {
		add := &pb.AuthUserAddRequest{Name: userName(n), Password: password(n)}
		if n%8 == 7 {
			add.Password, add.Options = "", &authpb.UserAddOptions{NoPassword: true}
		}
		must.Get(s.UserAdd(ctx, add))
		for _, role := range []int{n % roles, (n * 7) % roles} {
			must.Get(s.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: userName(n), Role: roleName(role)}))
		}
	}
	// A role and a user that are gone leave no more than their trace in the auth revision.
	must.Get(s.RoleDelete(ctx, &pb.AuthRoleDeleteRequest{Role: roleName(roles - 1)}))
	must.Get(s.UserDelete(ctx, &pb.AuthUserDeleteRequest{Name: userName(users - 1)}))
	must.Get(s.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: rootPassword}))
	must.Get(s.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
	must.Get(s.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	s.token = must.Get(s.login("root", rootPassword))
}

// permissions are those of the nth role: keys, ranges, prefixes and open ends.
func permissions(n int) []*authpb.Permission {
	kind := fmt.Sprintf("/registry/kind-%02d/", n)
	all := []*authpb.Permission{
		{PermType: authpb.READ, Key: []byte(kind), RangeEnd: fmt.Appendf(nil, "/registry/kind-%02d0", n)},
		{PermType: authpb.WRITE, Key: fmt.Appendf(nil, "%snamespace-%03d/", kind, n),
			RangeEnd: fmt.Appendf(nil, "%snamespace-%03d0", kind, n)},
		{PermType: authpb.READWRITE, Key: fmt.Appendf(nil, "single-%d", n)},
	}
	switch n {
	case 0:
		all = append(all, &authpb.Permission{PermType: authpb.READ, Key: []byte{0}, RangeEnd: []byte{0}})
	case 1:
		all = append(all, &authpb.Permission{PermType: authpb.READWRITE, Key: []byte("open"), RangeEnd: []byte{0}})
	}
	return all
}

// rights lists users and roles, one per line, with their stored and their effective permissions.
func (s *side) rights() []string {
	ctx := s.ctx()
	about := must.Get(s.AuthStatus(ctx, &pb.AuthStatusRequest{}))
	lines := []string{fmt.Sprintf("enabled %v, auth revision %d", about.Enabled, about.AuthRevision)}
	for _, role := range must.Get(s.RoleList(ctx, &pb.AuthRoleListRequest{})).Roles {
		for _, p := range must.Get(s.RoleGet(ctx, &pb.AuthRoleGetRequest{Role: role})).Perm {
			lines = append(lines, fmt.Sprintf("role %s: %v %q %q", role, p.PermType, p.Key, p.RangeEnd))
		}
	}
	for _, user := range must.Get(s.UserList(ctx, &pb.AuthUserListRequest{})).Users {
		lines = append(lines, fmt.Sprintf("user %s: %q", user, must.Get(s.UserGet(ctx, &pb.AuthUserGetRequest{Name: user})).Roles))
	}
	for n := 0; n < users; n += 5 {
		lines = append(lines, s.effectiveRights(n)...)
	}
	return lines
}

// effectiveRights tests whether a user can log in, read and write.
func (s *side) effectiveRights(n int) []string {
	_, wrong := s.login(userName(n), "not this")
	token, err := s.login(userName(n), password(n))
	lines := []string{fmt.Sprintf("%s: wrong password %q, right one %q", userName(n), status.Convert(wrong).Message(),
		status.Convert(err).Message())}
	if err != nil {
		return lines
	}
	for _, key := range [][]byte{keyOf(n), fmt.Appendf(nil, "/registry/kind-%02d/", n%roles), []byte("open sea"),
		fmt.Appendf(nil, "single-%d", n%roles)} {
		_, err := s.Range(as(token), &pb.RangeRequest{Key: key, CountOnly: true})
		// It changes nothing: the key is not there, or it may not be deleted.
		_, deletion := s.DeleteRange(as(token), &pb.DeleteRangeRequest{Key: append(key, "/none"...)})
		lines = append(lines, fmt.Sprintf("%s %q: reads %q, writes %q", userName(n), key, status.Convert(err).Message(),
			status.Convert(deletion).Message()))
	}
	return lines
}
