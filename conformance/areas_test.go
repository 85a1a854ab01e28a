package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"conformance/must"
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
		if strings.Contains(a.name, "bench") || a.name == "train" || a.name == "cosmos-account" {
			continue
		}
		expectStep(t, "(quick|full) "+a.name+"$")
		if slices.Contains(inAccounts, a.name) {
			expectStep(t, "(quick|full) "+a.name+" -account")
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
