package imports

import (
	"io"
	"os"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// conversion is one data directory, in which an etcd and Meridian take turns with the same flags.
type conversion struct {
	*stage
	etcd   string
	server *cluster.Server
	// root is a client of the program that runs now.
	root *clientv3.Client
	// users are those that have been added. Each has its name as its password.
	users []string
}

// convert is the part convert.
func convert(s *stage) {
	endings := []struct {
		name string
		end  func(*conversion)
	}{
		{"after SIGTERM", func(c *conversion) { must.Do(c.server.Stop()) }},
		{"after SIGKILL", func(c *conversion) { c.server.Kill() }},
		{"after snapshot restore", (*conversion).restore},
	}
	for etcd := range strings.SplitSeq(s.etcds, ",") {
		version, _, _ := strings.Cut(must.Get(process.Run(s.ctx, etcd, "--version")), "\n")
		for _, ending := range endings {
			s.within(strings.Replace(version, " Version:", "", 1)+" "+ending.name, func(s *stage) {
				(&conversion{stage: s, etcd: etcd}).run(ending.end)
			})
		}
	}
}

// run fills an etcd, ends it in the given way, and goes to Meridian and back.
func (c *conversion) run(end func(*conversion)) {
	// With this batch interval, the last writes before a SIGKILL are only in etcd's log. The short timeouts make a start quick.
	c.server = c.newServer("member", cluster.ServerOptions{Binary: c.etcd,
		Args: []string{"--backend-batch-interval=1h", "--heartbeat-interval=10", "--election-timeout=100"}})
	c.start(c.etcd)
	c.addUser(c.root, "root", "root", "/")
	must.Get(c.root.AuthEnable(c.ctx))
	c.users = []string{"root"}
	c.root = c.logIn("root")
	c.work("first")
	want := c.facts()
	end(c)

	c.start(c.Meridian)
	must.Do(same("Meridian in etcd's directory", want, c.facts()))
	c.work("second")
	want = c.facts()
	must.Do(c.server.Stop())

	c.startEtcdByMistake()

	// A held level has the other layout, whose guard is another file.
	c.start(c.Meridian, "--hold-level=7")
	must.Do(c.server.Stop())
	c.startEtcdByMistake()
	_, err := os.Lstat(filepath.Join(c.server.Data(), "member"))
	must.Do(expect(os.IsNotExist(err), "the directory of a held level has a member, which a backup would save for nothing"))

	c.start(c.Meridian)
	must.Do(same("Meridian after etcd was started by mistake", want, c.facts()))
	c.work("third")
	want = c.facts()
	must.Do(c.server.Stop())

	must.Get(process.Run(c.ctx, c.Meridian, "revert", c.server.Data()))
	c.start(c.etcd)
	must.Do(same("etcd after the revert", want, c.facts()))
	c.work("fourth")
	want = c.facts()

	// A log and a database that do not fit together would show only when etcd replays the log.
	c.server.Kill()
	c.start(c.etcd)
	must.Do(same("etcd after the revert and a SIGKILL", want, c.facts()))
}

// startEtcdByMistake requires that etcd ends with an error. The same command line works again after the revert, so it is the
// directory that etcd refuses.
func (c *conversion) startEtcdByMistake() {
	c.server.Become(c.etcd)
	must.Do(c.server.Launch())
	must.Do(c.await("etcd to refuse the converted directory", func() error { return expect(!c.server.Alive(), "it runs") }))
	must.Do(expect(!strings.Contains(c.server.Process().Failure(), "exit status 0"), "etcd has ended without an error"))
}

func (c *conversion) start(binary string, args ...string) {
	c.server.Become(binary, args...)
	must.Do(c.server.Restart())
	if len(c.users) == 0 {
		c.root = c.connect(nil, c.server.Endpoint)
		return
	}
	c.root = c.logIn("root")
}

func (c *conversion) logIn(user string) *clientv3.Client {
	client := must.Get(clientv3.New(clientv3.Config{Context: c.ctx, Endpoints: []string{c.server.Endpoint}, Username: user, Password: user,
		Logger: zap.NewNop()}))
	c.atEnd(func() { client.Close() })
	return client
}

// work adds a user, a lease without keys, and changes of keys before and after a compaction.
func (c *conversion) work(round string) {
	c.addUser(c.root, round, round, prefixOf(round))
	c.users = append(c.users, round)
	must.Get(c.root.Grant(c.ctx, longTTL+1))

	c.change(c.logIn(round), prefixOf(round), "compacted")
	c.change(c.root, "/common/", round+"-compacted")
	must.Get(c.root.Compact(c.ctx, c.revision(c.root, "/"), clientv3.WithCompactPhysical()))
	c.change(c.root, "/common/", round)
}

// facts describes the whole store. HashKV vouches for its history.
func (c *conversion) facts() facts {
	f := append(c.keyFacts(c.root, ""), c.leaseFacts(c.root)...)
	header := must.Get(c.root.Get(c.ctx, "/")).Header
	f.add("member %x of cluster %x is at revision %d", header.MemberId, header.ClusterId, header.Revision)
	hash := must.Get(c.root.HashKV(c.ctx, c.server.Endpoint, 0))
	f.add("HashKV is %d, compacted at %d", hash.Hash, hash.CompactRevision)

	for _, user := range must.Get(c.root.UserList(c.ctx)).Users {
		f.add("user %s has the roles %v", user, must.Get(c.root.UserGet(c.ctx, user)).Roles)
	}
	for _, user := range c.users {
		client := c.logIn(user)
		must.Get(client.Get(c.ctx, prefixOf(user)))
		_, err := client.Get(c.ctx, "/common/")
		f.add("a read of the common keys by %s ends with %v", user, err)
	}
	return f
}

// restore replaces the directory with one that is restored from a snapshot. No etcd has run in that. Its ids are the same, because
// they follow from the peer URL and the token.
func (c *conversion) restore() {
	snapshot := must.Get(c.root.Snapshot(c.ctx))
	defer snapshot.Close()
	file := c.path("snapshot.db")
	must.Do(os.WriteFile(file, must.Get(io.ReadAll(snapshot)), 0o600))
	c.server.Kill()
	must.Do(os.RemoveAll(c.server.Data()))

	peer := "http://" + c.server.Peer()
	must.Get(process.Run(c.ctx, c.restorer(), "snapshot", "restore", file, "--data-dir="+c.server.Data(), "--name=conformance",
		"--initial-cluster=conformance="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster-token=conformance"))
}

// restorer is the program that restores snapshots for this etcd: etcdutl, or etcdctl in 3.4, which has no etcdutl.
func (c *conversion) restorer() string {
	for _, name := range []string{"etcdutl", "etcdctl"} {
		path := filepath.Join(filepath.Dir(c.etcd), name)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	c.say("there is no etcdutl beside %s, so the one of the judges restores", c.etcd)
	return options.Tool("etcdutl")
}
