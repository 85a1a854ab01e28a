package journals

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
)

// killBytes makes the copy last long enough for a kill to hit it.
const killBytes = 1e6

// moment is a step of a move, known by a line that the command prints or the leader logs.
type moment struct {
	name  string
	words string
	// isLogged says that the line is the leader's.
	isLogged bool
}

var (
	checked = moment{"after the members' check", " reaches ", false}
	copying = moment{"during the copy", "gets every entry", false}
	sealed  = moment{"after the seal", "the journal has moved", true}
)

// kills ends the leader with SIGKILL during each kind of move: out of a file, into one, and between shared journals.
func (r *run) kills() {
	s := r.newStore("kills", killBytes)
	defer s.close()

	// The kills of a quick run follow their line at once. Those of a full run also spread over the steps between the lines.
	spreads := []time.Duration{0}
	if !r.Quick {
		spreads = append(spreads, 20*time.Millisecond, 100*time.Millisecond, 400*time.Millisecond)
	}
	for _, spread := range spreads {
		for _, at := range []moment{copying, sealed} {
			s.interrupt(r.newDatabase(), at, spread)
			s.interrupt(file, at, spread)
		}
	}

	s.moveUnderLoad(r.newDatabase())
	s.join("m2")
	for _, spread := range spreads {
		for _, at := range []moment{checked, copying, sealed} {
			s.interrupt(r.newDatabase(), at, spread)
		}
	}
	s.moveUnderLoad(r.newDatabase())
	s.checkArchive(s.checkWhole())
}

func (s *store) moveUnderLoad(to journal) {
	s.load.start(s.ctx, s.members...)
	defer s.load.cancel()
	s.move(to)
	s.load.stop()
}

// interrupt kills the leader up to spread after a moment of a move, and starts it with the flags that it always had. The store must
// be whole in one of the two journals. If that is the old one, the same move must then succeed.
func (s *store) interrupt(to journal, at moment, spread time.Duration) {
	from, leader := s.at, s.leader()
	s.load.start(s.ctx, s.members...)
	defer s.load.cancel()

	output := filepath.Join(s.dir, "move.log")
	must.Do(os.WriteFile(output, nil, 0o644))
	source := output
	if at.isLogged {
		source = leader.LogPath()
	}
	earlier := len(must.Get(os.ReadFile(source)))
	command := must.Get(process.Start(process.Spec{Binary: s.Meridian, Args: s.moveArguments(to), Log: output}))
	defer command.Kill()

	must.Do(process.Await(s.ctx, time.Minute, fmt.Sprintf("the line %q", at.words), func(context.Context) (bool, string) {
		hasEnded := !command.Alive()
		isThere := bytes.Contains(must.Get(os.ReadFile(source))[earlier:], []byte(at.words))
		expect(isThere || !hasEnded, "the move ended without the line %q: %s", at.words, process.Tail(output, 10))
		return isThere, ""
	}, leader.Process()))
	process.Pause(s.ctx, time.Duration(s.random.Float64()*float64(spread)))
	s.load.mayFail.Store(true)
	leader.Kill()
	s.load.stop()

	s.start(leader)
	if s.place(leader) == to.place() {
		s.at = to
	}
	expect(at != sealed || s.at == to, "%s is back in %s, which is sealed", leader.name, s.place(leader))
	s.checkWhole()

	if s.at == to {
		fmt.Printf("  %s to %s, killed %s: whole in the new journal\n", from.kind, to.kind, at.name)
		return
	}
	fmt.Printf("  %s to %s, killed %s: whole in the old journal\n", from.kind, to.kind, at.name)
	s.moveUnderLoad(to)
}
