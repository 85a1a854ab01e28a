/*
Package regions runs members in regions with real delays between them (package wan). Clients are always in the region of the member that
they ask.

# The rehearsal

	conformance/judge regions -quick               # what CI runs: etcd's clients only
	conformance/judge regions                      # and once more with a kube-apiserver in each region
	conformance/judge regions -backend cosmos      # on the emulated account

Each of three regions has a member and a PostgreSQL server, and a commit waits for one of the two standbys. Under load, the home region
with the primary and the leader becomes a black hole. Its programs and its clients keep running. The most advanced standby is promoted,
and the other follows it. Then the region comes back, with an old primary that still takes itself for one.

  - One history explains every answer of every member, also of the one that was cut off (package load). So nothing acknowledged was
    lost, and the old primary made nobody acknowledge a write or serve a stale read.
  - No serializable read fails, and every member answers them while there is no primary.
  - The leader is in the region of the primary, before and after.
  - Every member serves everything again without a restart.
  - No API server of the remaining regions lists again, nor do its informers, and all informers end up with what was acknowledged.

Times are printed beside their goals, and are no verdict, because they depend on the machine.

The emulated account replicates at once, so a write costs less there than with Strong consistency across real regions.

# The benchmark

	conformance/judge regions-bench [-parts requests,heal] [-round-trips 70ms,200ms]

Two members are at home with PostgreSQL and its synchronous standby, and one is far away. Three etcds have the same distances, and their
leader is at home too. The part "spread" has the rehearsal's three regions instead.
All files are in memory, so that the figures show distance and not disks. The parts are in bench.go.
*/
package regions
