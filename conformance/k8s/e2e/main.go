// Package e2e runs Kubernetes' own conformance tests on two real nodes. The cluster's store is an account of three hosts on
// PostgreSQL, which are restarted in turn throughout.
//
// The tests of left-out.txt cannot pass on these nodes. They run on a second cluster, whose store is etcd, to show that, and so
// does every test that fails. The suite's time limits are made for larger machines, so such a test also gets a second attempt on
// Meridian, with few others beside it. Every first failure is printed.
package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"slices"

	"conformance/harness/nodes"
	"conformance/harness/options"
)

const (
	// Most tests only wait, so many fit on two cores.
	atOnce       = 10
	atOnceAgain  = 4
	quickPattern = `sig-api-machinery.*(Watchers|chunking)|sig-apps.*(ReplicaSet|Job should)`
)

// Main is the area `e2e`.
func Main(ctx context.Context) error {
	focus := flag.String("focus", ".", "run only the conformance tests whose names match this expression")
	o := nodes.Flags()
	o.Meridian = options.Parse(map[string]string{"focus": quickPattern}).Meridian
	o.Images = addImages

	var first, second, onEtcd results
	var leftOut map[string]string
	err := nodes.Run(ctx, *o, func(site *nodes.Site) {
		leftOut = readLeftOut(*focus)
		excluded := slices.Collect(maps.Keys(leftOut))

		service := startService(site, o.Meridian)
		cluster := createCluster(site, service.configure)
		restarts := service.restartInTurn()
		first = cluster.test("first", selection{focus: *focus, skip: excluded}, atOnce)
		second = cluster.test("second", exactly(first.failed()), atOnceAgain)
		log.Printf("hosts were restarted %d times meanwhile", restarts())
		cluster.powerOff()

		if doubtful := slices.Concat(first.failed(), excluded); len(doubtful) > 0 {
			onEtcd = createCluster(site, stackedEtcd).test("etcd", exactly(doubtful), atOnce)
		}
	})
	if err != nil {
		return err
	}
	return judge(first, second, onEtcd, leftOut)
}

// judge prints the counts, and all that did not pass at once.
func judge(first, second, onEtcd results, leftOut map[string]string) error {
	var faults []error
	for _, name := range first.failed() {
		fmt.Printf("\nFAILED AT FIRST: %s\n  %s\n  second attempt: %s\n  on etcd: %s\n", name, first[name], second[name], onEtcd[name])
		if !second[name].passed {
			faults = append(faults, fmt.Errorf("failed twice: %s", name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(leftOut)) {
		fmt.Printf("\nLEFT OUT: %s\n  %s\n  on etcd: %s\n", name, leftOut[name], onEtcd[name])
		if result, ran := onEtcd[name]; !ran || result.passed {
			faults = append(faults, fmt.Errorf("left out, but does not fail on etcd: %s", name))
		}
	}

	type count struct{ passed, again, failed, leftOut int }
	counts := map[string]*count{}
	for _, name := range slices.Concat(slices.Collect(maps.Keys(first)), slices.Collect(maps.Keys(leftOut))) {
		for _, group := range []string{groupOf(name), "total"} {
			if counts[group] == nil {
				counts[group] = &count{}
			}
			switch c := counts[group]; {
			case leftOut[name] != "":
				c.leftOut++
			case first[name].passed:
				c.passed++
			case second[name].passed:
				c.again++
			default:
				c.failed++
			}
		}
	}

	fmt.Printf("\n%-22s %8s %18s %8s %9s\n", "", "passed", "at second attempt", "failed", "left out")
	for _, group := range slices.Sorted(maps.Keys(counts)) {
		c := counts[group]
		fmt.Printf("%-22s %8d %18d %8d %9d\n", group, c.passed, c.again, c.failed, c.leftOut)
	}
	if len(first) == 0 {
		faults = append(faults, errors.New("no test has run"))
	}
	return errors.Join(faults...)
}
