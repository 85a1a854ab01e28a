// Package chart judges the Helm chart with a real Helm. With -quick it renders the chart, checks what it renders and refuses, and
// runs rendered pods. The full run also installs, scales and upgrades releases on a real kube-apiserver and kube-controller-manager,
// under clients that do not retry.
//
// Stand-ins play the scheduler and kubelet (kubelet.go, and the package pods), the Services and their DNS (services.go), and
// cert-manager (certificates.go). Everything runs in a network namespace without a route out, which needs root.
package chart

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/pods"
	"conformance/harness/process"
)

type part struct {
	name  string
	quick bool
	run   func(*run)
}

var parts = []part{
	{"rendering", true, (*run).rendering},
	{"refusals", true, (*run).refusals},
	{"pods", true, (*run).renderedPods},
	{"identity", true, (*run).identities},
	{"schemas", false, (*run).schemas},
	{"single", false, (*run).single},
	{"upgrade", false, (*run).upgradeFromFirstChart},
	{"postgres", false, (*run).onPostgres},
	{"mistakes", false, (*run).mistakes},
	{"permission", false, (*run).permission},
	{"omissions", false, (*run).omissions},
	{"namesake", false, (*run).namesake},
	{"repair", false, (*run).repair},
	{"gitops", false, (*run).gitOps},
	{"bucket", false, (*run).onBucket},
	{"cosmos", false, (*run).onCosmos},
	{"hosts", false, (*run).hosts},
}

// run holds what the parts share. The servers start when a part first asks for them.
type run struct {
	ctx                  context.Context
	meridian, controller string
	folder               string
	network              *pods.Network
	nodes                []*pods.Node
	// backends signs the certificates of the databases and mocks.
	backends *pki.Authority

	startedCluster  *cluster
	startedPostgres *postgres
	cleanups        []func()
}

// Main is the area chart.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	selection := flag.String("parts", "", "the parts to run, separated by commas; all if empty")
	controller := flag.String("controller", inRepository("controller/target/debug/meridian-controller"), "the program meridian-controller")
	common := options.Parse(nil)
	selected := must.Get(selectParts(*selection, common.Quick))

	r := &run{ctx: ctx, meridian: common.Meridian, controller: *controller}
	must.Do(pods.Isolate())

	defer r.close()
	r.prepare()
	for _, p := range selected {
		began := time.Now()
		if err := must.Try(func() { p.run(r) }); err != nil {
			return fmt.Errorf("%s: %w%s", p.name, err, r.startedCluster.report())
		}
		log.Printf("%s: passed in %v", p.name, time.Since(began).Round(time.Second))
	}
	return nil
}

func selectParts(selection string, quick bool) ([]part, error) {
	if selection == "" {
		return slices.DeleteFunc(slices.Clone(parts), func(p part) bool { return quick && !p.quick }), nil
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

func (r *run) prepare() {
	r.folder = must.Get(os.MkdirTemp(process.TempDir(), "chart-"))
	r.atEnd(func() { process.Discard(r.folder) })
	// PostgreSQL runs as another user, in a folder below.
	must.Do(os.Chmod(r.folder, 0o755))

	r.network = must.Get(pods.NewNetwork(r.path("network")))
	r.atEnd(r.network.Close)
	for _, name := range []string{"node-a", "node-b", "node-c"} {
		r.nodes = append(r.nodes, must.Get(r.network.AddNode(name)))
	}

	r.network.SetName(backendHost, pods.Gateway)
	r.backends = must.Get(pki.New(r.path("backends"), "backends"))
	must.Do(r.backends.Issue("server", pki.Certificate{Names: []string{backendHost}}))
}

func (r *run) atEnd(cleanup func()) { r.cleanups = append(r.cleanups, cleanup) }

func (r *run) close() {
	for _, cleanup := range slices.Backward(r.cleanups) {
		cleanup()
	}
}

func (r *run) path(names ...string) string { return filepath.Join(r.folder, filepath.Join(names...)) }

// image stands for the registry. Every tag of an image is the same program.
func (r *run) image(name string) (pods.Image, error) {
	program := func(path, file string) pods.Image {
		return pods.Image{Programs: map[string]string{path: file}, Entrypoint: []string{path}, User: 65532}
	}
	switch repository, _, _ := strings.Cut(name, ":"); repository {
	case "localhost/meridian":
		return pods.MeridianImage(r.meridian), nil
	case "localhost/meridian-controller":
		return program("/usr/local/bin/meridian-controller", r.controller), nil
	case kmsImage:
		self, err := os.Executable()
		return program(kmsProgram, self), err
	}
	return pods.Image{}, fmt.Errorf("there is no image %s", name)
}

func (r *run) await(what string, done func() (bool, string)) {
	must.Do(process.Await(r.ctx, time.Minute, what, func(ctx context.Context) (bool, string) {
		ok, state := done()
		if !ok {
			// Most conditions ask the API server, which a faster poll would keep busy.
			process.Pause(ctx, 200*time.Millisecond)
		}
		return ok, state
	}))
}

func inRepository(path string) string { return filepath.Join(filepath.Dir(options.Root()), path) }

// expect ends the part unless the condition holds.
func expect(condition bool, format string, values ...any) {
	if !condition {
		must.Do(fmt.Errorf(format, values...))
	}
}

// expectRefusal ends the part unless there is an error with these words.
func expectRefusal(what string, err error, words string) {
	expect(err != nil, "%s was accepted", what)
	expect(strings.Contains(err.Error(), words), "the refusal of %s lacks %q: %v", what, words, err)
}
