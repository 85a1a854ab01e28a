/*
# Use

	conformance/judge cosmos -quick                        # what CI runs
	conformance/judge cosmos -seed 7                       # all of it; the seed repeats it
	conformance/judge cosmos -account 'cosmos://NAME/EtcdDB/EtcdData?key_file=FILE'        # a real account: it costs what it writes
	conformance/judge postgres-faults -cosmos BoundedStaleness -draw 60 -seed 7            # sixty faults drawn by the seed, several at once
	conformance/judge cosmos-kubernetes                    # a control plane on three members; the leader killed, the write region moved
	conformance/judge cosmos-contract                      # the backend's own tests, on the emulated account
	conformance/judge cosmos-account                       # an account to try Meridian on; prints the commands that use it

The account is emulated in this process: regions, a managed identity, keys, prices, limits, and faults. Random requests are
compared with a real etcd, first without faults, then while a tenth of the members' requests fail. Then the faults and checks of
../postgres/faults run under load, with each member in its own region, 5 ms away.

# Not covered without a real account

  - real request charges: the emulator uses documented prices, and an estimate for queries;
  - the service's own latency and its SLA, a write region that really fails, how long a failover takes and how long
    clients' caches of names last;
  - Strong over real distance; Bounded Staleness where a region is lost with unreplicated writes: here
    no write is lost when the write region moves;
  - partitions that split, 20 GB and 10,000 RU/s of a logical partition, autoscale;
  - Entra ID itself, the token service of a virtual machine, narrower roles, firewalls, TLS, HTTP/2, binary encoding, gateways in between;
  - durability: everything is gone when the process ends.

With -account only the parts without faults run. The container is created if there is none, and its items stay: use
one that can be deleted.

# Emulated features

  - regions at addresses of their own on 127.0.0.1, which can come, go and change places; one takes writes. A region
    can lag: it serves old data, and returns 404 for newer items;
  - databases and containers, each with one partition key range; their throughput (/offers);
  - items of 2 MB at most, created once (409), replaced and deleted by If-Match (412), in partitions; Prefer: return=minimal;
    point reads with If-None-Match (304);
  - transactional batches of Create, Replace, Upsert, Read and Delete in one partition, which the account can be set to refuse;
  - of queries the only form that Meridian has, a range of one partition in the order of a field, in pages of 4 MB at
    most; any other is refused with 400;
  - a managed identity with the role Data Contributor, and its token service;
  - the key's signature and date; any consistency level in the account's document;
  - a charge for each request (charge.go names the source and what is estimated), and 429 when more is asked for than is
    granted;
  - replies that are lost, late or refused (fault.go).

There is no change feed, and there are no patches, stored procedures or queries over several partitions. Session tokens are sent
and not checked, and the account has one sequence of LSNs.
*/
package cosmos
