package faults

import (
	"time"

	"conformance/backends/cosmos"
	"conformance/backends/postgres"
	"conformance/harness/cluster"
)

// fault is one thing that goes wrong.
type fault struct {
	name string
	// needs holds the fault's requirements on the cluster.
	needs need
	// goal limits the write pause on unaffected members, beyond the database's own outage; zero is no limit.
	goal time.Duration
	// inject begins the fault and registers its healing.
	inject func(*injection)

	// The rest says how it is drawn; never if its weight, which is how often it comes compared with others, is zero.

	target target
	weight int
	lasts  span
}

type need int

const (
	anything need = iota
	// onPostgres needs a PostgreSQL, onCosmos an account of Azure Cosmos DB, and stale one whose regions may lag.
	onPostgres
	onCosmos
	stale
	// withIdentity and withKey need members that use that credential for the account.
	withIdentity
	withKey
	// proxied needs proxies before clients and journal, and a password; the following need that, too.
	proxied
	// owned needs disks and a network of this program's own.
	owned
	// clocks needs the library that sets a clock off.
	clocks
)

// unfit says why a fault cannot happen here; empty if it can.
func (f fault) unfit(r *run) string {
	switch {
	case f.needs == onPostgres && r.database == nil:
		return "there is no PostgreSQL"
	case f.needs == onCosmos && r.account == nil:
		return "there is no account of Azure Cosmos DB"
	case f.needs == stale && r.cosmos != cosmos.BoundedStaleness:
		return "there is no account of Azure Cosmos DB whose regions may lag"
	case f.needs == withIdentity && (r.account == nil || r.key):
		return "the members use no managed identity"
	case f.needs == withKey && (r.account == nil || !r.key):
		return "the members use no key of an account of Azure Cosmos DB"
	case f.needs >= proxied && r.clock == "":
		return "there is no journal whose proxies, disks and passwords are this program's own"
	case f.needs == owned && !r.owned:
		return "disks and a network of this program's own need root and iptables"
	}
	return ""
}

// target is the component that a fault affects. Only faults of different targets overlap: a killed process cannot also be
// suspended.
type target int

const (
	processes target = iota
	peers
	journal
	clients
	database
	wallClock
	targets
)

// span is the shortest and the longest time before a drawn fault heals.
type span struct {
	least, most time.Duration
	// slow marks those after which the database needs long to be whole again: one an episode.
	slow bool
}

var (
	never    = span{}
	atOnce   = span{0, time.Second, false}
	brief    = span{time.Second, 7 * time.Second, false}
	longer   = span{4 * time.Second, 12 * time.Second, false}
	failover = span{0, time.Second, true}
	fullDisk = span{time.Second, 7 * time.Second, true}
)

const (
	handOverGoal = 50 * time.Millisecond
	takeOverGoal = time.Second
)

// faults lists the faults of members and of PostgreSQL. Those that affect two targets are never chosen at random.
var faults = []fault{
	{"nothing", anything, 0, func(*injection) {}, processes, 0, never},
	{"hand-over asked for (MoveLeader)", anything, handOverGoal, handOver, processes, 3, atOnce},
	{"leader ended with SIGTERM", anything, handOverGoal, endLeader, processes, 2, brief},
	{"leader killed -9", anything, takeOverGoal, killed(leader), processes, 4, brief},
	{"leader stopped and woken", anything, takeOverGoal, stopped(leader), processes, 2, atOnce},
	{"follower killed and emptied", anything, handOverGoal, emptied(follower), processes, 2, brief},
	{"leader killed and emptied", anything, takeOverGoal, emptied(leader), processes, 2, brief},
	{"forwarding to the leader refused", anything, takeOverGoal, cut(leader, toPeer, cluster.Refused), peers, 2, brief},
	{"forwarding to the leader swallowed", anything, takeOverGoal, cut(leader, toPeer, cluster.Swallowed), peers, 3, longer},
	{"PostgreSQL's primary killed -9", onPostgres, takeOverGoal, killPrimary, database, 3, failover},
	{"PostgreSQL's primary and the leader killed", onPostgres, takeOverGoal, killBoth, database, 0, never},

	{"follower killed", anything, handOverGoal, killed(follower), processes, 3, brief},
	{"follower stopped and woken", anything, handOverGoal, stopped(follower), processes, 2, atOnce},
	{"requests to the leader swallowed", anything, takeOverGoal, cut(leader, toPeer, cluster.Deaf), peers, 3, longer},
	{"responses of the leader swallowed", anything, takeOverGoal, cut(leader, toPeer, cluster.Mute), peers, 3, longer},
	{"leader cut from the other members", anything, takeOverGoal, cut(leader, allPeers, cluster.Swallowed), peers, 2, longer},
	{"follower cut from the other members", anything, handOverGoal, cut(follower, allPeers, cluster.Swallowed), peers, 2, longer},
	{"two members cut from one another", anything, handOverGoal, cutPair, peers, 2, longer},
	{"connections between members slow", anything, 0, cut(everyMember, toPeer, cluster.Slow), peers, 2, longer},

	{"leader cut from PostgreSQL, refused", proxied, 0, cut(leader, toJournal, cluster.Refused), journal, 2, brief},
	{"leader cut from PostgreSQL, swallowed", proxied, 0, cut(leader, toJournal, cluster.Swallowed), journal, 3, longer},
	{"leader cut from PostgreSQL, answers only", proxied, 0, cut(leader, toJournal, cluster.Mute), journal, 3, longer},
	{"leader's connection to PostgreSQL slow", proxied, 0, cut(leader, toJournal, cluster.Slow), journal, 2, longer},
	{"follower cut from PostgreSQL, refused", proxied, handOverGoal, cut(follower, toJournal, cluster.Refused), journal, 2, brief},
	{"follower cut from PostgreSQL, swallowed", proxied, handOverGoal, cut(follower, toJournal, cluster.Swallowed), journal, 2, longer},
	{"follower cut from PostgreSQL, answers only", proxied, handOverGoal, cut(follower, toJournal, cluster.Mute), journal, 2, longer},
	{"all cut from PostgreSQL, refused", proxied, 0, cut(everyMember, toJournal, cluster.Refused), journal, 2, brief},
	{"all cut from PostgreSQL, swallowed", proxied, 0, cut(everyMember, toJournal, cluster.Swallowed), journal, 2, brief},
	{"clients cut from a member, refused", proxied, handOverGoal, cut(anyMember, fromClients, cluster.Refused), clients, 2, brief},
	{"clients cut from a member, swallowed", proxied, handOverGoal, cut(anyMember, fromClients, cluster.Swallowed), clients, 3, brief},
	{"clients cut from a member, answers only", proxied, handOverGoal, cut(anyMember, fromClients, cluster.Mute), clients, 3, brief},

	{"PostgreSQL's primary stopped and woken", onPostgres, 0, stopPrimary, database, 2, failover},
	{"a standby of PostgreSQL stopped and woken", onPostgres, 0, stopStandby, database, 2, failover},
	{"every connection to PostgreSQL ended", onPostgres, 0, terminate, database, 3, atOnce},
	{"one standby cut from PostgreSQL's primary", owned, 0, cutStandbys(1, postgres.Downstream, postgres.Acknowledgements), database, 2, brief},
	{"both standbys cut from PostgreSQL's primary", owned, 0, cutStandbys(2, postgres.Downstream, postgres.Acknowledgements), database, 2, brief},
	{"acknowledgements of both standbys lost", owned, 0, cutStandbys(2, postgres.Acknowledgements), database, 2, brief},
	{"write-ahead log to both standbys lost", owned, 0, cutStandbys(2, postgres.Downstream), database, 2, brief},
	{"disk of PostgreSQL's primary full", owned, 0, fillPrimary, database, 2, fullDisk},
	{"disk of a member full", owned, handOverGoal, fillMember, processes, 2, longer},
	{"disk of a member full, and it is killed and started", owned, handOverGoal, fillAndKill, processes, 2, brief},
	{"password changed", proxied, 0, changePassword, database, 3, brief},
	{"the journal's table gone", onPostgres, 0, takeTable, database, 2, brief},
	{"the journal's table gone, and a member starts", onPostgres, 0, takeTableAndStart, database, 0, never},
	{"a member's clock off by hours", clocks, handOverGoal, setClockOff, wallClock, 5, longer},
}

// failoverOfAccount is the write outage while the write region moves.
const failoverOfAccount = 3 * time.Second

const keyChanged = "the key changed"

// cosmosFaults are those of an account of Azure Cosmos DB.
var cosmosFaults = []fault{
	{"replies to creates lost", onCosmos, 0, withRules(cosmos.FaultRule{Kind: cosmos.LostReply, Operation: "create", Share: 0.2}), database, 4, longer},
	{"requests lost", onCosmos, 0, withRules(cosmos.FaultRule{Kind: cosmos.LostRequest, Share: 0.1}), database, 3, longer},
	{"creates that take effect after their client gave up", onCosmos, 0,
		withRules(cosmos.FaultRule{Kind: cosmos.Late, Operation: "create", Share: 0.05, Wait: 2 * time.Second}), database, 4, longer},
	{"requests that get no answer", onCosmos, 0, withRules(cosmos.FaultRule{Kind: cosmos.Silent, Share: 0.01}), database, 2, longer},
	{"429 to half of all", onCosmos, 0, withRules(cosmos.FaultRule{Kind: cosmos.Throttled, Share: 0.5, Wait: 30 * time.Millisecond}), database, 3, longer},
	{"429 to all for three seconds", onCosmos, 0,
		withRules(cosmos.FaultRule{Kind: cosmos.Throttled, For: 3 * time.Second, Wait: 500 * time.Millisecond}), database, 2, longer},
	{"429 inside batches", onCosmos, 0,
		withRules(cosmos.FaultRule{Kind: cosmos.ThrottledInBatch, Operation: "batch", Share: 0.3, Wait: 30 * time.Millisecond}), database, 2, longer},
	{"few request units", onCosmos, 0, fewUnits, database, 2, longer},
	// That is everything that the service documents, with an effect and without.
	{"408, 410, 449, 500 and 503 by chance", onCosmos, 0, withRules(byChance(cosmos.TimedOut, cosmos.TimedOutAfter, cosmos.Gone, cosmos.RetryWith,
		cosmos.Broken, cosmos.Unavailable, cosmos.UnavailableAfter, cosmos.LostReply)...), database, 4, longer},
	{"the write region moves", onCosmos, 0, moveWrites, database, 4, brief},
	{"the write region is lost and another takes over", onCosmos, 0, loseWrites, database, 3, brief},
	{"a read region is lost", onCosmos, 0, loseReads, database, 2, longer},
	{"a region is added and another removed", onCosmos, 0, changeRegions, database, 2, brief},
	{"the account refuses all requests", onCosmos, 0, unavailable(cosmos.LostRequest), database, 2, brief},
	{"the account is silent", onCosmos, 0, unavailable(cosmos.Silent), database, 2, brief},
	{"the identity loses its role", withIdentity, 0, loseRole, database, 2, brief},
	{keyChanged, withKey, 0, changeKey, database, 2, brief},
	{"the read regions lag", stale, 0, lagging, database, 4, longer},
}
