package pods

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/must"
	"conformance/harness/process"
)

// A kubelet waits from ten seconds to five minutes before a restart. These are shorter, to keep judges short.
const (
	firstBackOff   = 500 * time.Millisecond
	longestBackOff = 5 * time.Second
)

// container starts one container's process again and again, and probes it.
type container struct {
	pod    *Pod
	spec   corev1.Container
	policy corev1.RestartPolicy

	mu    sync.Mutex
	state State
	// process is the last one started, and alive is cancelled when it has ended.
	process *os.Process
	alive   context.Context
}

func (p *Pod) newContainer(spec corev1.Container, policy corev1.RestartPolicy) (*container, error) {
	if _, err := p.plan(spec); err != nil {
		return nil, fmt.Errorf("container %s: %w", spec.Name, err)
	}
	for _, probe := range []*corev1.Probe{spec.StartupProbe, spec.ReadinessProbe, spec.LivenessProbe} {
		if probe != nil && probe.HTTPGet == nil && probe.TCPSocket == nil && probe.Exec == nil {
			return nil, errors.New("the stand-in does not support gRPC probes")
		}
	}
	if spec.Lifecycle != nil && spec.Lifecycle.PostStart != nil {
		return nil, errors.New("the stand-in does not support postStart")
	}
	return &container{pod: p, spec: spec, policy: policy, state: State{Name: spec.Name, Log: filepath.Join(p.folder, spec.Name+".log")}}, nil
}

func (c *container) current() State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

func (c *container) update(change func(*State)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.state)
}

func (c *container) isSidecar() bool { return c.spec.RestartPolicy != nil }

func (c *container) letsNextStart() bool {
	state := c.current()
	if c.isSidecar() {
		return state.Started
	}
	return state.Finished && state.ExitCode == 0
}

func (c *container) run() {
	defer c.update(func(s *State) { s.Finished = true })
	for backOff := firstBackOff; c.pod.ending.Err() == nil; backOff = min(2*backOff, longestBackOff) {
		code, err := c.runOnce()
		if err != nil {
			c.note("cannot start the container: %v", err)
			code = cannotStart
		}
		c.update(func(s *State) {
			*s = State{Name: s.Name, Log: s.Log, Exits: s.Exits + 1, ExitCode: code}
		})

		if c.policy == corev1.RestartPolicyNever || c.policy == corev1.RestartPolicyOnFailure && code == 0 {
			return
		}
		process.Pause(c.pod.ending, backOff)
	}
}

// runOnce returns the exit code.
func (c *container) runOnce() (code int, err error) {
	defer must.Return(&err)
	log := must.Get(c.openLog())
	defer log.Close()
	command := must.Get(c.command(context.Background(), c.spec))
	command.Stdout, command.Stderr = log, log

	alive, ended := context.WithCancel(context.Background())
	defer ended()
	must.Do(c.start(command, alive))

	var probing sync.WaitGroup
	probing.Go(func() { c.probe(alive) })
	_ = command.Wait()
	ended()
	probing.Wait()

	if status := command.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		return 128 + int(status.Signal()), nil
	}
	return command.ProcessState.ExitCode(), nil
}

// start holds the lock, so that a pod that is ending either sees the process or prevents it.
func (c *container) start(command *exec.Cmd, alive context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pod.ending.Err() != nil {
		return errors.New("the pod is ending")
	}
	if err := command.Start(); err != nil {
		return err
	}
	c.process = command.Process
	c.alive = alive
	c.state.Running = true
	return nil
}

// command prepares the launcher. The program that it becomes has process id 1, as in a container.
func (c *container) command(ctx context.Context, spec corev1.Container) (command *exec.Cmd, err error) {
	defer must.Return(&err)
	command = exec.CommandContext(ctx, "/proc/self/exe")
	command.Args = []string{launcher}
	command.Stdin = bytes.NewReader(must.Get(json.Marshal(must.Get(c.pod.plan(spec)))))
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS | syscall.CLONE_NEWPID}
	return command, nil
}

// stop runs preStop, sends SIGTERM, and kills the process when grace ends.
func (c *container) stop(grace context.Context) {
	c.mu.Lock()
	running, alive := c.process, c.alive
	c.mu.Unlock()
	if running == nil || alive.Err() != nil {
		return
	}

	if hook := or(c.spec.Lifecycle, corev1.Lifecycle{}).PreStop; hook != nil {
		if hook.Sleep != nil {
			process.Pause(grace, time.Duration(hook.Sleep.Seconds)*time.Second)
		} else if err := c.act(grace, corev1.ProbeHandler{Exec: hook.Exec, HTTPGet: hook.HTTPGet}); err != nil {
			c.note("preStop failed: %v", err)
		}
	}

	_ = running.Signal(syscall.SIGTERM)
	select {
	case <-alive.Done():
	case <-grace.Done():
		c.note("killed after the grace period")
		_ = running.Kill()
	}
}

func (c *container) kill() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process != nil {
		_ = c.process.Kill()
	}
}

func (c *container) openLog() (*os.File, error) {
	return os.OpenFile(c.current().Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
}

// note adds to the log what a kubelet would report as an event.
func (c *container) note(format string, values ...any) {
	if log, err := c.openLog(); err == nil {
		defer log.Close()
		fmt.Fprintf(log, "kubelet: "+format+"\n", values...)
	}
}
