package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/must"
	"conformance/harness/process"
)

// Options say which members a cluster has.
type Options struct {
	// Binary is meridian's or etcd's.
	Binary string
	// Journal is Meridian's --journal; without it the members are asked to find their own consensus, as etcd's do.
	Journal string
	// Journals are those of the members in their order, if each has an address of its own.
	Journals []string
	// Token is the cluster's.
	Token string
	// Count is how many; three if zero.
	Count int
	// Dir holds everything; a new directory in process.TempDir if empty.
	Dir string
	// Args are added to every member's.
	Args []string
	// First are added to every member's until it becomes another program.
	First []string
	// Proxies adds proxies in front of the client ports, and between each member and the journal.
	Proxies bool
	// Direct lets the members reach one another without proxies, so that they cannot be cut off.
	Direct bool
	// Clock is the library that sets a member's wall clock off.
	Clock string
	// Disk is the size of each member's data directory, a file system of its own; part of a larger one if zero.
	Disk int64
	// Mount, if set, is called with each member's data directory before its first start. The caller unmounts what it puts there.
	Mount func(dir string) error
}

// Cluster is the members of one cluster.
type Cluster struct {
	Members []*Member
	options Options
}

// Member is one of them. Its peer address is that of a proxy.
type Member struct {
	*Server
	Name    string
	cluster *Cluster
	proxies proxies
}

// Start runs all members at once and waits until each answers a linearizable read.
func Start(options Options) (*Cluster, error) {
	if options.Count == 0 {
		options.Count = 3
	}
	if options.Token == "" {
		options.Token = "conformance"
	}
	if options.Dir == "" {
		dir, err := os.MkdirTemp(process.TempDir(), "members-")
		if err != nil {
			return nil, err
		}
		options.Dir = dir
	}
	c := &Cluster{options: options}
	err := c.prepare()
	if err == nil {
		err = c.each((*Member).Restart)
	}
	if err != nil {
		_ = c.Stop()
		return nil, err
	}
	return c, nil
}

func (c *Cluster) prepare() (err error) {
	defer must.Return(&err)
	var members, journals []string
	for i := range c.options.Count {
		m := must.Get(c.newMember(fmt.Sprintf("m%d", i+1)))
		c.Members = append(c.Members, m)
		journals = append(journals, must.Get(m.layProxies()))
		members = append(members, m.Name+"="+m.peerURL())
	}
	for i, m := range c.Members {
		m.Add("--name="+m.Name, "--initial-advertise-peer-urls="+m.peerURL(),
			"--initial-cluster="+strings.Join(members, ","), "--initial-cluster-token="+c.options.Token,
			"--initial-cluster-state=new")
		if i < len(c.options.Journals) {
			journals[i] = c.options.Journals[i]
		}
		if journals[i] != "" {
			m.Add("--journal=" + journals[i])
		}
		m.Add(c.options.Args...)
		m.Become(c.options.Binary, c.options.First...)
	}
	return nil
}

// newMember chooses a member's ports and makes its directory.
func (c *Cluster) newMember(name string) (m *Member, err error) {
	defer must.Return(&err)
	dir := filepath.Join(c.options.Dir, name)
	must.Do(os.MkdirAll(dir, 0o755))
	m = &Member{Name: name, cluster: c}
	options := ServerOptions{Binary: c.options.Binary, Dir: dir}
	if c.options.Clock != "" {
		clock := filepath.Join(dir, clockName)
		must.Do(SetClock(clock, 0))
		options.Env = ClockEnvironment(c.options.Clock, clock)
	}
	m.Server = must.Get(NewServer(options))
	if c.options.Disk != 0 {
		must.Do(MountMemory(m.Data(), c.options.Disk))
	}
	if c.options.Mount != nil {
		must.Do(c.options.Mount(m.Data()))
	}
	return m, nil
}

func (m *Member) peerURL() string {
	if m.cluster.options.Direct {
		return "http://" + m.Peer()
	}
	return "http://" + m.proxies.peers.Address()
}

// AddLearner announces one more member, which is not started yet.
func (c *Cluster) AddLearner(ctx context.Context) (m *Member, err error) {
	defer must.Return(&err)
	m = must.Get(c.newMember(fmt.Sprintf("m%d", len(c.Members)+1)))
	c.Members = append(c.Members, m)
	journal := must.Get(m.layProxies())
	conn := must.Get(c.Members[0].Dial())
	defer conn.Close()
	must.Get(pb.NewClusterClient(conn).MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.peerURL()}, IsLearner: true}))

	var members []string
	for _, each := range c.Members {
		members = append(members, each.Name+"="+each.peerURL())
	}
	m.Add("--name="+m.Name, "--initial-advertise-peer-urls="+m.peerURL(), "--initial-cluster="+strings.Join(members, ","),
		"--initial-cluster-token="+c.options.Token, "--initial-cluster-state=existing")
	if journal != "" {
		m.Add("--journal=" + journal)
	}
	m.Add(c.options.Args...)
	return m, nil
}

// each does the same to all members at once.
func (c *Cluster) each(do func(*Member) error) error {
	failures := make([]error, len(c.Members))
	var done sync.WaitGroup
	for i, m := range c.Members {
		done.Go(func() {
			if err := do(m); err != nil {
				failures[i] = fmt.Errorf("%s: %w", m.Name, err)
			}
		})
	}
	done.Wait()
	return errors.Join(failures...)
}

// Stop kills all members and deletes their directory.
func (c *Cluster) Stop() error {
	c.halt()
	if c.options.Disk != 0 {
		for _, m := range c.Members {
			if err := Unmount(m.Data()); err != nil {
				return err
			}
		}
	}
	return process.Discard(c.options.Dir)
}

// Halt kills all members and keeps their directory, whose path it returns.
func (c *Cluster) Halt() string {
	c.halt()
	return c.options.Dir
}

func (c *Cluster) halt() {
	for _, m := range c.Members {
		m.Kill()
		for _, proxy := range m.proxies.all() {
			proxy.Close()
		}
	}
}

// Endpoints are host:port of all members' client listeners.
func (c *Cluster) Endpoints() []string {
	var all []string
	for _, m := range c.Members {
		all = append(all, m.Endpoint)
	}
	return all
}

// Status asks the member itself.
func (m *Member) Status(ctx context.Context) (*pb.StatusResponse, error) {
	conn, err := m.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
}

// Leader waits until the Status with the newest term names a running member as leader.
func (c *Cluster) Leader(ctx context.Context) (*Member, error) { return c.NextLeader(ctx, nil) }

// NextLeader waits until another member than the given one leads.
func (c *Cluster) NextLeader(ctx context.Context, than *Member) (*Member, error) {
	var leader *Member
	err := process.Await(ctx, time.Minute, "a member to lead", func(ctx context.Context) (bool, string) {
		leader = c.leaderNow(ctx)
		return leader != nil && leader != than, ""
	})
	return leader, err
}

func (c *Cluster) leaderNow(ctx context.Context) *Member {
	members := map[uint64]*Member{}
	var leader, term uint64
	for _, m := range c.Members {
		if !m.Alive() {
			continue
		}
		status, err := m.Status(ctx)
		if err != nil {
			continue
		}
		members[status.Header.MemberId] = m
		if status.Leader != 0 && status.RaftTerm >= term {
			leader, term = status.Leader, status.RaftTerm
		}
	}
	return members[leader]
}

// Others are all members but the given ones.
func (c *Cluster) Others(than ...*Member) []*Member {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *Member) bool { return slices.Contains(than, m) })
}

// HandOver asks the leader to let another one lead.
func (c *Cluster) HandOver(ctx context.Context, from, to *Member) (err error) {
	defer must.Return(&err)
	target := must.Get(to.Status(ctx)).Header.MemberId
	conn := must.Get(from.Dial())
	defer conn.Close()
	must.Get(pb.NewMaintenanceClient(conn).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: target}))
	return nil
}

// Empty deletes a killed member's data. An etcd member must then be removed and added again; a Meridian member recovers from
// the journal.
func (m *Member) Empty(ctx context.Context) error {
	if m.cluster.options.Journal == "" && len(m.cluster.options.Journals) == 0 {
		if err := m.readmit(ctx); err != nil {
			return err
		}
		m.Add("--initial-cluster-state=existing")
	}
	// The directory itself may be a file system of its own.
	inside, err := os.ReadDir(m.Data())
	for _, each := range inside {
		err = errors.Join(err, os.RemoveAll(filepath.Join(m.Data(), each.Name())))
	}
	return err
}

func (m *Member) readmit(ctx context.Context) (err error) {
	defer must.Return(&err)
	conn := must.Get(m.cluster.Others(m)[0].Dial())
	defer conn.Close()
	members := pb.NewClusterClient(conn)
	for _, member := range must.Get(members.MemberList(ctx, &pb.MemberListRequest{})).Members {
		if member.Name == m.Name {
			must.Get(members.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: member.ID}))
		}
	}
	must.Get(members.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.peerURL()}}))
	return nil
}
