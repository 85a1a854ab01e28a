// Package alerts shows that each rule of deploy/prometheus/alerts.yaml fires on series that the program has produced.
//
// A scenario scrapes a real server or host, brings it into a bad state, and scrapes it again. promtool then evaluates the
// shipped file on those scrapes. The alert must be absent on the first, its condition must hold on the second, and it must fire
// when that state is held for the rule's `for`. replay.go says how a scrape is held. A rule that no scenario fires fails the area.
package alerts

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"conformance/harness/must"
	"conformance/harness/options"
)

type scenario struct {
	name string
	play func(*stage)
}

func (s scenario) String() string { return s.name }

var scenarios = []scenario{
	{"quota", fullQuota},
	{"memory", fullMemory},
	{"descriptors", manyConnections},
	{"watcher", slowWatcher},
	{"checkpoints", failingCheckpoints},
	{"archive", lostArchive},
	{"members", failingMembers},
	{"distance", distantMember},
	{"standby", lostStandby},
	{"cosmos", throttledContainer},
	{"accounts", troubledAccounts},
	{"host", hostWithoutDatabase},
	{"server-certificates", serverCertificates},
	{"auto-tls", generatedCertificate},
	{"database-certificates", databaseCertificates},
	{"host-certificates", hostCertificates},
	{"account-certificates", accountCertificates},
	{"credentials", issuedCredentials},
}

// Main is the area alerts.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	shipped := filepath.Join(options.Root(), "..", "deploy", "prometheus", "alerts.yaml")
	parts := flag.String("parts", "", "only these of "+options.Names(scenarios))
	file := flag.String("rules", shipped, "the file of rules")
	common := options.Parse(nil)
	path := must.Get(filepath.Abs(*file))
	rules := ruleFile{path: path, text: string(must.Get(os.ReadFile(path)))}

	var failures []error
	fired := map[string]bool{}
	for _, one := range must.Get(options.Choose(scenarios, *parts)) {
		log.Printf("%s", one)
		s := &stage{ctx: ctx, meridian: common.Meridian, rules: rules, fired: fired}
		if err := s.run(one.play); err != nil {
			log.Printf("  FAILED: %v", err)
			failures = append(failures, fmt.Errorf("%s: %w", one, err))
		}
		must.Do(ctx.Err())
	}

	if silent := rules.without(fired); len(silent) > 0 && *parts == "" {
		failures = append(failures, fmt.Errorf("no scenario has fired %v", silent))
	}
	return errors.Join(failures...)
}

// ruleFile is a file of Prometheus rules.
type ruleFile struct{ path, text string }

var alertName = regexp.MustCompile(`(?m)^[^#\n]*\balert: *["']?(\w+)`)

// without returns the names of the rules that have not fired.
func (r ruleFile) without(fired map[string]bool) (names []string) {
	for _, found := range alertName.FindAllStringSubmatch(r.text, -1) {
		names = append(names, found[1])
	}
	return slices.DeleteFunc(names, func(name string) bool { return fired[name] })
}
