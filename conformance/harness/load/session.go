// Package load sends concurrent requests of all kinds to a cluster during faults, and checks every response against one
// history. No acknowledged or observed write may be lost, changed, reordered or invented, and one order of all operations must
// explain every response.
package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

// Session is the load of one run. Its episodes follow one another on the same cluster; leases and compactions outlast them.
type Session struct {
	Cluster *cluster.Cluster
	// Seed seeds the clients' random choices.
	Seed uint64
	// Mixers is how many clients on each member share keys, beside its probes.
	Mixers int
	// Slack is added to the time between two probes, for a journal whose round trip is long.
	Slack time.Duration
	// Padding is how much longer than needed the values of probes are.
	Padding int
	// Tally counts the items checked so far.
	Tally Tally
	// Forge, in tests, falsifies the clients' record.
	Forge func(*Record)

	leases      leases
	compactions compactions
	episode     int
	first       int64
}

const (
	recoverLimit = time.Minute
	askLimit     = 30 * time.Second
)

// NewSession begins at the cluster's present revision.
func NewSession(ctx context.Context, c *cluster.Cluster, seed uint64, mixers, padding int) (*Session, error) {
	s := &Session{Cluster: c, Seed: seed, Mixers: mixers, Padding: padding, leases: leases{all: map[string]*lease{}}}
	before, err := s.everything(ctx)
	s.first = before.GetHeader().GetRevision()
	return s, err
}

// Episode is the number of the newest one.
func (s *Session) Episode() int { return s.episode }

// Finding is a consistency violation in a cluster that still serves.
type Finding struct{ error }

func (f Finding) Unwrap() error { return f.error }

// ErrLost is in a Finding if the store lacks what it has acknowledged.
var ErrLost = errors.New("acknowledged and LOST")

// Run has load on every member while something happens, and judges all of it. A Finding is an error of the cluster's answers.
func (s *Session) Run(ctx context.Context, happen func(*Load) error) (*Load, error) {
	before, err := s.everything(ctx)
	if err != nil {
		return nil, err
	}
	from := before.Header.Revision
	l, err := s.start(ctx, from)
	if err != nil {
		return nil, err
	}
	defer l.finish()
	err = happen(l)
	l.End()
	if err != nil {
		return nil, err
	}
	if s.Forge != nil {
		s.Forge(l.Record)
	}
	// Leases go on expiring, so a watcher may be shown a newer revision while the read is under way.
	l.mu.Lock()
	shown := max(l.highest, from)
	l.mu.Unlock()
	now, err := s.everything(ctx)
	if err != nil {
		return nil, err
	}
	to := now.Header.Revision
	if to < shown {
		return l, Finding{fmt.Errorf("revision went back: a client was shown %d, now it is %d: %w", shown, to, ErrLost)}
	}
	if err := s.awaitWatchers(ctx, l, to); err != nil {
		return l, Finding{err}
	}
	l.finish()
	t, err := s.judge(ctx, l, before.Kvs, from, to)
	s.Tally.add(t)
	s.Tally.compactions = s.compactions.count
	if err != nil {
		return l, Finding{err}
	}
	return l, nil
}

// through asks something of one member.
func through(ctx context.Context, member *cluster.Member, ask func(context.Context, *grpc.ClientConn) error) error {
	conn, err := member.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, process.Patient(askLimit))
	defer cancel()
	if err := ask(ctx, conn); err != nil {
		return fmt.Errorf("%s: %w", member.Name, err)
	}
	return nil
}

// ask asks something of any member that answers.
func (s *Session) ask(ctx context.Context, what func(context.Context, *grpc.ClientConn) error) error {
	var failures []error
	for _, member := range s.Cluster.Members {
		err := through(ctx, member, what)
		if err == nil {
			return nil
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// firstKey sorts before all keys that clients use. Keys before it are ballast and are never listed.
const firstKey = "c"

func (s *Session) everything(ctx context.Context) (*pb.RangeResponse, error) {
	var reply *pb.RangeResponse
	err := s.ask(ctx, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		reply, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(firstKey), RangeEnd: []byte{0}})
		return err
	})
	return reply, err
}

// AwaitService waits until each of the members has answered everything since now.
func (l *Load) AwaitService(ctx context.Context, all []*cluster.Member) error {
	since := l.Now()
	for _, member := range all {
		for _, what := range Measured {
			err := process.Await(ctx, recoverLimit, fmt.Sprintf("a %s through %s", what, member.Name),
				func(context.Context) (bool, string) { return l.Last(what, member.Name) > since, "" })
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitWatchers waits until the watcher of each member has seen everything.
func (s *Session) awaitWatchers(ctx context.Context, l *Load, to int64) error {
	for _, member := range s.Cluster.Members {
		err := process.Await(ctx, askLimit, fmt.Sprintf("the watcher of %s to reach revision %d", member.Name, to),
			func(context.Context) (bool, string) {
				at := l.reached(member.Name)
				return at >= to, fmt.Sprintf("at %d", at)
			})
		if err != nil {
			return err
		}
	}
	return nil
}

// judge checks an episode against the history, and compares the members.
func (s *Session) judge(ctx context.Context, l *Load, before []*mvccpb.KeyValue, from, to int64) (t Tally, err error) {
	defer must.Return(&err)
	// Leases may end meanwhile: history is asked for up to the revision that was read.
	var events []*mvccpb.Event
	must.Do(s.ask(ctx, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		events, err = cluster.History(ctx, conn, from, to)
		return err
	}))
	h := must.Get(newHistory(from, to, before, events))
	l.cutOff(to)
	t, err = h.check(l.Record)
	must.Do(err)
	failure := filepath.Join(os.TempDir(), fmt.Sprintf("no-order-%d-%d.html", s.Seed, s.episode))
	var decided bool
	t.searched, decided, err = h.search(l.Record, failure)
	must.Do(err)
	if !decided {
		t.unsearched++
	}
	t.hashes = must.Get(s.checkHashes(ctx, l.hashes))
	must.Do(s.checkCompactions(ctx, must.Get(s.sameHashes(ctx, to))))
	return t, nil
}

// cutOff discards watch events of leases that expired after the last request.
func (l *Load) cutOff(to int64) {
	for name, seen := range l.watched {
		for len(seen) > 0 && seen[len(seen)-1].event.Kv.ModRevision > to {
			seen = seen[:len(seen)-1]
		}
		l.watched[name] = seen
	}
}
