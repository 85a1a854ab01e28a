package recipes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// planted are mistakes that the projects' types must refuse, with a word that the refusal has.
var planted = []struct{ schema, file, right, wrong, refusal string }{
	{"kamaji", "kamaji/control-plane.yaml", "keyPath: ca.key", "keypath: ca.key", "keypath"},
	{"kamaji", "kamaji/control-plane.yaml", "dataStore: shop", "dataStor: shop", "dataStor"},
	{"kamaji", "kamaji/control-plane.yaml", "replicas: 2", "replicas: two", "replicas"},
	{"vcluster", "vcluster/vcluster.yaml", "endpoint:", "endpoints:", "endpoints"},
	{"vcluster", "vcluster/vcluster.yaml", "enabled: true", "enabled: false", "select the store"},
	{"k0s", "k0smotron/k0s.yaml", "agentPort:", "agentsPort:", "agentsPort"},
	{"k0s", "k0smotron/k0s.yaml", "caFile:", "cacertFile:", "cacertFile"},
	{"k0s", "k0smotron/k0s.yaml", "etcdPrefix: /registry", `etcdPrefix: ""`, "etcdPrefix"},
}

// checkSchemas has the program in the folder schemas read each manifest, as it is and with a mistake.
func checkSchemas(ctx context.Context, dir string) {
	program := options.Tool("recipe-schemas")
	for _, mistake := range planted {
		original := inRepository("deploy/recipes/" + mistake.file)
		must.Get(process.Run(ctx, program, mistake.schema, original))

		changed := filepath.Join(dir, "planted.yaml")
		text := strings.Replace(string(must.Get(os.ReadFile(original))), mistake.right, mistake.wrong, 1)
		must.Do(os.WriteFile(changed, []byte(text), 0o644))
		output, err := process.Run(ctx, program, mistake.schema, changed)
		if err == nil || !strings.Contains(output, mistake.refusal) {
			must.Do(fmt.Errorf("%s with %q was not refused for that: %q", mistake.file, mistake.wrong, output))
		}
	}
}
