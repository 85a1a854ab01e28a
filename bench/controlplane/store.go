package controlplane

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"conformance/backends/cosmos"
	"conformance/backends/objectstore"
	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

// The assumed round trips to Azure Cosmos DB and to a bucket.
const (
	cosmosDelay = 5 * time.Millisecond
	bucketDelay = 20 * time.Millisecond
)

// kubeadmFlags are those that kubeadm gives etcd, apart from addresses and certificates.
var kubeadmFlags = []string{"--snapshot-count=10000", "--watch-progress-notify-interval=5s"}

// store is one server or three members, with their journal.
type store struct {
	// urls is the value of --etcd-servers.
	urls    string
	servers []*cluster.Server
	// stopJournal is nil if the servers keep their own journals.
	stopJournal func()
}

// startAlone runs one server with mutual TLS.
func (p *plane) startAlone(binary string) {
	server := must.Get(cluster.StartServer(cluster.ServerOptions{Binary: binary, Dir: p.dir,
		Args: append(p.authority.ServerFlags("store"), kubeadmFlags...), Secure: must.Get(p.authority.Client("client"))}))
	p.store.urls, p.store.servers = "https://"+server.Endpoint, []*cluster.Server{server}
}

// startMembers runs three members without TLS. The target is etcd, or names Meridian's journal.
func (p *plane) startMembers(ctx context.Context, binary, target string) {
	members := cluster.Options{Binary: binary, Dir: filepath.Join(p.dir, "members"), Args: kubeadmFlags}
	must.Do(os.Mkdir(members.Dir, 0o700))
	switch target {
	case "etcd":
	case "postgres":
		servers := postgres.ReplicaOptions{Names: []string{"n1", "n2", "n3"}, TempDir: os.TempDir()}
		database := must.Get(postgres.StartReplicas(ctx, servers))
		p.store.stopJournal = database.Stop
		members.Journal = must.Get(database.Create(ctx, "bench"))
	case "cosmos":
		account := must.Get(cosmos.Start(cosmos.Options{Delay: cosmosDelay}, p.dir))
		p.store.stopJournal = func() { account.Stop() }
		must.Do(account.Init(ctx, binary))
		members.Journal = account.Journal("")
	case "bucket":
		bucket := must.Get(objectstore.Start(objectstore.SeaweedFS, process.TempDir()))
		p.store.stopJournal = func() { bucket.Stop() }
		bucket.SetFaults(objectstore.Faults{Delay: bucketDelay})
		members.Journal = bucket.URL("bench")
	default:
		must.Do(fmt.Errorf("the targets with three members are %s", strings.Join(clusters, ", ")))
	}
	running := must.Get(cluster.Start(members))
	p.store.urls = "http://" + strings.Join(running.Endpoints(), ",http://")
	for _, member := range running.Members {
		p.store.servers = append(p.store.servers, member.Server)
	}
}

// usage is the sum over the servers, without their database.
func (s *store) usage() (sum process.Usage) {
	for _, server := range s.servers {
		usage := server.Usage()
		sum.CPU += usage.CPU
		sum.Resident += usage.Resident
		sum.Written += usage.Written
	}
	return sum
}

func (s *store) processes() (all []*process.Process) {
	for _, server := range s.servers {
		all = append(all, server.Process())
	}
	return all
}

func (s *store) stop() {
	for _, server := range s.servers {
		server.Kill()
	}
	if s.stopJournal != nil {
		s.stopJournal()
	}
}
