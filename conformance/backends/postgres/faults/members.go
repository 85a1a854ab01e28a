package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

// selector chooses members.
type selector func(*injection) []*cluster.Member

// leader is the member that leads; among drawn faults any one, if none does within some seconds.
func leader(i *injection) []*cluster.Member {
	limit := 30 * time.Second
	if i.drawn() {
		limit = 3 * time.Second
	}
	ctx, cancel := context.WithTimeout(i.ctx, limit)
	defer cancel()
	m, err := i.members.Leader(ctx)
	if err != nil && i.drawn() && i.ctx.Err() == nil {
		return anyMember(i)
	}
	must.Do(err)
	return []*cluster.Member{m}
}

// follower is one that does not lead.
func follower(i *injection) []*cluster.Member {
	others := i.members.Others(leader(i)...)
	return others[i.number%len(others):][:1]
}

func anyMember(i *injection) []*cluster.Member { return i.members.Members[i.number%count:][:1] }

func everyMember(i *injection) []*cluster.Member { return i.members.Members }

// affectOne chooses a member that cannot be expected to serve.
func (i *injection) affectOne(choose selector) *cluster.Member {
	m := choose(i)[0]
	i.affect(m)
	i.note("%s", m.Name)
	return m
}

// handOver lets the next member in order lead; no member is affected.
func handOver(i *injection) {
	from := leader(i)[0]
	to := i.members.Others(from)[i.number%(count-1)]
	began := time.Now()
	must.Do(i.members.HandOver(i.ctx, from, to))
	i.note("%s to %s, answered after %v", from.Name, to.Name, time.Since(began).Round(time.Millisecond))
	// Among drawn faults another one may have taken over since.
	if !i.drawn() && leader(i)[0] != to {
		must.Do(fmt.Errorf("%s does not lead after MoveLeader", to.Name))
	}
}

func endLeader(i *injection) {
	m := i.affectOne(leader)
	i.atHealing(func() { i.start(m) })
	began := time.Now()
	must.Do(m.Stop())
	i.note("ended in %v", time.Since(began).Round(time.Millisecond))
}

func killed(choose selector) func(*injection) {
	return func(i *injection) {
		m := i.affectOne(choose)
		i.atHealing(func() { i.start(m) })
		m.Kill()
	}
}

// stopLength is how long a process is stopped: longer than every time-out.
const stopLength = 15 * time.Second

// stopped stops the process and wakes it: it does not know that time has passed.
func stopped(choose selector) func(*injection) {
	return func(i *injection) {
		m := i.affectOne(choose)
		must.Do(m.Pause())
		process.Pause(i.ctx, stopLength)
		must.Do(m.Resume())
	}
}

func emptied(choose selector) func(*injection) {
	return func(i *injection) {
		m := i.affectOne(choose)
		i.atHealing(func() {
			must.Do(m.Empty(i.ctx))
			began := time.Now()
			i.start(m)
			i.note("served %v after its start with nothing", time.Since(began).Round(time.Millisecond))
		})
		m.Kill()
	}
}

// fillMember leaves a member no room for a checkpoint, or for anything.
func fillMember(i *injection) {
	m := i.affectOne(anyMember)
	i.atHealing(func() { must.Do(cluster.FreeDisk(m.Data())) })
	must.Do(cluster.FillDisk(m.Data()))
}

// fillAndKill has the member begin with a full disk too; it may refuse to, and is started again when there is room.
func fillAndKill(i *injection) {
	fillMember(i)
	m := i.affected[0]
	i.atHealing(func() {
		if !m.Alive() {
			i.start(m)
		}
	})
	m.Kill()
	if err := m.Restart(); err != nil {
		i.note("it does not start: %s", logMessage(m.ExitReason()))
	}
}

// setClockOff moves one member's wall clock, to the past or the future; time that only goes forward is not touched.
func setClockOff(i *injection) {
	m := anyMember(i)[0]
	off := []time.Duration{-26 * time.Hour, 90 * time.Minute, 400 * 24 * time.Hour, -time.Minute}[i.number%4]
	i.note("%s by %v", m.Name, off)
	i.atHealing(func() { must.Do(m.Skew(0)) })
	must.Do(m.Skew(off))
}

// link is a kind of connection of a member.
type link struct {
	set func(*cluster.Member, cluster.Cut)
	// needed tells that a member cannot do without it.
	needed func(*injection, cluster.Cut) bool
}

var (
	// toPeer is a member's incoming peer connections; allPeers adds the outgoing ones. An etcd member needs them, a Meridian
	// member does not.
	toPeer      = link{func(m *cluster.Member, how cluster.Cut) { m.Cut(how) }, neededByEtcd}
	allPeers    = link{(*cluster.Member).Isolate, neededByEtcd}
	toJournal   = link{(*cluster.Member).CutJournal, always}
	fromClients = link{(*cluster.Member).CutClients, always}
)

func always(*injection, cluster.Cut) bool { return true }

func neededByEtcd(i *injection, how cluster.Cut) bool { return i.real && how != cluster.Slow }

// cut does something to a connection of the chosen members, and lets everything through again.
func cut(choose selector, l link, how cluster.Cut) func(*injection) {
	return func(i *injection) {
		for _, m := range choose(i) {
			if l.needed(i, how) {
				i.affect(m)
			}
			i.note("%s", m.Name)
			i.atHealing(func() { l.set(m, cluster.Through) })
			l.set(m, how)
		}
	}
}

// cutPair cuts two members from one another, in both directions.
func cutPair(i *injection) {
	one := anyMember(i)[0]
	other := i.members.Others(one)[i.number%(count-1)]
	i.note("%s and %s", one.Name, other.Name)
	set := func(how cluster.Cut) {
		one.Cut(how, other.Name)
		other.Cut(how, one.Name)
	}
	i.atHealing(func() { set(cluster.Through) })
	set(cluster.Swallowed)
}

// program is a binary and its additional arguments.
type program struct {
	name, binary string
	args         []string
}

// rolling are the faults of an upgrade: each member in turn becomes the other program, held at the level of the first,
// and the first again; then the other one for good, after which the first is refused if its level is lower.
func rolling(s settings) []fault {
	before, held, other := programs(s)
	all := []fault{faults[0]}
	add := func(name string, inject func(*injection)) {
		all = append(all, fault{name: name, goal: handOverGoal, inject: inject})
	}
	for _, to := range []program{held, before, other} {
		for n := range count {
			add(fmt.Sprintf("m%d becomes %s", n+1, to.name), func(i *injection) { i.exchange(i.members.Members[n], to) })
		}
	}
	if s.held != "" {
		add("the first program is refused", func(i *injection) { i.refused(i.members.Members[0], before, other) })
	}
	return all
}

// programs are the versions of a rolling upgrade: the old one, the new one held at the old level, and the new one.
func programs(s settings) (before, held, other program) {
	return program{"the first program", s.binary, strings.Fields(s.before)},
		program{"the other, held", s.roll, strings.Fields(s.held)},
		program{"the other, for good", s.roll, nil}
}

// exchange ends a member with SIGTERM, and another program takes its place at once.
func (i *injection) exchange(m *cluster.Member, to program) {
	if leader(i)[0] == m {
		i.note("the leader")
	}
	i.affect(m)
	began := time.Now()
	must.Do(m.Stop())
	i.note("ended in %v", time.Since(began).Round(time.Millisecond))
	m.Become(to.binary, to.args...)
	must.Do(m.Restart())
	i.note("served again after %v", time.Since(began).Round(time.Millisecond))
}

// refused lets a program come that is too old: it must end and say why, and no other member may notice.
func (i *injection) refused(m *cluster.Member, old, good program) {
	i.affect(m)
	must.Do(m.Stop())
	m.Become(old.binary, old.args...)
	start := func() {
		if err := m.Restart(); err == nil {
			must.Do(errors.New(old.name + " serves in a cluster that has gone beyond it"))
		}
	}
	start()
	// An earlier release takes the folder `member` for an etcd's, and so gets to the journal only with an empty directory.
	if strings.Contains(m.LogTail(1), "of an etcd") {
		must.Do(m.Empty(i.ctx))
		start()
	}
	why := refusal(m.LogTail(5))
	if why == "" {
		must.Do(fmt.Errorf("%s ended, and does not say that it is too old:\n%s", old.name, m.LogTail(5)))
	}
	i.note("it says: %s", why)
	i.atHealing(func() {
		m.Become(good.binary, good.args...)
		must.Do(m.Restart())
	})
}

// refusal is the last line of a log that says that its program is too old, or held below its cluster; empty if none does.
func refusal(log string) (why string) {
	for line := range strings.Lines(log) {
		if slices.ContainsFunc([]string{"newer version", "takes level"},
			func(words string) bool { return strings.Contains(line, words) }) {
			why = logMessage(line)
		}
	}
	return why
}

// logMessage extracts the error text of a log line.
func logMessage(line string) string {
	line = strings.TrimSpace(line)
	if _, text, ok := strings.Cut(line, `"error":"`); ok {
		line, _, _ = strings.Cut(text, `"`)
	}
	return line
}
