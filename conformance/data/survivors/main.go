// Package survivors keeps three kinds of real clients running at one address, while the store behind it goes each way into Meridian,
// back in time and out again. No client is ever restarted, and each remembers something that such a step could contradict:
//
//   - Patroni remembers the Raft term, and refuses a store whose term has fallen under the same cluster id.
//   - A script in nginx holds revisions as Lua numbers, of which cjson writes 14 digits.
//   - Two contenders for etcd's concurrency.Mutex believe that they hold it until their session ends.
//
// ways.go has the steps. After each, the store's header and all clients are checked. Vault and MinIO then go through a rollback, because
// they keep what they have read in memory.
package survivors

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// waitLimit is enough for a lease that nobody renews to run out.
const waitLimit = 40 * time.Second

// stage is the directory of a run and all that the run has started. Its steps end by the package must.
type stage struct {
	ctx      context.Context
	dir      string
	cleanups []func()
}

// run is the store and its clients.
type run struct {
	*stage
	meridian string
	// address is host:port, and the only one that clients know.
	address string
	// server is the one that listens there now, and archive the URL of its archive.
	server  *cluster.Server
	archive string
	// journal is the URL of the store's journal, once that is on PostgreSQL.
	journal string
	// undo is the revision that undoes the last rollback.
	undo string

	// store is the judge's own client.
	store   *clientv3.Client
	headers headers
	patroni *patroni
	lua     *lua
	lock    *lock
}

// Main is the area survivors.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	common := options.Parse(nil)

	// A client of etcd waits for a connection as long as its context lasts.
	ctx, cancel := context.WithTimeout(ctx, process.Patient(8*time.Minute))
	defer cancel()
	s := &stage{ctx: ctx, dir: must.Get(os.MkdirTemp(process.TempDir(), "survivors-"))}
	defer s.end()
	// PostgreSQL's user must reach its folder.
	must.Do(os.Chmod(s.dir, 0o755))

	r := &run{stage: s, meridian: common.Meridian}
	for _, way := range ways {
		began := time.Now()
		if err := must.Try(func() { way.take(r); must.Do(r.check()) }); err != nil {
			return fmt.Errorf("%s: %w", way.name, err)
		}
		log.Printf("%s: all clients work after %.0f s, at %s", way.name, time.Since(began).Seconds(), &r.headers)
	}

	if err := must.Try(r.rollBackUnderVault); err != nil {
		return fmt.Errorf("rollback under Vault: %w", err)
	}
	if err := must.Try(r.rollBackUnderMinIO); err != nil {
		return fmt.Errorf("rollback under MinIO: %w", err)
	}
	return nil
}

// beginAnew gives the run another store, which none of the clients so far uses.
func (r *run) beginAnew(name string) {
	r.archive = "file://" + r.folder(name+"-archive")
	r.server = r.newServer(name+"-store", r.meridian)
	r.server.Add("--archive=" + r.archive)
	must.Do(r.server.Restart())
	r.address = r.server.Endpoint
	r.store = r.connect(r.address)
}

// installed is the path of a program that install-caches.sh has installed.
func installed(program string) string {
	return filepath.Join(options.Root(), "bin/survivors/caches/bin", program)
}

// check goes on after a failure, so that the error names every client that has suffered.
func (r *run) check() error {
	var failures []error
	for _, part := range []struct {
		name  string
		check func()
	}{
		{"the header", r.checkHeader},
		{"Patroni", r.patroni.check},
		{"Lua", r.lua.check},
		{"the lock", r.lock.check},
	} {
		if err := must.Try(part.check); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", part.name, err))
		}
	}
	return errors.Join(failures...)
}

// atEnd has something done when the stage ends, in the order of defer.
func (s *stage) atEnd(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

func (s *stage) end() {
	for i := len(s.cleanups) - 1; i >= 0; i-- {
		s.cleanups[i]()
	}
	process.Discard(s.dir)
}

// folder makes a folder in the stage's directory.
func (s *stage) folder(name string) string {
	path := filepath.Join(s.dir, name)
	must.Do(os.Mkdir(path, 0o755))
	return path
}

// await repeats a step until it passes. The error says how it last failed.
func (s *stage) await(what string, step func(context.Context), needed ...*process.Process) {
	must.Do(process.Await(s.ctx, waitLimit, what, func(ctx context.Context) (bool, string) {
		err := must.Try(func() { step(ctx) })
		return err == nil, fmt.Sprint(err)
	}, needed...))
}

// expect is an error unless something holds.
func expect(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}
