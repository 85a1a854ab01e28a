// Package recipes judges deploy/recipes and docs/service/controller.md.
//
// Kamaji, vCluster, k0smotron and HyperShift need a container runtime, so none of them runs. The judge runs the manual's commands on
// a management cluster with the real controller and real hosts. Then it takes the project's part: it derives a tenant's
// kube-apiserver from the manifest as the project's source does, and starts it.
//
// With -quick there is one host with files, only Kamaji's API server starts, and the schemas are left out, because their program
// takes minutes to build.
package recipes

import (
	"context"
	"flag"
	"log"
	"os"
	"path/filepath"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Main judges the recipes.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	controller := flag.String("controller", inRepository("controller/target/debug/meridian-controller"), "the controller of accounts")
	common := options.Parse(nil)

	dir := must.Get(os.MkdirTemp(process.TempDir(), "recipes-"))
	defer process.Discard(dir)
	// PostgreSQL runs as another user, and keeps its files below this folder.
	must.Do(os.Chmod(dir, 0o755))

	if !common.Quick {
		log.Print("the manifests fit their projects' types, and planted mistakes do not")
		checkSchemas(ctx, dir)
	}

	p := &platform{ctx: ctx, dir: dir, meridian: common.Meridian}
	defer p.stop()
	p.start(*controller, common.Quick)

	judgeKamaji(p)

	for _, r := range []recipe{vCluster, k0smotron, hyperShift} {
		log.Printf("%s: the files from the manual's commands open the account", r.name)
		t := p.follow(r.name, r.name)
		derived := r.derive(t)
		t.expectOpened(derived)
		if !common.Quick {
			log.Printf("%s: an API server runs on them", r.name)
			t.run(derived, r.whileRunning)
		}
	}
	return nil
}

// recipe is what the judge knows of one project.
type recipe struct {
	// name is that of its folder in deploy/recipes.
	name string
	// derive makes the API server's pod from the manifests and the Secrets, as the project would.
	derive func(*tenant) *pod
	// whileRunning has further checks for the running API server. It may be nil.
	whileRunning func(*tenant, *pod, *apiServer)
}

func inRepository(path string) string { return filepath.Join(filepath.Dir(options.Root()), path) }
