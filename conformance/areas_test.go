package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"conformance/harness/must"
	"conformance/harness/options"
)

// expectStep fails unless a step of the gate or the long run has a command that begins with the pattern.
func expectStep(t *testing.T, command string) {
	t.Helper()
	row := regexp.MustCompile(`(?m)^[a-z]\S* +(gate|long) +(\S+ +){3}` + command + `( |$)`)
	if !row.Match(must.Get(os.ReadFile("../.ci/steps"))) {
		t.Errorf("no step of .ci/steps runs `%s`", command)
	}
}

func TestEveryAreaThatChecksHasAStep(t *testing.T) {
	for _, a := range areas {
		if a.Name == "cosmos-account" {
			continue
		}
		expectStep(t, "(quick|full|on_nodes) "+a.Name+"$")
		if slices.Contains(inAccounts, a.Name) {
			expectStep(t, "(quick|full) "+a.Name+" -account")
		}
	}
}

func TestEveryTestFileOfTheDashboardHasAStep(t *testing.T) {
	files := must.Get(filepath.Glob("../dashboard/tests/*.test.js"))
	if len(files) == 0 {
		t.Fatal("the dashboard's tests have moved")
	}
	for _, file := range files {
		expectStep(t, "browser .* "+strings.TrimSuffix(filepath.Base(file), ".test.js"))
	}
}

func TestEveryScriptThatAnAreaNeedsExists(t *testing.T) {
	for _, a := range areas {
		for _, script := range slices.Concat(a.Needs, a.More) {
			if _, err := os.Stat(filepath.Join(options.Root(), strings.Fields(script)[0])); err != nil {
				t.Errorf("%s: %v", a.Name, err)
			}
		}
	}
}
