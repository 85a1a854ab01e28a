// Package doctor sets databases up wrongly, one fault at a time, and compares the findings of `meridian doctor` with the
// expected ones. The lists are complete, so a false alarm fails too.
package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

type judge struct {
	ctx           context.Context
	meridian, dir string
}

// Main is the area doctor.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	j := judge{ctx, options.Parse(nil).Meridian, must.Get(os.MkdirTemp("", "doctor-"))}
	defer process.Discard(j.dir)
	j.cosmos()
	j.postgres()
	return nil
}

// ignored are the checks that depend on this machine, and the two notices that come with a missing archive.
var ignored = []string{"disk-space", "latency", "lag", "backup", "may-create-store"}

// expect waits until the doctor reports exactly the checks in want, in alphabetical order, and its output contains words.
func (j judge) expect(fault, want, words string, args ...string) {
	must.Do(process.Await(j.ctx, 10*time.Second, fault, func(ctx context.Context) (bool, string) {
		// Findings make the exit code nonzero.
		output, _ := process.Run(ctx, j.meridian, append([]string{"doctor", "-w=json"}, args...)...)
		var report struct{ Findings []struct{ Check string } }
		valid := json.Unmarshal([]byte(output), &report) == nil && !strings.Contains(output, "s3cret")
		var checks []string
		for _, finding := range report.Findings {
			if !slices.Contains(ignored, finding.Check) {
				checks = append(checks, finding.Check)
			}
		}
		slices.Sort(checks)
		return valid && strings.Join(slices.Compact(checks), " ") == want && strings.Contains(output, words), output
	}))
	fmt.Printf("ok  %-44s %s\n", fault, want)
}

// local examines a journal with the data directory of the member m1.
func (j judge) local(fault, want, words, journal string) {
	j.expect(fault, want, words, "--local", "--data-dir="+j.dir+"/m1", "--journal="+journal)
}

// start returns a ready member and its --endpoints flag.
func (j judge) start(name, journal string) (*process.Process, string) {
	ports := must.Get(process.FreePorts(2))
	client, peer := fmt.Sprint("http://127.0.0.1:", ports[0]), fmt.Sprint("http://127.0.0.1:", ports[1])
	member := must.Get(process.Start(process.Spec{Binary: j.meridian, Log: j.dir + "/" + name + ".log", Args: []string{
		"--name", name, "--data-dir", j.dir + "/" + name, "--journal", journal,
		"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer}}))
	must.Do(process.Await(j.ctx, time.Minute, name, func(ctx context.Context) (bool, string) {
		output, err := process.Run(ctx, j.meridian, "probe", client)
		return err == nil, output
	}, member))
	return member, "--endpoints=" + client
}
