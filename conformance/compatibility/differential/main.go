// Package differential asks a real etcd and another server the same random requests, one after
// another, and compares all that comes back: every field, error code and text, every watch
// event. A difference that allowed.go does not list fails the run, is shrunk, and is printed
// with the one command that repeats it.
package differential

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"conformance/harness/beside"
	"conformance/harness/options"
)

const (
	perEpisode  = 5_000
	shrinkLimit = time.Minute
	// mostFailures are so many different ones that the rest can wait.
	mostFailures = 5
)

// Main is the area random.
func Main(context.Context) error {
	requests := flag.Int("requests", 100_000, "how many requests; the servers start afresh every 5,000")
	episode := flag.Int("episode", -1, "run only the episode of this number, of 5,000 requests")
	replay := flag.String("replay", "", "ask the script in this file instead")
	jwt := flag.Bool("jwt", false, "with -replay: tokens are JWT")
	common := options.Parse(map[string]string{"requests": "20000"})
	j := newJudge(common, *requests)
	switch {
	case *replay != "":
		return j.replay(*replay, *jwt)
	case *episode >= 0:
		return j.verdict(j.episode(*episode))
	}
	return j.run(true)
}

// Members asks random requests of the members of a cluster on a journal, which must seem one etcd.
func Members(common options.Common, journal string, members, requests int, phases bool) error {
	j := newJudge(common, requests)
	j.Journal, j.Members, j.Mix.Members = journal, members, members
	return j.run(phases)
}

// judge runs the episodes and keeps the score.
type judge struct {
	Targets
	options.Common
	requests  int
	asked     int
	events    int
	allowed   map[string]int
	responses map[codes.Code]int
	seen      map[string]bool
	started   time.Time
}

func newJudge(common options.Common, requests int) *judge {
	programs := beside.Programs(common.Meridian)
	programs[0].Args = []string{"--unsafe-no-fsync"}
	// Without a token, a client with a certificate gets other answers than one without.
	programs[0].BehindTunnel = options.InAccount()
	return &judge{Targets: Targets{Programs: programs, Mix: Mix{Services: 5, Gateway: 10}}, Common: common, requests: requests,
		allowed: map[string]int{}, responses: map[codes.Code]int{}, seen: map[string]bool{}, started: time.Now()}
}

func (j *judge) run(phases bool) error {
	fmt.Printf("seed %d: %d requests\n", j.Seed, j.requests)
	if phases {
		if err := j.phases(); err != nil {
			return err
		}
	}
	for episode := 0; episode*perEpisode < j.requests && len(j.seen) < mostFailures; episode++ {
		if err := j.episode(episode); err != nil {
			return err
		}
	}
	return j.verdict(nil)
}

// episode runs one; every other has authentication on, half of these with JWT as tokens.
func (j *judge) episode(episode int) error {
	targets, kind := j.Targets, (int(j.Seed)+episode)%4
	targets.Mix.Auth = kind%2 == 1
	// The accounts of a host would share the key, so it takes none.
	jwt := kind == 3 && !options.InAccount()
	if jwt {
		remove, err := targets.signTokens()
		if err != nil {
			return err
		}
		defer remove()
	}
	result, err := targets.runEpisode(j.Seed, episode, min(perEpisode, j.requests-episode*perEpisode))
	if err != nil {
		return err
	}
	j.score(result)
	if len(result.Diffs) > 0 {
		j.report(targets, jwt, result, fmt.Sprintf("conformance/judge random -seed %d -episode %d -requests %d -meridian %s", j.Seed,
			episode, j.requests, j.Meridian))
	}
	fmt.Printf("episode %d (auth %v, jwt %v): %d requests so far, %.0f/s\n", episode, targets.Mix.Auth, jwt,
		j.asked, float64(j.asked)/time.Since(j.started).Seconds())
	return nil
}

// signTokens makes both servers sign their tokens with one key.
func (t *Targets) signTokens() (remove func(), err error) {
	dir, err := os.MkdirTemp("", "conformance-jwt-")
	if err != nil {
		return nil, err
	}
	key := filepath.Join(dir, "key")
	t.Args = append(slices.Clone(t.Args), "--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key="+key)
	return func() { os.RemoveAll(dir) }, os.WriteFile(key,
		[]byte("a key that both servers know, long enough for every HMAC"), 0o600)
}

func (j *judge) score(result Result) {
	j.asked += len(result.Script)
	j.events += result.events
	for name, count := range result.allowed {
		j.allowed[name] += count
	}
	for code, count := range result.responses {
		j.responses[code] += count
	}
}

// report prints one shrunk failure of each kind, and how to repeat it.
func (j *judge) report(targets Targets, jwt bool, result Result, again string) {
	signature := result.Diffs[0].signature()
	fmt.Printf("DIFFERENCE after %d requests: %v\n  all of it: %s\n", len(result.Script), result.Diffs[0], again)
	if j.seen[signature] {
		return
	}
	j.seen[signature] = true
	small := targets.shrink(result, shrinkLimit)
	path := filepath.Join(os.TempDir(), fmt.Sprintf("differential-%d-%d.script", j.Seed, len(j.seen)))
	if err := writeScript(path, small.Script); err != nil {
		fmt.Println("  cannot save the script:", err)
	}
	fmt.Printf("  shrunk to %d steps; repeat with:\n  conformance/judge random -jwt=%v -replay %s -meridian %s\n",
		len(small.Script), jwt, path, j.Meridian)
	small.print()
}

// print shows the end of the script and the resulting differences.
func (r Result) print() {
	const steps, diffs = 40, 12
	for i, step := range r.Script {
		if i >= len(r.Script)-steps {
			fmt.Printf("  %4d %.400s\n", i, step)
		}
	}
	for _, diff := range r.Diffs[:min(len(r.Diffs), diffs)] {
		fmt.Printf("  != %v\n", diff)
	}
}

func (j *judge) replay(path string, jwt bool) error {
	script, err := readScript(path)
	if err != nil {
		return err
	}
	if jwt {
		remove, err := j.signTokens()
		if err != nil {
			return err
		}
		defer remove()
	}
	result, err := j.runScript(script)
	if err != nil {
		return err
	}
	j.score(result)
	result.print()
	j.fail("replay", result.Diffs)
	return j.verdict(nil)
}

func (j *judge) fail(where string, diffs []Diff) {
	for _, diff := range diffs {
		j.seen[where+": "+diff.signature()] = true
		fmt.Printf("  != %v\n", diff)
	}
}

// verdict sums up.
func (j *judge) verdict(err error) error {
	if err != nil {
		return err
	}
	fmt.Printf("%d requests in %v, %d watch events; etcd answered %v\n", j.asked,
		time.Since(j.started).Round(time.Second), j.events, j.responses)
	for _, name := range slices.Sorted(maps.Keys(j.allowed)) {
		fmt.Printf("  allowed %d times: %s\n", j.allowed[name], name)
	}
	if len(j.seen) > 0 {
		return fmt.Errorf("%d different differences from etcd:\n  %s", len(j.seen),
			strings.Join(slices.Sorted(maps.Keys(j.seen)), "\n  "))
	}
	return nil
}

func writeScript(path string, script []Step) error {
	var text strings.Builder
	for _, step := range script {
		fmt.Fprintln(&text, step)
	}
	return os.WriteFile(path, []byte(text.String()), 0o644)
}

func readScript(path string) ([]Step, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var script []Step
	for line := range strings.Lines(string(text)) {
		step, err := parseStep(line)
		if err != nil {
			return nil, fmt.Errorf("%.400q: %w", line, err)
		}
		script = append(script, step)
	}
	return script, nil
}
