package storm

import (
	"context"
	"encoding/json"
	"io"
	"os"

	"conformance/harness/must"
	"conformance/harness/process"
)

// apartVariable is set for a judge that only plays the greedy tenant on its standard input.
const apartVariable = "STORM_GREEDY_TENANT"

// runApart is run in a child process, which ends with its input.
//
// The judge's proxies carry all traffic between the hosts and to their database. In one process with the thousands of goroutines
// of a flood, they stand still for seconds, and so do all hosts.
func (g greedyTenant) runApart(ctx context.Context) {
	child := process.Command(context.Background(), must.Get(os.Executable()), "storm", "-installed")
	child.Env = append(child.Env, apartVariable+"=1")
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	input := must.Get(child.StdinPipe())
	must.Do(child.Start())

	must.Do(json.NewEncoder(input).Encode(g))
	context.AfterFunc(ctx, func() { input.Close() })
	must.Do(child.Wait())
}

// runAsChild is the other end of runApart. It ends the process, which has no verdict of its own to print.
func runAsChild(ctx context.Context) {
	var g greedyTenant
	must.Do(json.NewDecoder(os.Stdin).Decode(&g))

	ctx, cancel := context.WithCancel(ctx)
	go func() {
		// An error ends the input too.
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	g.run(ctx)
	os.Exit(0)
}
