package alerts

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/backends/cosmos"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/wan"
)

const megabyte = 1 << 20

func fullQuota(s *stage) {
	one := s.serve("--quota-backend-bytes=2MiB")
	client := s.connect(one.Endpoint)

	s.provoke(one.metrics, "a store near its quota", once, func() {
		for n := range 18 {
			must.Do(s.put(client, fmt.Sprint("early", n), 100_000))
		}
	}, alert{name: "MeridianQuotaNearlyUsed"}, alert{"MeridianWarning", `check="quota"`})

	s.provoke(one.metrics, "a store at its quota", once, func() { s.fill(client, 100_000) },
		alert{"MeridianAlarm", `alarm_type="NOSPACE"`}, alert{"MeridianCritical", `check="quota"`})

	s.provoke(one.metrics, "kill -9", once, one.Kill, alert{name: "MeridianDown"})
}

func fullMemory(s *stage) {
	one := s.serve("--memory-limit=64MiB")
	s.provoke(one.metrics, "a store at its memory limit", once, func() { s.fill(s.connect(one.Endpoint), megabyte/16) },
		alert{"MeridianWritesRefused", `reason="memory"`})
}

func manyConnections(s *stage) {
	one := s.start(cluster.ServerOptions{Binary: s.script("ulimit -n 1024")})
	s.provoke(one.metrics, "a client that leaks connections", once, func() {
		for range 830 {
			connection := must.Get(net.Dial("tcp", one.Endpoint))
			s.atEnd(func() { _ = connection.Close() })
			// A connection that says nothing is closed after a while.
			must.Get(connection.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")))
		}
	}, alert{name: "MeridianFileDescriptors"})
}

func slowWatcher(s *stage) {
	one := s.serve()
	client := s.connect(one.Endpoint)
	connection := must.Get(one.Dial())
	s.atEnd(func() { _ = connection.Close() })

	watch := must.Get(pb.NewWatchClient(connection).Watch(s.ctx))
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("key")}}
	must.Do(watch.Send(&pb.WatchRequest{RequestUnion: create}))
	must.Get(watch.Recv())

	s.provoke(one.metrics, "a watcher that does not read", once, func() {
		for range 64 {
			must.Do(s.put(client, "key", megabyte))
		}
	}, alert{name: "MeridianWatchersBehind"})
}

// block puts a file in the place of a folder, so that nothing can be read or written below it.
func block(folder string) {
	must.Do(os.MkdirAll(folder, 0o700))
	must.Do(os.Rename(folder, folder+".aside"))
	must.Do(os.WriteFile(folder, nil, 0o600))
}

func failingCheckpoints(s *stage) {
	one := s.serve()
	client := s.connect(one.Endpoint)
	s.provoke(one.metrics, "writing without a place for checkpoints", once, func() {
		block(filepath.Join(one.Data(), "member", "meridian", "checkpoints"))
		for range 260 {
			must.Do(s.put(client, "key", megabyte))
		}
	}, alert{name: "MeridianNoCheckpoint"})
}

func lostArchive(s *stage) {
	archive := s.path("archive")
	must.Do(os.Mkdir(archive, 0o700))
	one := s.serve("--archive=file://"+archive, "--archive-proof-interval=10s")
	client := s.connect(one.Endpoint)
	must.Do(s.put(client, "key", 1))

	// A restore test waits for the archive to have every write, so it fails only while there are no new ones.
	s.provoke(one.metrics, "an archive that is gone", once, func() { block(archive) },
		alert{name: "MeridianArchiveUnproven"}, alert{name: "MeridianArchiveProofFailed"})
	s.provoke(one.metrics, "writing without the archive", lasting, func() { must.Do(s.put(client, "key", 1)) },
		alert{name: "MeridianArchiveLag"}, alert{name: "MeridianArchiveFailing"})
}

func failingMembers(s *stage) {
	members := must.Get(cluster.Start(cluster.Options{Binary: s.meridian, Journal: s.database().journal(), Proxies: true}))
	s.atEnd(func() { _ = members.Stop() })
	url := func(m *cluster.Member) string { return "http://" + m.Endpoint }
	leader := must.Get(members.Leader(s.ctx))

	s.provoke(url(leader), "a leader that keeps changing", once, func() {
		for range 5 {
			// A follower may not have connected to the new leader yet.
			s.await("a change of leader", func() error {
				leader = must.Get(members.Leader(s.ctx))
				return members.HandOver(s.ctx, leader, members.Others(leader)[0])
			})
		}
	}, alert{name: "MeridianLeaderChanges"})

	leader = must.Get(members.Leader(s.ctx))
	followers := members.Others(leader)
	s.provoke(url(leader), "a dead follower", once, followers[0].Kill, alert{name: "MeridianMemberMissing"})

	client := s.connect(leader.Endpoint)
	must.Do(s.put(client, "key", 1))
	s.provoke(url(leader), "a database that does not answer", once, func() {
		for _, m := range members.Members {
			m.CutJournal(cluster.Swallowed)
		}
		s.keepWriting(client, 8)
	}, alert{name: "MeridianNoLeader"}, alert{name: "MeridianRequestsFail"})
}

func distantMember(s *stage) {
	network := wan.New(time.Millisecond)
	s.atEnd(network.Close)
	journal := s.database().journal()

	// The second member joins the first, and stays its follower because the election timeout exceeds the distance.
	var members []server
	var listed []string
	for _, way := range [][2]string{{"far", "near"}, {"near", "far"}} {
		one := s.prepare(cluster.ServerOptions{})
		name, url := way[1], "http://"+must.Get(network.Route(way[0], way[1], one.Peer()))
		listed = append(listed, name+"="+url)
		one.Add("--name="+name, "--journal="+journal, "--initial-advertise-peer-urls="+url,
			"--election-timeout=20000")
		members = append(members, one)
	}
	for _, one := range members {
		one.Add("--initial-cluster=" + strings.Join(listed, ","))
		must.Do(one.Restart())
	}
	s.keepWriting(s.connect(members[0].Endpoint), 1)

	s.provoke(members[1].metrics, "a slow network to the leader", once, func() { network.SetRoundTrip("near", "far", 3*time.Second) },
		alert{name: "MeridianMemberLag"})
}

func lostStandby(s *stage) {
	db := s.database()
	db.do("standby", "127.0.0.2")
	db.set("synchronous_standby_names", "*")
	one := s.serve("--journal=" + db.journal())
	s.keepWriting(s.connect(one.Endpoint), 1)

	s.provoke(one.metrics, "turning synchronous replication off", once, func() { db.set("synchronous_standby_names", "") },
		alert{name: "MeridianDatabaseNotSynchronous"})
}

func throttledContainer(s *stage) {
	account := must.Get(cosmos.Start(cosmos.Options{}, s.dir))
	s.atEnd(account.Stop)
	must.Do(account.Init(s.ctx, s.meridian))
	one := s.serve("--journal=" + account.JournalWithKey(""))
	s.keepWriting(s.connect(one.Endpoint), 1)

	s.provoke(one.metrics, "a container with too few request units", lasting, func() {
		must.Do(account.Inject(cosmos.FaultRule{Kind: cosmos.Throttled, Operation: "create", Share: 0.5, Wait: 700 * time.Millisecond}))
	}, alert{name: "MeridianThrottled"}, alert{name: "MeridianSlowAppends"})
}
