package differential

import (
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// callers are indexed by a step's As. 0 has no token, strangerCaller an invalid one.
var callers = []string{"", "root", "alice", "bob", "carol", "nopw"}

const (
	rootCaller     = 1
	strangerCaller = 9
)

var roles = []string{"root", "r1", "r2", "r3"}

// authKinds are drawn as well where authentication is on.
var authKinds = []kind{
	{46, func(g *generator) Step { return ask(&pb.AuthenticateRequest{Name: g.user(), Password: g.password()}) }},
	{23, func(g *generator) Step {
		return ask(&pb.AuthUserAddRequest{Name: g.user(), Password: g.password(),
			Options: pick(g, nil, &authpb.UserAddOptions{}, &authpb.UserAddOptions{NoPassword: true})})
	}},
	{46, func(g *generator) Step { return ask(&pb.AuthUserGetRequest{Name: g.user()}) }},
	{46, func(*generator) Step { return ask(&pb.AuthUserListRequest{}) }},
	{23, func(g *generator) Step { return ask(&pb.AuthUserDeleteRequest{Name: g.user()}) }},
	{23, func(g *generator) Step {
		return ask(&pb.AuthUserChangePasswordRequest{Name: g.user(), Password: g.password()})
	}},
	{46, func(g *generator) Step { return ask(&pb.AuthUserGrantRoleRequest{User: g.user(), Role: g.role()}) }},
	{23, func(g *generator) Step { return ask(&pb.AuthUserRevokeRoleRequest{Name: g.user(), Role: g.role()}) }},
	{23, func(g *generator) Step { return ask(&pb.AuthRoleAddRequest{Name: g.role()}) }},
	{46, func(g *generator) Step { return ask(&pb.AuthRoleGetRequest{Role: g.role()}) }},
	{23, func(*generator) Step { return ask(&pb.AuthRoleListRequest{}) }},
	{12, func(g *generator) Step { return ask(&pb.AuthRoleDeleteRequest{Role: g.role()}) }},
	{92, func(g *generator) Step { return g.grant(g.role()) }},
	{46, func(g *generator) Step {
		key := g.key()
		return ask(&pb.AuthRoleRevokePermissionRequest{Role: g.role(), Key: key, RangeEnd: g.anyRangeEnd(key)})
	}},
	{12, (*generator).restoreUser},
	{23, func(*generator) Step { return ask(&pb.AuthEnableRequest{}) }},
	{40, func(*generator) Step { return ask(&pb.AuthStatusRequest{}) }},
	{7, func(g *generator) Step {
		g.delayed = append(g.delayed, delayed{5 + g.IntN(40), g.enableAuth})
		return ask(&pb.AuthDisableRequest{})
	}},
	// A stream keeps its caller and token: new ones must come.
	{18, (*generator).closeWatches},
}

// authPrologue makes root, three users with passwords, one without, and three roles with
// overlapping permissions, then turns authentication on.
func (g *generator) authPrologue() []Step {
	var steps []Step
	for number, role := range roles[1:] {
		steps = append(steps, ask(&pb.AuthRoleAddRequest{Name: role}))
		for range 2 + number {
			steps = append(steps, ask(&pb.AuthRoleGrantPermissionRequest{Name: role, Perm: g.permission()}))
		}
	}
	for number, user := range callers[2:] {
		steps = append(steps, addUser(user))
		for i := range 1 + number%2 {
			steps = append(steps, ask(&pb.AuthUserGrantRoleRequest{User: user, Role: roles[1+(number+i)%3]}))
		}
	}
	return append(steps, g.enableAuth()...)
}

func addUser(name string) Step {
	return ask(&pb.AuthUserAddRequest{Name: name, Password: "p1", Options: &authpb.UserAddOptions{NoPassword: name == "nopw"}})
}

// enableAuth restores root, enables authentication, and gives every caller a token.
func (g *generator) enableAuth() []Step {
	steps := []Step{addUser("root"), ask(&pb.AuthRoleAddRequest{Name: "root"}),
		ask(&pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}), ask(&pb.AuthEnableRequest{})}
	for _, name := range callers[rootCaller:] {
		steps = append(steps, g.authenticate(name))
	}
	return steps
}

// authenticate asks with the password that etcd has taken last.
func (g *generator) authenticate(name string) Step {
	password, known := g.pair.passwords[name]
	if !known {
		password = "p1"
	}
	return ask(&pb.AuthenticateRequest{Name: name, Password: password})
}

// grant gives a role one permission more, or none again: Go sorts more than eleven by a way that
// does not keep those of one key in their order, and then etcd's own responses follow from it.
func (g *generator) grant(role string) Step {
	if g.pair.grants[role] >= 11 {
		return ask(&pb.AuthRoleDeleteRequest{Role: role})
	}
	return ask(&pb.AuthRoleGrantPermissionRequest{Name: role, Perm: g.permission()})
}

func (g *generator) permission() *authpb.Permission {
	if g.chance(2) {
		return nil
	}
	key := g.key()
	end := g.anyRangeEnd(key)
	if g.chance(15) {
		key, end = []byte(pick(g, "a", "b", "\x00")), []byte{0}
	}
	return &authpb.Permission{PermType: enum[authpb.Permission_Type](g), Key: key, RangeEnd: end}
}

func (g *generator) user() string {
	if g.chance(4) {
		return pick(g, "", "nobody", "dave")
	}
	return pick(g, "root", "alice", "alice", "bob", "bob", "carol", "carol", "nopw")
}

func (g *generator) role() string {
	if g.chance(4) {
		return pick(g, "", "none", "r4")
	}
	return pick(g, "root", "r1", "r1", "r2", "r2", "r3", "r3")
}

func (g *generator) password() string {
	if g.chance(3) {
		return pick(g, "", strings.Repeat("x", 72), strings.Repeat("x", 73))
	}
	return pick(g, "p1", "p1", "p2")
}

// restoreUser gives a user and a role back that may have been deleted, so that denials stay a choice.
func (g *generator) restoreUser() Step {
	user, role := pick(g, callers[2:]...), pick(g, roles[1:]...)
	g.queue = append(g.queue, ask(&pb.AuthRoleAddRequest{Name: role}), g.grant(role),
		ask(&pb.AuthUserGrantRoleRequest{User: user, Role: role}), g.authenticate(user))
	return addUser(user)
}

// caller chooses a random caller.
func (g *generator) caller(step Step) int {
	if strings.HasPrefix(step.Method, "/etcdserverpb.Auth/") && g.chance(70) {
		return rootCaller
	}
	switch drawn := g.IntN(100); {
	case drawn < 35:
		return rootCaller
	case drawn < 93:
		return 2 + g.IntN(len(callers)-2)
	case drawn < 97:
		return 0
	}
	return strangerCaller
}

// renewTokens queues a new token, mostly, for those whose last request etcd refused for theirs.
func (g *generator) renewTokens() {
	for number, name := range callers {
		if !g.pair.stale[number] {
			continue
		}
		delete(g.pair.stale, number)
		_, known := g.pair.passwords[name]
		if known && (number == rootCaller || g.chance(60)) {
			g.queue = append(g.queue, g.authenticate(name))
		}
	}
}

// learnToken keeps the token that a side gave, for the caller whose name it is.
func (s *Side) learnToken(step Step, outcome Outcome) {
	request, asked := step.Request.(*pb.AuthenticateRequest)
	response, answered := outcome.Response.(*pb.AuthenticateResponse)
	if !asked || !answered {
		return
	}
	if caller := slices.Index(callers, request.Name); caller > 0 {
		s.tokens[caller] = response.Token
	}
}
