package inputs

import (
	"context"
	"fmt"
	"slices"
	"syscall"
)

// signals are sent to a server as scripts for log rotation and supervisors do.
func signals() []input {
	send := func(all ...syscall.Signal) func(context.Context, *sandbox) (string, error) {
		return func(ctx context.Context, p *sandbox) (string, error) {
			for _, signal := range all {
				if err := p.server.Signal(signal); err != nil {
					return "", err
				}
				// The signal is delivered before the server responds.
				if _, err := p.page(ctx, "GET", "/version", ""); err != nil {
					return fmt.Sprintf("ends with signal %d", signal), nil
				}
			}
			return "goes on", nil
		}
	}
	ignored := []syscall.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGPIPE, syscall.SIGALRM, syscall.SIGCHLD, syscall.SIGCONT,
		syscall.SIGURG, syscall.SIGXCPU, syscall.SIGXFSZ, syscall.SIGVTALRM, syscall.SIGPROF, syscall.SIGWINCH, syscall.SIGIO, syscall.SIGPWR}
	realTime := []syscall.Signal{35, 36, 50, 64}
	return []input{
		{name: "signals: those that mean nothing to a server", look: send(slices.Concat(ignored, realTime)...)},
		{name: "signals: SIGHUP", look: send(syscall.SIGHUP), better: "goes on"},
	}
}
