/*
# Use

	conformance/judge postgres -quick                          # what CI runs: random requests beside an etcd; the leader and the primary killed
	conformance/judge postgres-faults -only ""                 # every fault once
	conformance/judge postgres-faults -draw 200 -seed 7        # 200 faults drawn by the seed, several at once
	conformance/judge postgres-faults -meridian conformance/bin/etcd                 # validates the checks: three members of a real etcd
	conformance/judge postgres-faults -meridian conformance/bin/etcd -beside -only PostgreSQL     # and PostgreSQL's own failover, beside it
	conformance/judge postgres-faults -meridian OLD -roll NEW  # an upgrade under load: each member becomes NEW, OLD again, NEW for good
	conformance/judge postgres-kubernetes                      # a control plane on three members; the leader killed, PostgreSQL failed over
	conformance/backends/postgres/server.sh start 25432                 # a throwaway PostgreSQL, to try Meridian on

PostgreSQL runs as a pg_auto_failover monitor and three nodes; a commit waits for one of two standbys. A failover kills
the primary's keeper, postmaster and backends with SIGKILL, waits for the promotion, and restarts the node. Package
cluster runs the members with faulty proxies, disks and clocks. Package load sends requests and checks the responses.

PostgreSQL runs as the user postgres (or the current user, if not root), on loopback, in a temporary directory. The
journal's user owns its database and has no other rights. The monitor detects a failure in about three seconds; a
promotion took 6 to 9 s on a busy machine of two cores.

# Faults

Each fault is an episode with load on every member: some seconds without the fault, the fault until all unaffected members
serve, then healing until all members serve. On etcd, an emptied member is removed and added again, and a partitioned
leader counts as affected, since it has no shared journal. Faults of single connections, disks, passwords and clocks
apply to Meridian only.

-draw N chooses N faults by -seed, four to seven per episode of half a minute, and prints the schedule. Faults of
different targets overlap. Violations are printed and counted; only a cluster that fails to recover ends the run.

Full disks, dropped packets and wrong clocks need root, ip, iptables and cc, and are reported as skipped otherwise. As
root the program re-executes itself in new mount and network namespaces (enter them with nsenter -n -m -t PID).

# Load

On each member, four clients put, get, delete and compare-and-swap four shared keys; probes put and read (linearizably and
serializably) once a millisecond; and a watcher follows all keys from the episode's first revision. Leases are granted
and renewed through each member in turn. One client changes some of 30 keys and lists all keys in pages of seven, each
through another member at the first page's revision. Another compacts up to the start of the episode. A request times
out after 5 s, with an unknown outcome.

# Checks after every episode

  - The store's history is consistent: no skipped revision, correct create revisions and versions, no value twice.
  - Every event has a request, every acknowledged write is at its revision, every refusal was correct, and every read,
    including serializable ones, matches the history at its revision.
  - Strict serializability: a response reflects every operation that completed before its request, on any member.
  - Independently, porcupine (https://github.com/anishathalye/porcupine) finds a linearization for each shared key. A
    write of unknown outcome happened only if it is in the history, and then before a watcher saw it.
  - Each member's watcher saw exactly the history, and HashKV is equal on all members.
  - The pages of a list join to the keys of their revision. Acknowledged compactions persist, no others occur, and
    every member refuses older revisions.
  - No lease expires early, and unrenewed leases expire. All members, including an emptied one, return the same events
    from the oldest retained revision.

conformance/judge planted violates each of these on purpose. A failure prints the seed and keeps data and logs; a failed
linearization writes its history as a web page.

# Pauses

A pause is the longest time between two responses to one kind of probe on unaffected members, from the fault until all
members serve (with -draw, until it is healed). A fault that affects all members is measured on all and marked with a
star. The next probe starts when a response is 10 ms late, so one lost request does not count as a pause. During a
failover, a client that only inserts and commits measures PostgreSQL's own pause, and counts its rows afterwards.

The goals for writes are 50 ms for a leadership transfer (MoveLeader, SIGTERM) or a follower's death, 1 s for a dead or
unreachable leader, and PostgreSQL's own pause plus 1 s for a failover.

# Rolling upgrade

With -roll NEW, under the same load and checks, each member in turn gets SIGTERM and is replaced: first by NEW held at
the old level (-roll-held, by default --hold-level=1), then by the old version, then by NEW without the hold. Finally
the old version must refuse to start, without affecting clients. With one binary for both, -roll-before=--hold-level=1
makes the first the older. -args --corrupt-check-time=2s compares the members' states every two seconds. If both
versions know the same level, -roll-held= leaves out the hold and the refusal.

# Not covered

Power loss and several machines. On two shared cores, the scheduler causes pauses of some tens of milliseconds.
*/
package faults
