package imports

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"conformance/harness/must"
	"conformance/harness/process"
)

// importer runs `meridian import` between one source and one store. What the command prints is shown as progress.
type importer struct {
	*stage
	// flags name the source and the store, and give the credentials for both.
	flags []string
}

// follow starts the command without --cut-over, and returns once it has caught up.
func (i importer) follow() *process.Process {
	var said transcript
	follower := must.Get(process.Start(process.Spec{Name: "meridian import", Binary: i.Meridian,
		Args: append([]string{"import"}, i.flags...), Output: io.MultiWriter(os.Stderr, &said)}))
	i.atEnd(follower.Kill)

	must.Do(i.await("the import to catch up", func() error {
		return expect(strings.Contains(said.String(), "ready for --cut-over"), "it has said:\n%s", said.String())
	}, follower))
	return follower
}

// cutOver runs the command with --cut-over to its end. An error has its output.
func (i importer) cutOver(extra ...string) error {
	var said transcript
	command := process.Command(i.ctx, i.Meridian, slices.Concat([]string{"import", "--cut-over"}, i.flags, extra)...)
	command.Stdout = io.MultiWriter(os.Stderr, &said)
	command.Stderr = command.Stdout
	if err := command.Run(); err != nil {
		return fmt.Errorf("meridian import --cut-over: %w\n%s", err, said.String())
	}
	return nil
}

// killCommand is a shell command that kills children of this program, and returns when they are gone.
func killCommand(victims ...*process.Process) string {
	var pids string
	for _, victim := range victims {
		pids += fmt.Sprint(" ", victim.PID())
	}
	return fmt.Sprintf("kill -9%s && for p in%[1]s; do while kill -0 $p 2>/dev/null; do sleep 0.005; done; done", pids)
}

// transcript is the output of a program, which can be read while the program runs.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (t *transcript) Write(text []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(text)
}

func (t *transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}
