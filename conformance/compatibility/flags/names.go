package flags

import (
	"context"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"conformance/harness/process"
)

// The flags that etcd's command adds to those of its package embed, with the defaults its help shows.
var ofTheCommand = map[string]string{
	"config-file":           "",
	"discovery-fallback":    "exit",
	"initial-cluster-state": "new",
	"v2-deprecation":        "write-only",
	"version":               "false",
}

// Flags that 3.7.1 still shows and no longer has.
var shownAndGone = map[string]bool{"discovery": true, "discovery-proxy": true}

var helpLine = regexp.MustCompile(`(?m)^  --([a-z0-9-]+)(?: '?([^'\n]*)'?)?$`)

// shown returns the flags of a help text, except Meridian's own, with their defaults. A false boolean shows none.
func shown(binary string) (map[string]string, error) {
	out, err := process.Run(context.Background(), binary, "--help")
	flags := map[string]string{}
	meridianOnly, _, _ := strings.Cut(out, "\nMember:\n")
	for _, match := range helpLine.FindAllStringSubmatch(out, -1) {
		if _, isEtcds := ofTheCommand[match[1]]; !isEtcds && strings.Contains(meridianOnly, match[0]+"\n") {
			continue
		}
		flags[match[1]] = strings.TrimSuffix(match[2], "'")
	}
	return flags, err
}

func (j judge) names() error {
	set := flag.NewFlagSet("etcd", flag.ContinueOnError)
	embed.NewConfig().AddFlags(set)
	for name, value := range ofTheCommand {
		set.String(name, value, "")
	}
	theirs, err := shown(j.programs[0].Binary)
	if err != nil {
		return err
	}
	ours, err := shown(j.programs[1].Binary)
	if err != nil {
		return err
	}
	count := 0
	set.VisitAll(func(f *flag.Flag) {
		count++
		found, there := ours[f.Name]
		if !there {
			// Two that etcd's command adds are not in its help.
			if !j.itself() {
				j.Wrong("no --%s", f.Name)
			}
		} else if text, shows := theirs[f.Name]; !same(f.DefValue, found) && !(shows && same(text, found)) {
			// Where its code and its help differ, as for what 0 stands for, the help is right as well.
			j.Wrong("--%s is %q, not %q", f.Name, found, f.DefValue)
		}
	})
	if count < 100 || len(theirs) < 100 {
		return fmt.Errorf("etcd has %d flags and shows %d: not read", count, len(theirs))
	}
	for name := range ours {
		if set.Lookup(name) == nil && !(j.itself() && shownAndGone[name]) {
			j.Wrong("etcd has no --%s", name)
		}
	}
	for name := range theirs {
		if _, there := ours[name]; !there && !shownAndGone[name] {
			j.Wrong("etcd shows --%s", name)
		}
	}
	return nil
}

// same compares defaults however they are written.
func same(one, other string) bool {
	a, err1 := time.ParseDuration(one)
	b, err2 := time.ParseDuration(other)
	if err1 == nil && err2 == nil {
		return a == b
	}
	return one == other || one == "false" && other == ""
}
