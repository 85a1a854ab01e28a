package cilium

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// These are the keys that the agents use.
const (
	statePrefix = "cilium/state/"
	nodesPrefix = statePrefix + "nodes/v1/"
	guardedKey  = statePrefix + "guarded"
	lockPrefix  = "cilium/locks/judge/"
)

// agent is a process of the program in agent/.
type agent struct {
	*process.Process
	address string
	// published is the value that it was last told to give its node's key.
	published string
}

// state is what an agent believes; agent/main.go explains the fields.
type state struct {
	View       map[string]string
	Status     string
	Checks     int
	Heartbeats int
}

func (r *run) configPath() string { return filepath.Join(r.dir, "etcd.config") }

// startAgent waits until the agent has published its node.
func (r *run) startAgent(name string, flags ...string) *agent {
	a := &agent{address: fmt.Sprint("127.0.0.1:", must.Get(process.FreePorts(1))[0])}
	a.Process = must.Get(process.Start(process.Spec{Name: name, Binary: options.Tool("cilium-agent"), Log: filepath.Join(r.dir, name+".log"),
		Args: append([]string{"-name", name, "-config", r.configPath(), "-listen", a.address}, flags...)}))
	r.agents = append(r.agents, a)

	r.await(name+" to connect", func(ctx context.Context) { a.state(ctx) })
	r.publish(a)
	return a
}

func (r *run) killAgent(a *agent) {
	a.Kill()
	isKilled := func(other *agent) bool { return other == a }
	r.agents = slices.DeleteFunc(r.agents, isKilled)
	r.contenders = slices.DeleteFunc(r.contenders, isKilled)
}

func (r *run) killAgents() {
	for _, a := range r.agents {
		a.Kill()
	}
}

func (a *agent) key() string { return nodesPrefix + a.Name }

func (a *agent) state(ctx context.Context) (s state) {
	must.Do(json.Unmarshal(a.call(ctx, http.MethodGet, "/state"), &s))
	return s
}

func (a *agent) post(ctx context.Context, path string) { a.call(ctx, http.MethodPost, path) }

func (a *agent) call(ctx context.Context, method, path string) []byte {
	request := must.Get(http.NewRequestWithContext(ctx, method, "http://"+a.address+path, nil))
	response := must.Get(http.DefaultClient.Do(request))
	defer response.Body.Close()
	body := must.Get(io.ReadAll(response.Body))
	must.Do(expect(response.StatusCode == http.StatusOK, "%s answers %s with: %s", a.Name, path, body))
	return body
}
