package e2e

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/nodes"
	"conformance/harness/options"
	"conformance/harness/process"
)

// cluster is a control plane and a worker. Both run pods.
type cluster struct {
	*nodes.Cluster
	site  *nodes.Site
	nodes []*nodes.Node
}

func createCluster(site *nodes.Site, configure func(first *nodes.Node) string) cluster {
	first := site.NewNode("node-1")
	c := cluster{Cluster: site.Init(first, site.Configure(configure(first))), site: site}
	c.nodes = append(c.Grow("node-2"), first)
	c.SpreadDNS(2)
	return c
}

func (c cluster) powerOff() {
	for _, n := range c.nodes {
		n.PowerOff()
	}
}

// selection is the conformance tests whose names match focus, but for those in skip. Without a focus it is empty.
type selection struct {
	focus string
	skip  []string
}

func exactly(names []string) selection { return selection{focus: anyOf(names)} }

func anyOf(names []string) string {
	var patterns []string
	for _, name := range names {
		patterns = append(patterns, regexp.QuoteMeta(name))
	}
	return strings.Join(patterns, "|")
}

type result struct {
	passed  bool
	message string
}

func (r result) String() string {
	if r.passed {
		return "passed"
	}
	return fmt.Sprintf("%.300s", strings.Join(strings.Fields(r.message), " "))
}

// results are by the names of the tests.
type results map[string]result

func (all results) failed() (names []string) {
	for name, r := range all {
		if !r.passed {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func suiteProgram(name string) string { return options.Tool("e2e/" + name) }

// test runs the suite. Tests that must run alone come last, one by one.
func (c cluster) test(round string, tests selection, atOnce int) results {
	if tests.focus == "" {
		return nil
	}
	output, report := c.site.Path(round+".log"), c.site.Path(round+".json")
	log.Printf("%s run: its output is in %s", round, output)

	arguments := []string{fmt.Sprint("--procs=", atOnce), "--timeout=4h", "--no-color", "--silence-skips", "--force-newlines",
		"--output-dir=" + c.site.Dir, "--json-report=" + round + ".json", "--label-filter=Conformance", "--focus=" + tests.focus}
	if len(tests.skip) > 0 {
		arguments = append(arguments, "--skip="+anyOf(tests.skip))
	}
	arguments = append(arguments, suiteProgram("e2e.test"), "--", "--provider=skeleton", "--disable-log-dump",
		"--kubeconfig="+c.Kubeconfig, "--kubectl-path="+nodes.Program("kubectl"))
	suite := must.Get(process.Start(process.Spec{Binary: suiteProgram("ginkgo"), Args: arguments, Log: output, Env: []string{"HOME=" + c.site.Dir}}))
	defer suite.Kill()

	for {
		select {
		case <-suite.Done():
			return readReport(report)
		case <-c.site.Ctx.Done():
			must.Do(c.site.Ctx.Err())
		case <-time.After(time.Minute):
			text := string(must.Get(os.ReadFile(output)))
			log.Printf("%s run: %d tests are done, of which %d have failed", round, strings.Count(text, "•"), strings.Count(text, "• [FAILED]"))
		}
	}
}

// readReport takes Ginkgo's JSON. A test that was selected and has skipped itself counts as failed.
func readReport(path string) results {
	var suites []struct {
		SpecReports []struct {
			ContainerHierarchyTexts           []string
			LeafNodeText, LeafNodeType, State string
			Failure                           struct{ Message string }
		}
	}
	must.Do(json.Unmarshal(must.Get(os.ReadFile(path)), &suites))

	all := results{}
	for _, spec := range suites[0].SpecReports {
		passed, message := spec.State == "passed", spec.Failure.Message
		switch {
		case spec.LeafNodeType != "It":
			nodes.Require(passed, "the suite's %s has failed: %s", spec.LeafNodeType, message)
		case passed || message != "":
			all[strings.Join(append(spec.ContainerHierarchyTexts, spec.LeafNodeText), " ")] = result{passed, message}
		default:
			nodes.Require(spec.State == "skipped" || spec.State == "pending", "%q is %s", spec.LeafNodeText, spec.State)
		}
	}
	return all
}

// groupOf is the special interest group that owns a test, with which its name begins.
func groupOf(name string) string {
	group, _, _ := strings.Cut(strings.TrimPrefix(name, "["), "]")
	return group
}

// readLeftOut returns the reasons of left-out.txt by the names of the tests that match focus.
func readLeftOut(focus string) map[string]string {
	wanted := must.Get(regexp.Compile(focus))
	reasons := map[string]string{}
	text := string(must.Get(os.ReadFile(nodes.InRepository("conformance/k8s/e2e/left-out.txt"))))

	for paragraph := range strings.SplitSeq(text, "\n\n") {
		var reason []string
		for line := range strings.Lines(paragraph) {
			line = strings.TrimSpace(line)
			if comment, found := strings.CutPrefix(line, "# "); found {
				reason = append(reason, comment)
			} else if wanted.MatchString(line) {
				nodes.Require(reason != nil, "left-out.txt has no reason for %s", line)
				reasons[line] = strings.Join(reason, " ")
			}
		}
	}
	return reasons
}
