package survivors

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"conformance/backends/postgres"
	"conformance/harness/must"
	"conformance/harness/options"
)

// ways are taken in this order, each from where the one before has left the store. The revert precedes the restore, because it needs
// etcd's files in the data directory, and a restore needs that directory empty.
var ways = []struct {
	name string
	take func(*run)
}{
	{"etcd", (*run).beginOnEtcd},
	{"conversion", (*run).convert},
	{"rollback", (*run).rollBack},
	{"undo of the rollback", (*run).undoRollback},
	{"rollback across a hand-over", (*run).rollBackHandOver},
	{"rollback --prefix", (*run).rollBackPrefix},
	{"revert", (*run).revert},
	{"import", (*run).cutOver},
	{"restore", (*run).restore},
	{"move to PostgreSQL", (*run).moveToPostgres},
	{"restore --replace", (*run).replace},
}

var undoHint = regexp.MustCompile(`to undo it: meridian rollback .*--revision (\d+)`)

func (r *run) beginOnEtcd() {
	r.server = r.newServer("first", options.Tool("etcd"))
	must.Do(r.server.Restart())
	r.address = r.server.Endpoint
	r.store = r.connect(r.address)

	r.patroni = startPatroni(r.stage, r.address, r.store)
	r.lua = startLua(r.stage, r.address, r.store)
	r.lock = startContenders(r.stage, r.address, r.store)
	must.Do(r.check())
	r.raiseTerm()
}

func (r *run) convert() {
	must.Do(r.server.Stop())
	r.archive = "file://" + r.folder("first-archive")
	r.server.Become(r.meridian, "--archive="+r.archive)
	must.Do(r.server.Restart())
}

// leaveMoment returns a moment of an earlier term, and the present holder of the lock. The moment has the contenders' leases but not
// their keys, so the holder's renewals would go on succeeding there.
func (r *run) leaveMoment() (moment string, holder *hold) {
	r.lock.whileFree(func() { moment = r.markMoment() })
	r.raiseTerm()
	return moment, r.lock.settled()
}

func (r *run) rollBack() {
	moment, holder := r.leaveMoment()
	r.rollBackTo(moment)
	r.awaitMomentKey("")
	r.lock.expectEnded(holder)
}

// undoRollback takes the lock away again, and brings back keys and leases of sessions that have ended.
func (r *run) undoRollback() {
	holder := r.lock.settled()
	r.rollBackTo(r.undo)
	must.Do(expect(valueOf(r.ctx, r.store, momentKey) != "", "the state before the rollback is not back"))
	r.lock.expectEnded(holder)
}

// rollBackHandOver goes to a moment in which the holder's key exists, but waits behind that of the other contender.
func (r *run) rollBackHandOver() {
	moment := r.markMoment()
	r.lock.handOver()
	r.rollBackTo(moment)
	r.awaitMomentKey("")
}

func (r *run) rollBackTo(revision string) {
	r.awaitArchive()
	said := r.command("rollback", "--endpoints", r.address, "--revision", revision, "--yes")
	hint := undoHint.FindStringSubmatch(said)
	must.Do(expect(hint != nil, "the command does not say how to undo it"))
	r.undo = hint[1]
}

// rollBackPrefix takes the keys of the Lua client back, and then those of Patroni.
func (r *run) rollBackPrefix() {
	want := valueOf(r.ctx, r.store, luaKey)
	moment := r.markMoment()
	// The checks change the keys of both.
	must.Do(r.check())
	r.awaitArchive()

	for _, prefix := range []string{luaPrefix, patroniPrefix} {
		r.command("rollback", "--endpoints", r.address, "--revision", moment, "--prefix", prefix, "--yes")
	}
	got := valueOf(r.ctx, r.store, luaKey)
	must.Do(expect(got == want, "%s is %q instead of %q", luaKey, got, want))
}

func (r *run) revert() {
	must.Do(r.server.Stop())
	r.command("revert", r.server.Data())
	r.server.Become(options.Tool("etcd"))
	must.Do(r.server.Restart())
}

// cutOver imports etcd into a new store, whose own term is far lower. With etcd's peer URL and token, it has etcd's cluster id.
func (r *run) cutOver() {
	etcd := r.server
	peer := "http://" + etcd.Peer()
	r.archive = "file://" + r.folder("second-archive")
	r.server = r.newServer("second", r.meridian)
	r.server.Add("--initial-advertise-peer-urls="+peer, "--initial-cluster=conformance="+peer, "--archive="+r.archive)
	r.server.Become(r.meridian, "--take-over-client-urls=http://"+r.address)
	must.Do(r.server.Restart())

	r.command("import", "--from", r.address, "--to", r.server.Endpoint, "--cut-over", "--stop-command", fmt.Sprint("kill -9 ", etcd.PID()))

	// The manual gives the store these flags for its next start.
	r.server.Endpoint = r.address
	r.server.Become(r.meridian)
}

// restore replaces the data directory with a moment of an earlier term.
func (r *run) restore() {
	moment, holder := r.leaveMoment()
	r.awaitArchive()
	must.Do(r.server.Stop())

	must.Do(os.Rename(r.server.Data(), filepath.Join(r.dir, "before-restore")))
	r.command("restore", r.archive, "--revision", moment, "--data-dir", r.server.Data())
	must.Do(r.server.Restart())
	r.awaitMomentKey("")
	r.lock.expectEnded(holder)
}

// moveToPostgres gives the store a database of its own: Patroni's would stop taking writes whenever the store does.
func (r *run) moveToPostgres() {
	database := must.Get(postgres.Start(r.ctx, postgres.Options{Nodes: 1}))
	r.atEnd(func() { database.Stop() })
	r.journal = database.URL()

	r.awaitArchive()
	r.command("move", "--endpoints", r.address, "--to", r.journal)
	r.server.Add("--journal=" + r.journal)
}

// replace gives the running store a moment of an earlier term.
func (r *run) replace() {
	moment, holder := r.leaveMoment()
	r.awaitArchive()

	r.command("restore", r.archive, "--revision", moment, "--replace", "--journal", r.journal, "--initial-cluster-token", "conformance",
		"--archive", r.archive, "--data-dir", filepath.Join(r.dir, "scratch"))
	r.awaitMomentKey("")
	r.lock.expectEnded(holder)
}
