package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"conformance/harness/options"
)

func TestTheScriptJudgeKnowsEveryAreaByItsName(t *testing.T) {
	for _, a := range areas {
		if a.Name != "train" && !strings.Contains(a.Name, "bench") {
			t.Errorf("conformance/judge would look for %s among the judges", a.Name)
		}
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
