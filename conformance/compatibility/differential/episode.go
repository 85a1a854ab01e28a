package differential

import (
	"fmt"
	"iter"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/beside"
	"conformance/harness/cluster"
)

// Targets are the two servers to compare.
type Targets struct {
	Programs [2]cluster.ServerOptions
	// Args are more arguments for both.
	Args []string
	// Journal is a database in which the judged server is so many Members; each start is a cluster of its own there.
	Journal string
	Members int
	// Mix selects the kinds of request in an episode.
	Mix Mix
	// Tamper and TamperWatch, in tests, falsify responses of the judged server.
	Tamper      func(Step, *Outcome)
	TamperWatch func(*pb.WatchResponse) *pb.WatchResponse
}

// Mix selects the kinds of request that are generated besides the basic ones.
type Mix struct {
	// Auth turns authentication on and lets several users ask.
	Auth bool
	// Services is how often Lock and Election calls are drawn.
	Services int
	// Gateway is the percentage of requests that go as JSON over HTTP.
	Gateway int
	// Members is how many members a request may go to, if there are several.
	Members int
}

// start runs fresh servers; the arguments are for both.
func (t Targets) start(args ...string) (*Pair, error) {
	args = slices.Concat(t.Args, args)
	if t.Journal != "" {
		members, etcd, err := t.startMembers(args)
		remove := func() {
			beside.Servers{etcd}.Remove()
			if members != nil {
				_ = members.Stop()
			}
		}
		if err != nil {
			remove()
			return nil, err
		}
		return t.connect(remove, []*cluster.Server{etcd}, servers(members))
	}
	servers, err := beside.Start(t.Programs, args...)
	if err != nil {
		return nil, err
	}
	return t.connect(servers.Remove, servers[:1], servers[1:])
}

func (t Targets) connect(remove func(), etcd, judged []*cluster.Server) (*Pair, error) {
	want, err := newSide(etcd)
	if err != nil {
		remove()
		return nil, err
	}
	got, err := newSide(judged)
	if err == nil {
		err = got.nameLike(want)
	}
	if err != nil {
		remove()
		return nil, err
	}
	got.tamper, got.tamperWatch = t.Tamper, t.TamperWatch
	return newPair(want, got, remove), nil
}

// Result is how an episode or a repeated script ended.
type Result struct {
	// Script holds the requests up to the first difference.
	Script []Step
	// Diffs are the differences found at its end; none is success.
	Diffs []Diff
	// Pair has the counts.
	*Pair
}

// runEpisode draws and asks requests until one is answered differently.
func (t Targets) runEpisode(seed uint64, episode, requests int) (Result, error) {
	return t.runSteps(func(pair *Pair) iter.Seq[Step] {
		g := newGenerator(seed, episode, pair, t.Mix)
		return func(yield func(Step) bool) {
			for range requests {
				if !yield(g.next()) {
					return
				}
			}
		}
	})
}

// runScript asks a fixed script.
func (t Targets) runScript(script []Step) (Result, error) {
	return t.runSteps(func(*Pair) iter.Seq[Step] { return slices.Values(script) })
}

// runSteps asks steps of fresh servers, until one is answered differently.
func (t Targets) runSteps(steps func(*Pair) iter.Seq[Step]) (Result, error) {
	pair, err := t.start()
	if err != nil {
		return Result{}, err
	}
	defer pair.close()
	result := Result{Pair: pair}
	for step := range steps(pair) {
		result.Script = append(result.Script, step)
		if result.Diffs = pair.do(step); len(result.Diffs) == 0 {
			continue
		}
		if words := pair.referenceEnded(); words != "" {
			fmt.Printf("etcd has ended by itself, and the episode with it: %.400s\n", words)
			result.Diffs = nil
		}
		return result, nil
	}
	result.Diffs = pair.finish()
	return result, nil
}

// referenceEnded is why etcd has ended by itself, if it has: that is no response to compare with.
func (p *Pair) referenceEnded() string {
	if p.sides[0].revisionNow() > 0 {
		return ""
	}
	server := p.sides[0].members[0].server
	select {
	case <-server.Process().Done():
		return server.ExitReason()
	case <-time.After(requestLimit):
		return ""
	}
}

// shrink drops steps of a failing script, by halves and then singly, as long as the same field
// of the same method still differs on fresh servers. It gives up improving after the limit.
func (t Targets) shrink(failing Result, limit time.Duration) Result {
	deadline := time.Now().Add(limit)
	best := failing
	try := func(script []Step) bool {
		if len(script) == 0 || time.Now().After(deadline) {
			return false
		}
		result, err := t.runScript(script)
		if err != nil || len(result.Diffs) == 0 || result.Diffs[0].signature() != failing.Diffs[0].signature() {
			return false
		}
		best = result
		return true
	}
	// Most failures depend only on the last steps.
	for last := 1; last < len(failing.Script) && !try(failing.Script[len(failing.Script)-last:]); last *= 4 {
	}
	for size := len(best.Script); ; {
		size = max(1, size/2)
		dropped := false
		// Without each run of so many steps, from the end to the start.
		for end := len(best.Script); end > 0; end = min(end-size, len(best.Script)) {
			dropped = try(slices.Concat(best.Script[:max(0, end-size)], best.Script[end:])) || dropped
		}
		if size == 1 && !dropped || time.Now().After(deadline) {
			return best
		}
	}
}
