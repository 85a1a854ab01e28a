package pods

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/process"
)

// State is what is known of a container.
type State struct {
	Name string
	// Started and Ready are the verdicts of the startup and the readiness probe on the running process.
	Running, Started, Ready bool
	// Exits counts how often the process has ended, and ExitCode is the last code.
	Exits, ExitCode int
	// Finished means that it will not be started again.
	Finished bool
	// Log is the file with the output of all its runs.
	Log string
}

// Containers returns the states of the containers, without the init containers.
func (p *Pod) Containers() []State {
	var states []State
	for _, c := range p.regular {
		states = append(states, c.current())
	}
	return states
}

// Ready is the pod's condition of that name.
func (p *Pod) Ready() bool {
	for _, c := range p.initial {
		if c.isSidecar() && !c.current().Ready {
			return false
		}
	}
	return !slices.ContainsFunc(p.Containers(), func(s State) bool { return !s.Ready })
}

// Phase is the pod's phase.
func (p *Pod) Phase() corev1.PodPhase {
	for _, c := range p.initial {
		if state := c.current(); !c.isSidecar() && state.Finished && state.ExitCode != 0 {
			return corev1.PodFailed
		}
	}

	phase := corev1.PodSucceeded
	for _, state := range p.Containers() {
		switch {
		case !state.Running && state.Exits == 0:
			return corev1.PodPending
		case !state.Finished:
			return corev1.PodRunning
		case state.ExitCode != 0:
			phase = corev1.PodFailed
		}
	}
	return phase
}

// AwaitReady waits until the pod is ready. The error has the end of its output.
func (p *Pod) AwaitReady(ctx context.Context) error {
	err := process.Await(ctx, time.Minute, "pod "+p.Manifest.Name+" to be ready", func(context.Context) (bool, string) { return p.Ready(), "" })
	if err != nil {
		return fmt.Errorf("%w\n%s", err, p.Tail(10))
	}
	return nil
}

// Output is all that the pod's containers have written.
func (p *Pod) Output() string {
	var all strings.Builder
	for _, c := range slices.Concat(p.initial, p.regular) {
		text, _ := os.ReadFile(c.current().Log)
		all.Write(text)
	}
	return all.String()
}

// Tail is the last lines of each container's output.
func (p *Pod) Tail(lines int) string {
	var all strings.Builder
	for _, c := range slices.Concat(p.initial, p.regular) {
		state := c.current()
		fmt.Fprintf(&all, "--- %s/%s (ready: %v, exits: %d)\n%s\n", p.Manifest.Name, state.Name, state.Ready, state.Exits, process.Tail(state.Log, lines))
	}
	return all.String()
}
