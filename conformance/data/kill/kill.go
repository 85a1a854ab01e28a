// Package kill sends SIGKILL to a server at random moments under load, restarts it, and checks all responses against one
// history. The area disk instead makes the data directory's disk fill up, become read-only and fail.
package kill

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/cluster"
	"conformance/harness/load"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// judge has a cluster of one member, and load on it.
type judge struct {
	ctx      context.Context
	meridian string
	cluster  *cluster.Cluster
	member   *cluster.Member
	session  *load.Session
	random   *rand.Rand
	// longest is the longest load before a kill.
	longest time.Duration
	kills   int
	// spoil, in tests, changes the data of the killed server.
	spoil func()
}

// Main is the area kill.
func Main(ctx context.Context) error {
	rounds := flag.Int("rounds", 100, "how often the server is killed")
	return Rounds(ctx, options.Parse(map[string]string{"rounds": "15"}), *rounds)
}

// Rounds kills a server so many times; args are more of its arguments.
func Rounds(ctx context.Context, common options.Common, rounds int, args ...string) (err error) {
	defer must.Return(&err)
	fmt.Printf("seed %d: %d rounds\n", common.Seed, rounds)
	j := newJudge(ctx, common, cluster.Options{Args: args}, 0)
	err = must.Try(func() {
		for round := 1; round <= rounds; round++ {
			j.round()
			if round%10 == 0 {
				fmt.Printf("round %d: %d kills, %v\n", round, j.kills, j.session.Tally)
			}
		}
		must.Do(j.session.Conclude(ctx))
	})
	if err != nil {
		return fmt.Errorf("after %d kills: %w\nthe data is kept in %s", j.kills, err, j.cluster.Halt())
	}
	fmt.Printf("%d kills, %v\nnothing was lost, changed or invented\n", j.kills, j.session.Tally)
	return j.cluster.Stop()
}

// newJudge starts the member.
func newJudge(ctx context.Context, common options.Common, o cluster.Options, padding int) *judge {
	o.Binary, o.Count = common.Meridian, 1
	c := must.Get(cluster.Start(o))
	return &judge{ctx: ctx, meridian: common.Meridian, cluster: c, member: c.Members[0], longest: 900 * time.Millisecond,
		random: rand.New(rand.NewPCG(common.Seed, 0)), session: must.Get(load.NewSession(ctx, c, common.Seed, 8, padding))}
}

// round loads, kills, restarts and checks, once.
func (j *judge) round() {
	j.checkOperations(func(l *load.Load) {
		process.Pause(j.ctx, 50*time.Millisecond+time.Duration(j.random.Int64N(int64(j.longest))))
		j.kill()
		if j.spoil != nil {
			j.spoil()
		}
		// In every fifth round it is killed again while it starts.
		if j.random.IntN(5) == 0 {
			must.Do(j.member.Launch())
			process.Pause(j.ctx, time.Duration(j.random.Int64N(int64(200*time.Millisecond))))
			j.kill()
		}
		must.Do(j.member.Restart())
		must.Do(l.AwaitService(j.ctx, j.cluster.Members))
	})
	if j.random.IntN(4) == 0 {
		j.checkHashes()
	}
}

func (j *judge) kill() {
	j.member.Kill()
	j.kills++
}

// checkOperations has load while something happens, and judges every answer.
func (j *judge) checkOperations(happen func(*load.Load)) {
	must.Get(j.session.Run(j.ctx, func(l *load.Load) error { return must.Try(func() { happen(l) }) }))
}

// checkHashes kills an idle server, compares its state before and after, then compacts all history.
func (j *judge) checkHashes() {
	conn := must.Get(j.member.Dial())
	defer conn.Close()
	// History may be compacted to its very end, where an etcd that was restarted has no hash.
	must.Get(pb.NewKVClient(conn).Put(j.ctx, &pb.PutRequest{Key: []byte("ballast/hashed")}, grpc.WaitForReady(true)))
	hash := func(revision int64) *pb.HashKVResponse {
		return must.Get(pb.NewMaintenanceClient(conn).HashKV(j.ctx, &pb.HashKVRequest{Revision: revision}, grpc.WaitForReady(true)))
	}
	before := hash(0)
	j.kill()
	must.Do(j.member.Restart())
	after := hash(before.HashRevision)
	if after.Hash != before.Hash || after.CompactRevision != before.CompactRevision {
		must.Do(fmt.Errorf("the hash before a kill was %v, then %v", before, after))
	}
	must.Do(j.session.Compact(j.ctx))
}
