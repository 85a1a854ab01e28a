/*
# Use

	conformance/judge kubernetes -quick             # what CI runs: kube-apiserver alone
	conformance/judge kubernetes                    # with controllers, scheduler, three nodes and kubectl
	conformance/judge kubernetes-move               # begins on etcd 3.7.1, moves to Meridian and back
	conformance/judge kubernetes -meridian conformance/bin/etcd     # must pass too, which validates the checks

It starts the store with the flags that kubeadm gives etcd, over mutual TLS, puts a control plane (v1.37.3, built from
its Go modules) on it, uses it, and injects store faults under writes. The quick run omits steps that need controllers
or much time: deployments, custom kinds, encryption at rest, the long outages.

Three API servers share the store. *cached* has the usual settings. *plain* has no watch cache, so each of its lists and
watches is served by the store. *sealed* has a cluster of its own under another prefix, and encrypts.

# Checks

  - TLS. A client without TLS, or with a missing, foreign, expired or revoked certificate, is refused and
    logged. A new server certificate and a revocation apply to the next connection,
    while writes continue; after the restarts the API servers come back with their new certificate.
  - Writes. Every acknowledged create, update and delete goes into a ledger. Lists, informers and raw watches of both
    servers are checked against it: each write is seen once, with its type, in order; each resourceVersion is given once
    and is greater than all that were acknowledged before its request began.
  - Lists. Pages stay at one resourceVersion, and are exactly that one, while others write. Exact, NotOlderThan, 0 and
    a resourceVersion of the future answer as documented; streaming lists hold every object, mark their end and go on.
    A page is held while objects change, until the API servers' own compaction overtakes it: then 410 with a fresh
    token that works. The store is compacted where compact_rev_key says, by turns, once an interval.
  - Changes. JSON, merge, strategic and server-side apply patches; conflicts of stale updates, stale deletes and
    managers; finalizers; collections; kubectl by client certificate: create, apply, diff, patch, scale, rollout,
    undo, describe, get --watch, delete.
  - Controllers, scheduler, nodes. Nodes register with certificates of their own, renew leases, start and end pods. A
    deployment goes 1 → 12 → 3, rolls over and back, goes to 0, each pod bound by the scheduler; a namespace is
    deleted with all in it; a custom kind is defined, used and taken away; leadership passes by lease; events end when
    their lease does, not before, and survive the crash.
  - Encryption at rest. Without a key, with one, with another before it: secrets read back equal, values in the store
    begin as configured and show nothing, rewriting them moves them to the new key.
  - Outages, under writers, informers and watches: killed with -9; restarted with SIGTERM three times; frozen for 20 s
    with its connections open; away for 20 s. Acknowledged writes survive; only writes without a response may be
    missing. Informers and the API server's caches resume without a new list (through the
    *plain* server only those that compaction explains). kube-controller-manager and kube-scheduler, which lose their
    lease after ten seconds, are started again as by a kubelet, lead and work again; no node was ever not ready.
  - Health. Outside the outages etcd_request_errors_total does not grow, /livez and /readyz of the
    store never fail, no log line of level error names storage (those inside are counted); no consistent read falls
    back; progress notices and RangeStream are in use.

The judges themselves are tested with planted faults in judges_test.go and faults_test.go.

# Migration

The control plane starts on etcd 3.7.1. Under writers, informers and watches the store is stopped, its data is carried
over, and the other program is started at the same addresses with the same certificates: from etcd's data directory by
meridian restore; back by etcdctl snapshot save and etcdutl snapshot restore into a stock etcd; and from etcd again by
a snapshot. For a snapshot the stopped store is started on new ports, where no client writes.
Each move is checked like an outage: acknowledged writes survive, resourceVersions continue,
informers and the API server's caches resume without a list, nothing is seen twice or missed.

# Rollback

	conformance/judge kubernetes-rollback

A namespace is deleted, meridian rollback brings it back, and a second rollback undoes the first, while API servers and
informers run. The quick run ends there. In the full run, kube-controller-manager and kube-scheduler elect their leaders
and are restarted when they exit; the judge never stops them.

  - The whole store goes back over a new endpoint and deleted owners. Both programs have ended by themselves before
    it does. The garbage collector leaves the restored objects alone, and a Service follows the next rollout.
  - One deleted namespace comes back by --namespace, with a Deployment, a Service, and a StatefulSet whose volumes were
    retained. Only the controller manager ends. The UIDs are the same, the volumes are bound again, the Service has its
    address, and rollouts work. Later writes to another namespace stay, no revision is skipped, and no watch ends. The
    command that the rollback prints undoes it.

# Not covered

No kubelet and no containers: nodes are simulated. One store, no other members, no loss of power. The load is light;
the CPU, memory and bytes it prints are for information.
*/
package kubernetes
