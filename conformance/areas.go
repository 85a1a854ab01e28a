package main

import (
	"conformance/alerts"
	"conformance/backends/cosmos"
	"conformance/backends/doctor"
	"conformance/backends/postgres/faults"
	"conformance/backends/regions"
	"conformance/backends/switchovers"
	"conformance/compatibility/certificates"
	"conformance/compatibility/client"
	"conformance/compatibility/clients"
	"conformance/compatibility/differential"
	"conformance/compatibility/etcdctl"
	"conformance/compatibility/flags"
	"conformance/compatibility/gateway"
	"conformance/compatibility/http2"
	"conformance/compatibility/inputs"
	"conformance/compatibility/metrics"
	"conformance/compatibility/services"
	"conformance/data/backup"
	"conformance/data/encryption"
	"conformance/data/imports"
	"conformance/data/journals"
	"conformance/data/kill"
	"conformance/data/moves"
	"conformance/data/snapshot"
	"conformance/data/survivors"
	"conformance/harness/runner"
	"conformance/k8s/chart"
	"conformance/k8s/cilium"
	"conformance/k8s/clusterapi"
	"conformance/k8s/controller"
	"conformance/k8s/e2e"
	"conformance/k8s/kubeadm"
	"conformance/k8s/kubernetes"
	"conformance/k8s/recipes"
	"conformance/service/accounts"
	"conformance/service/balancer"
	"conformance/service/greedy"
	"conformance/service/sick"
	"conformance/service/storm"
)

const (
	etcd         = "build-tools.sh etcd"
	tools        = "build-tools.sh etcd etcdctl etcdutl bbolt"
	apiServer    = "build-kubernetes.sh kube-apiserver"
	controllers  = "build-kubernetes.sh kube-apiserver kube-controller-manager kube-scheduler"
	controlPlane = controllers + " kubectl"
	database     = "backends/postgres/install.sh"
	realNodes    = "harness/nodes/install.sh"
	seaweedFS    = "backends/objectstore/install.sh seaweedfs"
)

func with(scripts ...string) []string { return scripts }

// inAccounts are the areas that take -account.
var inAccounts = []string{"random", "kubernetes", "client", "services", "gateway"}

// To add an area, give its package a Main, list it here, and give it a step in .ci/steps.
var areas = []runner.Area{
	{"random", "8 min", "2 min", "random requests get the answers of a real etcd: every field, code, text and watch event",
		with(etcd), nil, differential.Main},
	{"kubernetes", "5 min", "2 min", "a control plane works on it over mutual TLS and survives its outages",
		with(apiServer), with(controlPlane), kubernetes.Main},
	{"postgres", "10 min", "2 min", "three members on PostgreSQL seem one etcd; the leader and the primary die, and one history explains every answer",
		with(etcd, database), nil, onPostgres},
	{"cosmos", "12 min", "2 min", "the same on an emulated account of Azure Cosmos DB that fails as the service does",
		with(etcd), nil, onCosmos},

	{"accounts", "1 min", "20 s", "accounts on three hosts and PostgreSQL lose and mix nothing while hosts come, drain, stop and die", with(database), nil, accounts.Main},
	{"greedy", "10 min", "1 min", "tenants grow in every way that the API has; their host stays under its cap, and a neighbour sees no error (as root)", nil, nil, greedy.Main},
	{"sick-hosts", "11 min", "6 min", "the clients of a host without its database, its disk or another host are served again within two to four times a plain cluster's time (as root)",
		with(etcd, database), nil, sick.Main},
	{"storm", "25 min", "2 min", "200 accounts on three capped hosts, with API servers, greedy tenants and one fault after another: 99.99 % succeed within 5 s (as root)",
		with(database, apiServer), nil, storm.Main},
	{"balancer", "1 min", "1 min", "the shipped HAProxy file frees the client of a frozen host, and closes no connection when all hosts stall or lose the database (as root)",
		with(database, "service/balancer/install.sh"), nil, balancer.Main},
	{"controller", "2 min", "1 min", "an Account resource gives a Secret on which an API server runs; drift, renewal, deletion policies, outages, kill -9",
		with(apiServer+" kubectl", database, "k8s/controller/build.sh"), with(apiServer + " kube-controller-manager"), controller.Main},
	{"regions", "5 min", "30 s", "three regions lose the one with the primary and the leader, and get it back: nothing is lost, no API server lists again",
		with(database), with(apiServer), regions.Main},
	{"etcdctl", "2 min", "2 min", "every command and flag of etcdctl prints what it prints on etcd, in every format", with(tools), nil, etcdctl.Main},
	{"client", "3 min", "3 min", "the official Go client and its recipes work", nil, nil, client.Main},
	{"clients", "1 min", "1 min", "official Go clients 3.3 to 3.7 and gRPC for other languages work in every way to connect",
		with("compatibility/clients/build.sh " + clients.Quick), with("compatibility/clients/build.sh " + clients.More), clients.Main},
	{"services", "1 min", "1 min", "locks, elections, member calls and downgrades are answered as by etcd; twenty clients contend", with(etcd), nil, services.Main},
	{"gateway", "1 min", "1 min", "the JSON gateway answers as etcd's, byte for byte", with(etcd), nil, gateway.Main},
	{"http2", "1 min", "1 min", "the HTTP/2 server passes h2spec", nil, nil, http2.Main},
	{"inputs", "2 min", "2 min", "unusual configuration files, flags, signals, requests and snapshots are taken as by etcd", with(tools), nil, inputs.Main},
	{"certificates", "", "", "some hundred certificates and chains are taken and refused as by etcd", with(etcd), nil, certificates.Main},
	{"metrics", "1 min", "1 min", "the series that dashboards read and the pages that probes ask are etcd's", with(etcd), nil, metrics.Main},
	{"alerts", "9 min", "9 min", "promtool fires each shipped alert on scrapes of servers and hosts in trouble, and for each kind of certificate; -parts selects",
		with(database, "alerts/install.sh"), nil, alerts.Main},
	{"flags", "2 min", "2 min", "every flag, default and key of the configuration file is etcd's; so are refusals and exit codes", with(etcd), nil, flags.Main},
	{"encryption", "8 min", "8 min", "no stored byte shows a key or value; keys rotate and a KMS fails while members serve", with(tools, database, "backends/objectstore/install.sh azurite"), nil, encryption.Main},
	{"doctor", "1 min", "1 min", "`meridian doctor` finds each wrong set-up of PostgreSQL and Cosmos DB, and nothing in a right one", with(database), nil, doctor.Main},
	{"kill", "5 min", "1 min", "no acknowledged write is lost, changed or invented by kill -9", nil, nil, kill.Main},
	{"disk", "6 min", "3 min", "nor by a disk that is full, read-only or gone with the power (as root)", nil, nil, kill.Disk},
	{"snapshot", "1 min", "1 min", "a snapshot is, entry by entry, the file that etcd makes, and an etcd restored from it answers alike", with(tools), nil, snapshot.Main},
	{"restore", "3 min", "3 min", "what an etcd holds, stopped, killed or saved, is what Meridian answers after `meridian restore`, and back", with(tools), nil, restore},
	{"backup", "", "", "an archive in each object store outlasts faults, and restores into every journal and into etcd",
		with(tools, database, "backends/objectstore/install.sh azurite"), with("backends/objectstore/install.sh moto seaweedfs gcs"), backup.Main},
	{"moves", "10 min", "1 min", "a store moved from etcd to Meridian and back is the same store at every stage", with(tools), nil, moves.Main},
	{"import", "5 min", "1 min", "`meridian import` takes over from three etcds under load, from kine and from a tenant; etcd's directory is converted and reverted; -parts selects",
		with("build-tools.sh etcd etcdutl", apiServer), with(database, "build-kine.sh"), imports.Main},
	{"move", "3 min", "2 min", "`meridian move` takes a store through every journal under load, and no client notices; wrong targets are refused; the leader is killed",
		with(database), with(seaweedFS), journals.Main},
	{"survivors", "5 min", "5 min", "Patroni, Lua in nginx and holders of a lock run on through conversion, rollbacks, revert, import and restores; Vault and MinIO through a rollback",
		with(etcd, database, "data/survivors/install.sh", "data/survivors/install-caches.sh"), nil, survivors.Main},
	{"chart", "20 min", "2 min", "on real nodes, Helm installs, scales, upgrades and restores each layout, a node is lost, and a tenant gets a control plane; -parts selects (as root)",
		with(realNodes, "k8s/chart/install.sh"), with(database, seaweedFS, "k8s/chart/build-types.sh", "k8s/controller/build.sh"), chart.Main},
	{"e2e", "60 min", "4 min", "Kubernetes' own conformance tests pass on an account whose three hosts are restarted in turn; -focus selects (as root)",
		with(realNodes+" "+e2e.Packages, etcd, database, "k8s/e2e/build.sh"), nil, e2e.Main},
	{"recipes", "2 min", "1 min", "the recipes for Kamaji, vCluster, k0smotron and HyperShift give an API server its account; Kamaji's calls are answered as by etcd",
		with(etcd, apiServer+" kubectl", "k8s/controller/build.sh"), with(database, "k8s/recipes/build-schemas.sh"), recipes.Main},
	{"kubeadm", "35 min", "5 min", "on real nodes, kubeadm's control planes go from etcd to Meridian and back, and are replaced, upgraded and reset, as the manual says (as root)",
		with(realNodes+" curl", etcd, database), nil, kubeadm.Main},
	{"cluster-api", "30 s", "30 s", "Cluster API's controller judges the members' health and replaces each, the leader too; no acknowledged write is lost",
		with(database, "k8s/clusterapi/build.sh"), nil, clusterapi.Main},
	{"cilium", "3 min", "3 min", "Cilium's kvstore client keeps its view, leased keys, locks and heartbeat while each member is killed as leader, and through a rollback",
		with(database, "k8s/cilium/build.sh"), nil, cilium.Main},
	{"kubernetes-move", "5 min", "3 min", "that control plane goes on while its store moves from etcd and back", with(tools, apiServer), with(controlPlane), kubernetes.Move},
	{"kubernetes-rollback", "4 min", "1 min", "API servers, informers and controllers are right after `meridian rollback`, of the store or of one namespace", with(apiServer), with(controlPlane), kubernetes.AfterRollback},
	{"postgres-faults", "15 min", "2 min", "three members with each fault of members, disks, clocks, connections and database; -draw N has several at once", with(database), nil, faults.Main},
	{"postgres-kubernetes", "5 min", "3 min", "a control plane on three members; the leader killed, PostgreSQL failed over", with(apiServer, database), with(controlPlane), kubernetes.OnPostgres},
	{"cosmos-kubernetes", "5 min", "3 min", "a control plane on them; the leader killed, the write region moved", with(apiServer), with(controlPlane), kubernetes.OnCosmos},
	{"postgres-repair", "4 min", "3 min", "running API servers and informers end up right after an asynchronous failover and `meridian repair`", with(apiServer, database), with(controlPlane), kubernetes.AfterRepair},
	{"switchovers", "12 min", "2 min", "twenty switchovers of a real Patroni change no revision of 100 accounts; a failover that loses writes is noticed; -parts selects",
		with(etcd, database, "data/survivors/install.sh"), nil, switchovers.Main},
	{"patroni-partition", "2 min", "2 min", "a real Patroni keeps its living primary and replaces a dead one while the members of its store cannot reach one another",
		with(database, "data/survivors/install.sh"), nil, switchovers.InPartition},
	{"bucket", "20 min", "5 min", "three members on Azurite, moto, SeaweedFS and fake-gcs-server with faults; refusals; SIGTERM", with(seaweedFS + " azurite moto gcs"), nil, onBucket},
	{"bucket-kubernetes", "5 min", "3 min", "a control plane on a bucket 20 ms away; the leader and the store killed", with(apiServer, seaweedFS), with(controlPlane), kubernetes.OnBucket},
	{"cosmos-contract", "2 min", "2 min", "the backend's own tests of what every journal promises, on the emulated account", nil, nil, contract},
	{"cosmos-account", "", "", "starts an emulated account to try Meridian on, prints its address and waits", nil, nil, cosmos.Serve},
	{"planted", "5 min", "5 min", "the judges themselves: each fault planted in what they judge is found", with(tools), nil, planted},
}
