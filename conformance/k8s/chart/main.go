// Package chart judges the Helm chart with a real Helm, on real nodes. kubeadm creates their cluster with Meridian's image in
// etcd's place.
//
// With -quick there is one node. The chart is rendered, its refusals are checked, and a server is installed and serves a pod. The
// full run has three nodes, on which releases are scaled, upgraded and restored under clients that do not retry.
//
// A stand-in plays cert-manager (certificates.go). Volumes are folders that all nodes share (volumes.go).
package chart

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"slices"
	"strings"
	"sync"
	"time"

	"conformance/harness/must"
	"conformance/harness/nodes"
	"conformance/harness/options"
	"conformance/harness/pki"
)

// company says beside which others a part can run.
type company int

const (
	// Each of these keeps to namespaces of its own.
	quick company = iota
	full
	// These install the cluster's one controller, or switch a node off.
	alone
)

// partsAtOnce mostly wait for pods.
const partsAtOnce = 3

type part struct {
	name    string
	company company
	run     func(*run)
}

var parts = []part{
	{"rendering", quick, (*run).rendering},
	{"refusals", quick, (*run).refusals},
	{"served", quick, (*run).served},
	{"postgres", full, (*run).onPostgres},
	{"single", full, (*run).single},
	{"mistakes", full, (*run).mistakes},
	{"repair", full, (*run).repair},
	{"identity", full, (*run).identities},
	{"schemas", full, (*run).schemas},
	{"upgrade", full, (*run).upgradeFromFirstChart},
	{"permission", full, (*run).permission},
	{"omissions", full, (*run).omissions},
	{"namesake", full, (*run).namesake},
	{"gitops", full, (*run).gitOps},
	{"bucket", full, (*run).onBucket},
	{"cosmos", full, (*run).onCosmos},
	{"lifetime", alone, (*run).lifetime},
	{"control-plane", alone, (*run).hostedControlPlane},
	{"hosts", alone, (*run).hosts},
}

// run holds what the parts share.
type run struct {
	ctx      context.Context
	site     *nodes.Site
	meridian string
	cluster  *nodes.Cluster
	// nodes all run pods. The first is the control plane.
	nodes []*nodes.Node
	// backends signs the certificates of the emulators and mocks.
	backends *pki.Authority
	// lastSeen has the last state of each pod that existed, by its UID.
	lastSeen sync.Map
}

// Main is the area chart.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	selection := flag.String("parts", "", "the parts to run, separated by commas; all if empty")
	o := nodes.Flags()
	flag.StringVar(&o.Controller, "controller", inRepository("controller/target/debug/meridian-controller"), "the program meridian-controller, unless -images has it")
	flag.StringVar(&o.Old, "old", "", "the program of the release "+nodes.OldTag+", from which the part `lifetime` upgrades")
	common := options.Parse(nil)
	selected := must.Get(selectParts(*selection, common.Quick))
	expect(o.Old != "" || !slices.ContainsFunc(selected, func(p part) bool { return p.name == "lifetime" }),
		"the part `lifetime` needs -old: `.ci/run chart` builds that program")

	o.Meridian = common.Meridian
	if common.Quick {
		o.Controller = ""
	} else {
		o.Images = addImages
	}
	return nodes.Run(ctx, *o, func(site *nodes.Site) {
		r := &run{ctx: ctx, site: site, meridian: common.Meridian}
		r.startCluster(common.Quick)
		r.runParts(selected)
	})
}

func (r *run) runParts(selected []part) {
	timed := func(p part) {
		began := time.Now()
		if err := must.Try(func() { p.run(r) }); err != nil {
			log.Printf("%s: FAILED: %.600v", p.name, err)
			must.Do(fmt.Errorf("%s: %w", p.name, err))
		}
		log.Printf("%s: passed in %v", p.name, time.Since(began).Round(time.Second))
	}
	together := slices.DeleteFunc(slices.Clone(selected), func(p part) bool { return p.company == alone })
	single := slices.DeleteFunc(slices.Clone(selected), func(p part) bool { return p.company != alone })
	must.Do(errors.Join(must.Each(together, partsAtOnce, timed), must.Each(single, 1, timed)))
}

func selectParts(selection string, isQuick bool) ([]part, error) {
	if selection == "" {
		return slices.DeleteFunc(slices.Clone(parts), func(p part) bool { return isQuick && p.company != quick }), nil
	}

	var selected []part
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	for name := range strings.SplitSeq(selection, ",") {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("there is no part %q: choose from %s", name, strings.Join(names, ", "))
		}
		selected = append(selected, parts[slices.Index(names, name)])
	}
	return selected, nil
}

// await polls a condition, which also returns its state for the report of a failure.
func (r *run) await(what string, done func() (bool, string)) {
	r.site.Eventually(what, func(context.Context) error {
		if ok, state := done(); !ok {
			return errors.New(state)
		}
		return nil
	})
}

const manual nodes.Page = "deploy/helm.md"

var (
	inRepository = nodes.InRepository
	// expect ends the part unless the condition holds.
	expect = nodes.Require
)

// expectRefusal ends the part unless there is an error with these words.
func expectRefusal(what string, err error, words string) {
	expect(err != nil, "%s was accepted", what)
	expect(strings.Contains(err.Error(), words), "the refusal of %s lacks %q: %v", what, words, err)
}
