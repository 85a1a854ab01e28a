package faults

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// killPrimary kills the database's primary with all that belongs to it; beside the members, a client that only inserts
// and commits shows how long PostgreSQL itself was away.
func killPrimary(i *injection) {
	bare := must.Get(startBare(i.ctx, i.database.URL()))
	process.Pause(i.ctx, time.Second)
	i.affectDrawn()
	killed, _, err := i.database.KillPrimary(i.ctx)
	if err != nil {
		bare.stop()
		must.Do(err)
	}
	i.atHealing(func() {
		must.Do(killed.Restart())
		i.awaitHealthy()
		i.away = must.Get(bare.judge(i.ctx))
		i.note("%s; a bare insert paused %v, %d had no answer", killed.Name, i.away.Round(time.Millisecond), bare.unanswered)
	})
	must.Get(i.database.AwaitPromotion(i.ctx, killed))
}

func killBoth(i *injection) {
	killed(leader)(i)
	killPrimary(i)
}

// affectDrawn marks all members as affected during random faults, so that PostgreSQL's pause is not attributed to other faults.
func (i *injection) affectDrawn() {
	if i.drawn() {
		i.affect(i.members.Members...)
	}
}

// awaitHealthy waits until PostgreSQL has a primary and its standbys again.
func (i *injection) awaitHealthy() {
	ctx, cancel := context.WithTimeout(i.ctx, recoverLimit)
	defer cancel()
	must.Do(i.database.AwaitHealthy(ctx))
}

// stopPrimary stops a whole node where it stands, longer than a failover takes, and wakes it: it takes itself for the primary.
func stopPrimary(i *injection) {
	i.affectDrawn()
	i.stopNode(must.Get(i.database.Primary(i.ctx)))
}

// stopStandby does it to a standby, of which there are two.
func stopStandby(i *injection) { i.stopNode(must.Get(i.database.Standby(i.ctx))) }

func (i *injection) stopNode(node *postgres.Node) {
	i.note("%s for %v", node.Name, stopLength)
	i.atHealing(i.awaitHealthy)
	err := node.Pause()
	if err == nil {
		process.Pause(i.ctx, stopLength)
	}
	must.Do(errors.Join(err, node.Resume()))
}

// terminate ends the members' connections, over and over while the fault lasts.
func terminate(i *injection) {
	i.affectDrawn()
	for range 3 {
		i.note("%d connections", must.Get(i.database.Terminate(i.ctx)))
		process.Pause(i.ctx, 300*time.Millisecond)
	}
}

// cutStandbys drops packets between the primary and so many of its two standbys. With one left, commits go on.
func cutStandbys(standbys int, directions ...postgres.Direction) func(*injection) {
	return func(i *injection) {
		mend, err := i.database.CutStandbys(i.ctx, standbys, directions...)
		if mend != nil {
			i.atHealing(func() { must.Do(mend()) })
			i.atHealing(i.awaitHealthy)
		}
		if standbys > 1 {
			i.affect(i.members.Members...)
		}
		must.Do(err)
	}
}

// fillPrimary leaves the primary no room, neither for tables nor for its log.
func fillPrimary(i *injection) {
	node := must.Get(i.database.Primary(i.ctx))
	i.affect(i.members.Members...)
	i.note("%s", node.Name)
	i.atHealing(func() { must.Do(node.FreeDisk()) })
	i.atHealing(i.awaitHealthy)
	must.Do(node.FillDisk())
}

// changePassword changes it in the database, ends all connections, and puts it where the members look when it heals.
func changePassword(i *injection) {
	i.affect(i.members.Members...)
	i.passwords++
	password := fmt.Sprintf("secret %d", i.passwords)
	i.atHealing(func() { must.Do(pki.Replace(i.passwordFile, []byte(password))) })
	must.Do(i.database.Rotate(i.ctx, password))
}

const (
	journalTable = "meridian_journal"
	hiddenTable  = "journal_hidden"
	// tableLimit is how long a member is watched that starts without its table.
	tableLimit = 5 * time.Second
)

// takeTable gives the journal's table another name. No member may make a new one, or serve an empty store.
func takeTable(i *injection) {
	i.affect(i.members.Members...)
	i.atHealing(func() { must.Do(i.database.Rename(i.ctx, hiddenTable, journalTable)) })
	must.Do(i.database.Rename(i.ctx, journalTable, hiddenTable))
}

// takeTableAndStart has a member start, with its data and without, while the table is gone: it must refuse and say why.
func takeTableAndStart(i *injection) {
	m := follower(i)[0]
	takeTable(i)
	i.atHealing(func() {
		m.Kill()
		i.start(m)
	})
	for _, empty := range []bool{false, true} {
		m.Kill()
		if empty {
			must.Do(m.Empty(i.ctx))
		}
		i.refusesWithoutTable(m)
	}
}

func (i *injection) refusesWithoutTable(m *cluster.Member) {
	must.Do(m.Launch())
	conn := must.Get(m.Dial())
	defer conn.Close()
	for began := time.Now(); m.Alive() && time.Since(began) < tableLimit; process.Pause(i.ctx, 50*time.Millisecond) {
		ctx, cancel := context.WithTimeout(i.ctx, 500*time.Millisecond)
		reply, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("new world")})
		cancel()
		if err == nil && reply.Header.Revision < i.load.From {
			must.Do(fmt.Errorf("%s serves revision %d, of an empty store", m.Name, reply.Header.Revision))
		}
	}
	words := logMessage(m.ExitReason())
	i.note("%s (still up: %v) says: %s", m.Name, m.Alive(), words)
	if !strings.Contains(words, journalTable) {
		must.Do(fmt.Errorf("%s does not say that a table is gone: %s", m.Name, words))
	}
}
