package regions

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
	"conformance/harness/wan"
)

// home is the region in which the database takes writes at first.
const home = "home"

// stage is one network, and all that runs on it.
type stage struct {
	ctx     context.Context
	binary  string
	network *wan.Network
	dir     string
	// backend is nil if the members are etcd's.
	backend backend
	members *cluster.Cluster
	regions map[*cluster.Member]string
	// peerURLs are those that the members advertise.
	peerURLs map[*cluster.Member]string
	cleanups []func()
}

// onStage runs a step, and ends what that has started, the last first. The members' files are kept if it fails.
func onStage(ctx context.Context, binary string, roundTrip time.Duration, step func(*stage)) error {
	dir, err := os.MkdirTemp(process.TempDir(), "regions-")
	if err != nil {
		return err
	}
	s := &stage{ctx: ctx, binary: binary, network: wan.New(roundTrip), dir: dir, members: &cluster.Cluster{},
		regions: map[*cluster.Member]string{}, peerURLs: map[*cluster.Member]string{}}
	s.atEnd(s.network.Close)

	err = must.Try(func() { step(s) })
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
	if err != nil {
		return fmt.Errorf("%w (data and logs are kept in %s)", err, dir)
	}
	return os.RemoveAll(dir)
}

func (s *stage) atEnd(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

func (s *stage) isEtcd() bool { return s.backend == nil }

// add prepares a member in a region, and does not start it.
func (s *stage) add(region string, args ...string) *cluster.Member {
	name := fmt.Sprintf("m%d-%s", len(s.members.Members)+1, region)
	dir := filepath.Join(s.dir, name)
	must.Do(os.Mkdir(dir, 0o755))
	m := &cluster.Member{Name: name, Server: must.Get(cluster.NewServer(cluster.ServerOptions{Binary: s.binary, Dir: dir}))}
	s.atEnd(m.Kill)

	s.members.Members = append(s.members.Members, m)
	s.regions[m] = region
	s.peerURLs[m] = "http://" + must.Get(s.network.Listen(region, m.Peer()))
	s.network.Place(region, m.Process)

	m.Add("--name="+name, "--initial-advertise-peer-urls="+s.peerURLs[m], "--log-level=info")
	if s.isEtcd() {
		// etcd otherwise refuses a new member until all have been connected for five seconds.
		m.Add("--strict-reconfig-check=false")
	} else {
		m.Add("--journal="+s.backend.journal(region), "--region="+region)
	}
	m.Add(args...)
	return m
}

// initialCluster is the flag that lists all members so far.
func (s *stage) initialCluster() string {
	var all []string
	for _, m := range s.members.Members {
		all = append(all, m.Name+"="+s.peerURLs[m])
	}
	return "--initial-cluster=" + strings.Join(all, ",")
}

// start starts the members that were added, and returns when all serve. The first must be at home, and leads then.
func (s *stage) start() {
	first := s.members.Members[0]
	for _, m := range s.members.Members {
		m.Add(s.initialCluster())
		must.Do(m.Launch())
		// Meridian's first member creates the store by itself, whereas etcd's needs a quorum.
		if m == first && !s.isEtcd() {
			must.Do(m.AwaitReady())
		}
	}
	for _, m := range s.members.Members {
		must.Do(m.AwaitReady())
	}
	if leader := s.leader(); leader != first {
		must.Do(s.members.HandOver(s.ctx, leader, first))
		s.awaitLeaderIn(home)
	}
}

func (s *stage) leader() *cluster.Member { return must.Get(s.members.Leader(s.ctx)) }

func (s *stage) awaitLeaderIn(region string) {
	s.await("the leader to be in "+region, func() (bool, string) {
		leader := s.leader()
		return s.regions[leader] == region, leader.Name + " leads"
	})
}

// term is the newest that a running member knows.
func (s *stage) term() (newest uint64) {
	for _, m := range s.members.Members {
		if m.Alive() {
			status, _ := m.Status(s.ctx)
			newest = max(newest, status.GetRaftTerm())
		}
	}
	return newest
}

// await waits for a condition, and fails at once if a member has ended by itself.
func (s *stage) await(what string, holds func() (bool, string)) {
	var processes []*process.Process
	for _, m := range s.members.Members {
		processes = append(processes, m.Process())
	}
	must.Do(process.Await(s.ctx, 20*time.Second, what, func(context.Context) (bool, string) { return holds() }, processes...))
}

func (s *stage) pause(length time.Duration) {
	process.Pause(s.ctx, length)
	must.Do(s.ctx.Err())
}
