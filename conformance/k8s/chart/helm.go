package chart

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"

	"conformance/harness/must"
	"conformance/harness/nodes"
	"conformance/harness/options"
	"conformance/harness/process"
)

const (
	// Every release has this name, in a namespace of its own.
	releaseName = "store"
	fullName    = "store-meridian"

	// kubernetesVersion is for what is only rendered.
	kubernetesVersion = "1.37.3"
	// firstChartCommit has the chart that could install only a single server. Its releases must upgrade.
	firstChartCommit = "fc66079"
)

var chartFolder = inRepository("deploy/helm/meridian")

// values are assignments as `helm --set` takes them. A later one overrides an earlier one.
type values []string

func (v values) with(more ...string) values { return slices.Concat(v, more) }

func (v values) flags() []string {
	var flags []string
	for _, assignment := range v {
		flags = append(flags, "--set", assignment)
	}
	return flags
}

// quickProbes shorten the judge's waits. The limits in seconds stay at least as generous as the defaults.
var quickProbes = values{"startupProbe.periodSeconds=1,startupProbe.failureThreshold=300", "readinessProbe.periodSeconds=1,readinessProbe.failureThreshold=15"}

// command runs a program as the cluster's administrator. It returns standard output, and the error has standard error.
func (r *run) command(input, tool string, arguments ...string) (string, error) {
	// env finds the tool, and a script its own, on the PATH that is given here.
	command := process.Command(r.ctx, "env", append([]string{tool}, arguments...)...)
	path := filepath.Dir(nodes.Program("kubectl")) + ":" + r.site.Path("tools") + ":" + options.Tool("") + ":" + os.Getenv("PATH")
	command.Env = append(command.Env, "HOME="+r.site.Path("home"), "KUBECONFIG="+r.cluster.Kubeconfig, "PATH="+path)
	command.Stdin = strings.NewReader(input)
	var complaints bytes.Buffer
	command.Stderr = &complaints

	output, err := command.Output()
	if err != nil {
		// Without the arguments, in which a check would find the words that it looks for in a refusal.
		return "", fmt.Errorf("%s: %w: %s%s", tool, err, output, complaints.String())
	}
	return string(output), nil
}

func (r *run) helm(v values, arguments ...string) (string, error) {
	return r.command("", "helm", append(arguments, v.flags()...)...)
}

func (r *run) template(chart, namespace string, v values, more ...string) (string, error) {
	return r.helm(v, append([]string{"template", releaseName, chart, "--namespace", namespace, "--kube-version", kubernetesVersion}, more...)...)
}

func (r *run) render(v values) objects { return parse(must.Get(r.template(chartFolder, "default", v))) }

// chartOf unpacks the chart of a commit from the repository's history.
func (r *run) chartOf(commit string) string {
	folder := must.Get(os.MkdirTemp(r.site.Dir, "chart-"))
	r.site.Command("git", "-C", inRepository("."), "archive", "--output", folder+".tar", commit+":deploy/helm/meridian")
	r.site.Command("tar", "-xf", folder+".tar", "-C", folder)
	return folder
}

// objects are those of a rendered chart.
type objects []unstructured.Unstructured

func parse(manifest string) objects {
	var all objects
	decoder := yaml.NewYAMLToJSONDecoder(strings.NewReader(manifest))
	for {
		var fields map[string]any
		err := decoder.Decode(&fields)
		if errors.Is(err, io.EOF) {
			return all
		}
		must.Do(err)
		if fields != nil {
			all = append(all, unstructured.Unstructured{Object: fields})
		}
	}
}

// ofKind converts the objects of one kind to their Go type.
func ofKind[T any](all objects, kind string) []T {
	var found []T
	for _, object := range all {
		if object.GetKind() == kind {
			var typed T
			must.Do(runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &typed))
			found = append(found, typed)
		}
	}
	return found
}

func only[T any](all objects, kind string) T {
	found := ofKind[T](all, kind)
	expect(len(found) == 1, "the chart has rendered %d objects of the kind %s instead of one", len(found), kind)
	return found[0]
}
