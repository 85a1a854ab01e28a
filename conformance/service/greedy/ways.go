package greedy

import (
	"context"
	"math/rand/v2"
	"slices"

	"conformance/harness/options"
)

// Way is one way in which a tenant can make its host hold more.
type Way struct {
	Name string
	// grow goes on until ctx ends, and keeps what it has opened until then.
	grow func(ctx context.Context, g *growth)
	// anyRefusal is set where etcd has no error for the purpose.
	anyRefusal bool
	// ownRefusal is a part of the answer at a limit that etcd does not have.
	ownRefusal string
	// overdraws is set where the buffers of a connection can take the account past its budget for clients.
	overdraws bool
	// tips is set where they can do so only if another way has filled that budget.
	tips bool
}

func (w Way) String() string { return w.Name }

// Ways are all of them.
var Ways = []Way{
	{Name: "small-keys", grow: smallKeys},
	{Name: "long-keys", grow: longKeys},
	{Name: "large-values", grow: largeValues},
	{Name: "history", grow: history},
	{Name: "large-requests", grow: largeRequests, overdraws: true},
	// Half of its 32 requests at a time have between 0.1 and 1.1 MB.
	{Name: "transactions", grow: transactions, tips: true},
	{Name: "leases", grow: leases},
	{Name: "roles", grow: roles},
	{Name: "permissions", grow: permissions},
	{Name: "users", grow: users},
	{Name: "logins", grow: logins},
	// An account has no members of its own to add.
	{Name: "members", grow: members, anyRefusal: true},
	{Name: "watch-streams", grow: watchStreams},
	{Name: "watchers", grow: watchers},
	{Name: "keep-alives", grow: keepAlives},
	{Name: "locks", grow: locks},
	{Name: "campaigns", grow: campaigns},
	{Name: "observers", grow: observers},
	{Name: "unread-ranges", grow: unreadRanges, overdraws: true},
	{Name: "unread-snapshots", grow: unreadSnapshots, ownRefusal: "snapshots are in progress"},
	// A connection can only be closed.
	{Name: "connections", grow: connections, anyRefusal: true},
	// Over HTTP/1, each of its requests needs a connection.
	{Name: "gateway", grow: gateway, anyRefusal: true, overdraws: true},
}

// Deck deals ways in a random order, and none a second time before all were dealt.
type Deck struct {
	random    *rand.Rand
	all, left []Way
}

// NewDeck has these ways.
func NewDeck(random *rand.Rand, ways []Way) *Deck { return &Deck{random: random, all: ways} }

// Plan is what one tenant does in one round.
type Plan struct {
	ways []Way
	// seed draws the sizes.
	seed uint64
}

func (p Plan) String() string { return options.Names(p.ways) }

// overdraws tells whether the tenant may lose connections. They share one budget, so that may strike any of its ways.
func (p Plan) overdraws() bool {
	return slices.ContainsFunc(p.ways, func(way Way) bool { return way.overdraws || way.tips && len(p.ways) > 1 })
}

// Deal divides so many ways among so many tenants. Each gets at least one.
func (d *Deck) Deal(tenants, ways int) []Plan {
	plans := make([]Plan, tenants)
	for i := range plans {
		plans[i] = Plan{ways: []Way{d.next()}, seed: d.random.Uint64()}
	}

	for range ways - tenants {
		way, first := d.next(), d.random.IntN(tenants)
		for offset := range tenants {
			if plan := &plans[(first+offset)%tenants]; plan.admits(way) {
				plan.ways = append(plan.ways, way)
				break
			}
		}
	}
	return plans
}

// admits keeps logins and the gateway apart, because the gateway refuses the tenant's certificate once authentication is on.
func (p Plan) admits(way Way) bool {
	rival := map[string]string{"logins": "gateway", "gateway": "logins"}[way.Name]
	return !slices.ContainsFunc(p.ways, func(had Way) bool { return had.Name == way.Name || had.Name == rival })
}

func (d *Deck) next() Way {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.all)
		d.random.Shuffle(len(d.left), func(i, j int) { d.left[i], d.left[j] = d.left[j], d.left[i] })
	}
	way := d.left[0]
	d.left = d.left[1:]
	return way
}
