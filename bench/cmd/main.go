// Command judge-bench holds all benchmarks of Meridian. conformance/judge builds and runs it for the areas that are listed here.
package main

import (
	"bench"
	"bench/controlplane"
	"bench/service"
	"conformance/backends/regions"
	"conformance/data/encryption"
	"conformance/harness/runner"
)

func main() { runner.Main(areas, nil) }

// The scripts that install what an area needs, as paths from conformance/.
const (
	etcd        = "build-tools.sh etcd"
	tools       = "build-tools.sh etcd etcdctl etcdutl bbolt"
	apiServer   = "build-kubernetes.sh kube-apiserver"
	controllers = "build-kubernetes.sh kube-apiserver kube-controller-manager kube-scheduler"
	database    = "backends/postgres/install.sh"
	seaweedFS   = "backends/objectstore/install.sh seaweedfs"
	azurite     = "backends/objectstore/install.sh azurite"
	kwok        = "build-module.sh sigs.k8s.io/kwok/cmd/kwok@v0.8.0"
)

func with(scripts ...string) []string { return scripts }

// conformance/judge knows these areas by their names: each is "train" or contains "bench".
var areas = []runner.Area{
	{"bench", "15 min", "2 min", "speed and memory beside etcd", with(etcd), with(tools), bench.Speed},
	{"bench-size", "20 min", "2 min", "a store grown until it breaks, beside etcd", with(etcd), nil, bench.Size},
	{"bench-disk", "20 min", "1 min", "a store larger than memory, beside etcd", with(etcd), nil, bench.Disk},
	{"bench-encryption", "4 min", "1 min", "CPU per put without and with encryption, in pairs", nil, nil, encryption.Cost},
	{"bench-idle", "5 min", "1 min", "what a hundred thousand idle streams cost", with(etcd), nil, bench.Idle},
	{"bench-cluster", "18 min", "4 min", "the load of a Kubernetes cluster of 1,000 nodes, on etcd and on Meridian", with(etcd, controllers, kwok), nil, controlplane.Main},
	{"bench-members", "36 min", "6 min", "the same on three etcds, and on three members with each journal", with(etcd, controllers, kwok, database, seaweedFS), nil, controlplane.Members},
	{"accounts-bench", "8 min", "2 min", "a service beside etcd: moves, failures, cost, creation, API servers, fairness; -parts selects", with(etcd), with(apiServer, seaweedFS), service.Main},
	{"regions-bench", "9 min", "4 min", "a far member beside a far etcd: round trips for each request, healing, joining, leadership, bytes, observers", with(etcd, database), nil, regions.Bench},
	{"bench-postgres", "20 min", "3 min", "members on PostgreSQL beside three etcds, kine and a bare INSERT", with(etcd, database), nil, bench.OnPostgres},
	{"bench-core", "2 min", "20 s", "the puts and gets of one core, by h2load", with(etcd, "../bench/install-h2load.sh"), nil, bench.Core},
	{"bench-join", "60 min", "3 min", "a large store on PostgreSQL and a bucket: bytes uploaded, and a new member beside a new etcd", with(etcd, database, seaweedFS), nil, bench.Join},
	{"bench-nodes", "2 h", "2 min", "the most Kubernetes nodes that etcd, kine and Meridian hold with a p99 under 100 ms", with(etcd, database), nil, bench.Capacity},
	{"bench-bytes", "3 min", "30 s", "bytes and request units of real Kubernetes objects, in the backend and the archive", with(etcd, database), nil, bench.Bytes},
	{"train", "2 min", "2 min", "the work from which an instrumented server makes the profile for a release", with(database), nil, bench.Train},
	{"bench-bucket", "8 min", "2 min", "members on a bucket: latency, throughput, billed requests", with(seaweedFS), nil, bench.OnBucket},
	{"bench-cosmos", "8 min", "2 min", "members on the emulated account: latency, throughput, request units", nil, nil, bench.OnCosmos},
	{"bench-age", "6 min", "4 min", "the start of a member on a bucket and on Cosmos DB, when new and after many writes", with(azurite), nil, bench.Age},
}
