// Package process starts every program that a judge or a benchmark needs, keeps its output, and ends it. No child outlives
// the program that started it, and none contacts the cloud's metadata address.
package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// isolated keeps Microsoft's Azure library from contacting the metadata address.
const isolated = "COSMOS_DISABLE_IMDS=1"

// noIdentity is the environment of a child while no emulator offers a managed identity. Without both variables the library would ask
// the metadata address for a token, whatever isolated says. With these it fails at once, because the endpoint is no URL.
var noIdentity = []string{"IDENTITY_ENDPOINT=none", "IDENTITY_HEADER=none"}

// Spec describes a process to start. Only Binary is required.
type Spec struct {
	// Name is used in messages; the binary's own if empty.
	Name   string
	Binary string
	Args   []string
	// Env is added to the environment of this program.
	Env []string
	// Dir is the working directory.
	Dir string
	// Log is the file to which the output is appended; it is discarded if empty.
	Log string
	// Output takes the output instead, if it is set; Log is then where it goes on to.
	Output io.Writer
	// User, if set, is the user that the process runs as.
	User *syscall.Credential
	// Orphaned is the signal that the process receives if this program dies; SIGKILL if zero.
	Orphaned syscall.Signal
}

// Process is one child in a process group of its own.
type Process struct {
	Name string
	Log  string

	command  *exec.Cmd
	done     chan struct{}
	stopping atomic.Bool
}

// Start starts a child and does not wait for it.
func Start(spec Spec) (*Process, error) {
	command := Command(context.Background(), spec.Binary, spec.Args...)
	command.Dir = spec.Dir
	command.Env = append(command.Env, spec.Env...)
	if spec.Orphaned == 0 {
		spec.Orphaned = syscall.SIGKILL
	}
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: spec.Orphaned, Credential: spec.User}
	if spec.Name == "" {
		spec.Name = filepath.Base(spec.Binary)
	}
	if spec.Log != "" {
		log, err := os.OpenFile(spec.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return nil, err
		}
		defer log.Close()
		command.Stdout, command.Stderr = log, log
	}
	if spec.Output != nil {
		command.Stdout, command.Stderr = spec.Output, spec.Output
	}
	if err := command.Start(); err != nil {
		return nil, fmt.Errorf("cannot start %s: %w", spec.Name, err)
	}
	p := &Process{Name: spec.Name, Log: spec.Log, command: command, done: make(chan struct{})}
	note(p)
	go func() {
		// ProcessState tells how it ended.
		_ = command.Wait()
		keepTail(p)
		close(p.done)
	}()
	return p, nil
}

// Command prepares a program that runs to its end, in the environment that all children have.
func Command(ctx context.Context, binary string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, binary, args...)
	// Of two values for a variable, the later counts.
	command.Env = slices.Concat(noIdentity, os.Environ(), []string{isolated})
	return command
}

// Run runs a program and returns its output, which an error includes too.
func Run(ctx context.Context, binary string, args ...string) (string, error) {
	output, err := Command(ctx, binary, args...).CombinedOutput()
	if err != nil {
		return string(output), fmt.Errorf("%s %s: %w\n%s", binary, strings.Join(args, " "), err, output)
	}
	return string(output), nil
}

// PID is the process's id.
func (p *Process) PID() int { return p.command.Process.Pid }

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Alive tells whether the process still runs. It may be asked of nil.
func (p *Process) Alive() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Failure describes an unexpected exit. It is empty while the process runs.
func (p *Process) Failure() string {
	if p == nil || p.Alive() || p.stopping.Load() {
		return ""
	}
	return fmt.Sprintf("%s ended by itself (%s), see %s", p.Name, p.command.ProcessState, p.Log)
}

// Signal sends a signal to the process and its children.
func (p *Process) Signal(signal syscall.Signal) error {
	err := syscall.Kill(-p.PID(), signal)
	if errors.Is(err, syscall.ESRCH) && !p.Alive() {
		return nil
	}
	return err
}

// Kill sends SIGKILL and waits for the end. It may be asked of nil.
func (p *Process) Kill() {
	if p == nil {
		return
	}
	p.stopping.Store(true)
	if p.Alive() {
		_ = p.Signal(syscall.SIGKILL)
	}
	<-p.done
}

// Stop sends SIGTERM and waits. The error says that the process had to be killed after the limit, or its exit code.
func (p *Process) Stop(limit time.Duration) error {
	p.stopping.Store(true)
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.done:
	case <-time.After(limit):
		p.Kill()
		return fmt.Errorf("%s did not end within %v of SIGTERM", p.Name, limit)
	}
	state := p.command.ProcessState
	// etcd sends the signal to itself after a clean shutdown.
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signal() == syscall.SIGTERM || state.Success() {
		return nil
	}
	return fmt.Errorf("%s: %s", p.Name, state)
}

// Tail returns the last lines of a log file.
func Tail(path string, lines int) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

const (
	tailLines   = 10
	reportsKept = 16
)

// journal holds the newest processes, one for each log file, for Report.
var journal struct {
	sync.Mutex
	started []*Process
	tails   map[string]string
}

func note(p *Process) {
	journal.Lock()
	defer journal.Unlock()
	journal.started = slices.DeleteFunc(journal.started, func(old *Process) bool { return old.Log == p.Log })
	journal.started = append(journal.started, p)
	if len(journal.started) > reportsKept {
		delete(journal.tails, journal.started[0].Log)
		journal.started = journal.started[1:]
	}
}

// keepTail remembers how the log ends, since its directory may be deleted before a failure is reported.
func keepTail(p *Process) {
	if p.Log == "" {
		return
	}
	tail := Tail(p.Log, tailLines)
	journal.Lock()
	defer journal.Unlock()
	if journal.tails == nil {
		journal.tails = map[string]string{}
	}
	journal.tails[p.Log] = tail
}

// Report is the state and the last log lines of the processes that were started last.
func Report() string {
	journal.Lock()
	defer journal.Unlock()
	var text strings.Builder
	for _, p := range journal.started {
		if p.Log == "" {
			continue
		}
		state, tail := "ended: "+fmt.Sprint(p.command.ProcessState), journal.tails[p.Log]
		if p.Alive() {
			state, tail = "runs", Tail(p.Log, tailLines)
		}
		fmt.Fprintf(&text, "--- %s (%s), %s\n%s\n", p.Name, state, p.Log, tail)
	}
	return text.String()
}
