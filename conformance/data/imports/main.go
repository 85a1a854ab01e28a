// Package imports judges the ways into Meridian from another store, each with the real programs. -parts selects among them:
//
//   - cutover: three etcds under two kube-apiservers and a steady load are imported and replaced. Nothing acknowledged is lost, no
//     watch misses an event, no watch cache is rebuilt, and the pause of the writes is measured.
//   - kine: a kine on SQLite and one on PostgreSQL are imported, and the API server that ran on each goes on with Meridian.
//   - tenant: one prefix of a shared etcd becomes an account, while another tenant goes on writing.
//   - convert: Meridian starts in the data directory of each etcd of -etcds, and `meridian revert` gives the directory back.
package imports

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// settings are the flags of the area.
type settings struct {
	options.Common
	megabytes, rate int
	compaction      time.Duration
	etcds, base     string
}

var parts = map[string]func(*stage){
	"cutover": cutOver,
	"kine":    fromKine,
	"tenant":  fromTenant,
	"convert": convert,
}

// Main is the area import.
func Main(ctx context.Context) error {
	var s settings
	chosen := flag.String("parts", "convert,tenant,kine,cutover", "the parts to run; -quick leaves out kine")
	flag.IntVar(&s.megabytes, "size", 1000, "cutover: megabytes of values in etcd")
	flag.IntVar(&s.rate, "rate", 1000, "cutover: writes a second")
	flag.DurationVar(&s.compaction, "compaction", 30*time.Second, "cutover: the time between compactions; twice as much history is kept")
	flag.StringVar(&s.etcds, "etcds", options.Tool("etcd"), "convert: etcd binaries, separated by commas; an etcdutl or etcdctl beside each is used")
	flag.StringVar(&s.base, "dir", os.TempDir(), "where the data is kept; cutover needs about ten times -size")
	s.Common = options.Parse(map[string]string{"parts": "convert,tenant,cutover", "size": "4", "rate": "100", "compaction": "2s",
		"dir": process.TempDir()})

	names := strings.Split(*chosen, ",")
	for _, name := range names {
		if parts[name] == nil {
			return fmt.Errorf("there is no part %q", name)
		}
	}
	if slices.Contains(names, "kine") {
		if err := buildKine(ctx); err != nil {
			return fmt.Errorf("build-kine.sh: %w", err)
		}
	}

	for _, name := range names {
		if err := s.perform(ctx, name, parts[name]); err != nil {
			return err
		}
	}
	return nil
}

// stage is one part, or one case of it, with a directory of its own. Its steps end by the package must.
type stage struct {
	settings
	ctx       context.Context
	name, dir string
	cleanups  []func()
}

// perform runs steps on a new stage, and then ends all that they have started.
func (s settings) perform(ctx context.Context, name string, steps func(*stage)) error {
	dir, err := os.MkdirTemp(s.base, "import-")
	if err != nil {
		return err
	}
	defer process.Discard(dir)

	// A client of etcd waits for a connection as long as its context lasts.
	ctx, cancel := context.WithTimeout(ctx, process.Patient(2*time.Minute+s.copyLimit()))
	st := &stage{settings: s, ctx: ctx, name: name, dir: dir}
	defer func() {
		cancel()
		for i := len(st.cleanups) - 1; i >= 0; i-- {
			st.cleanups[i]()
		}
	}()

	began := time.Now()
	if err := must.Try(func() { steps(st) }); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	st.say("passed in %.1f s", time.Since(began).Seconds())
	return nil
}

// copyLimit is the limit of a wait whose time grows with the data.
func (s settings) copyLimit() time.Duration {
	return time.Minute + time.Duration(s.megabytes)*200*time.Millisecond
}

// within runs one case of a part.
func (s *stage) within(name string, steps func(*stage)) {
	must.Do(s.perform(s.ctx, s.name+", "+name, steps))
}

// atEnd has something done when the stage ends, in the order of defer.
func (s *stage) atEnd(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

func (s *stage) say(format string, args ...any) {
	log.Printf("%s: %s", s.name, fmt.Sprintf(format, args...))
}

func (s *stage) path(name string) string { return filepath.Join(s.dir, name) }

// newServer prepares an etcd or a Meridian in a folder of the stage, and starts nothing.
func (s *stage) newServer(name string, o cluster.ServerOptions) *cluster.Server {
	o.Dir = s.path(name)
	must.Do(os.Mkdir(o.Dir, 0o755))
	server := must.Get(cluster.NewServer(o))
	s.atEnd(server.Kill)
	return server
}

// await waits until a check passes. The error says how it last failed.
func (s *stage) await(what string, check func() error, needed ...*process.Process) error {
	return process.Await(s.ctx, s.copyLimit(), what, func(context.Context) (bool, string) {
		err := check()
		return err == nil, fmt.Sprint(err)
	}, needed...)
}

// expect is an error unless something holds.
func expect(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}
