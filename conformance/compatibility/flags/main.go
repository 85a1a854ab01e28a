// Package flags compares flag names, defaults and configuration keys with etcd's source, and errors
// and exit codes with its binary. It also checks the effect of the keepalive, tracing and profiling
// flags.
package flags

import (
	"context"
	"fmt"

	"conformance/harness/beside"
	"conformance/harness/cluster"
	"conformance/harness/options"
)

// A judge's checks report differences, and return an error only if they cannot run.
type judge struct {
	*beside.Report
	programs [2]cluster.ServerOptions
}

var checks = []struct {
	name  string
	check func(judge) error
}{
	{"every flag, its default", judge.names},
	{"every key of the file", judge.keys},
	{"help and version", judge.help},
	{"refusals", judge.refusals},
	{"the sample file", judge.sample},
	{"pings", judge.pings},
	{"traces", judge.traces},
	{"a profile", judge.profile},
}

// itself reports whether etcd is being compared with itself.
func (j judge) itself() bool { return j.programs[0].Binary == j.programs[1].Binary }

// Main is the area flags.
func Main(context.Context) error {
	j := judge{&beside.Report{Known: known}, beside.Programs(options.Parse(nil).Meridian)}
	for _, each := range checks {
		fmt.Println(each.name)
		if err := each.check(j); err != nil {
			return fmt.Errorf("%s: %w", each.name, err)
		}
	}
	return j.Verdict()
}
