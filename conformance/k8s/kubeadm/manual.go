package kubeadm

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"conformance/harness/must"
	"conformance/harness/options"
)

// markedBlock is a code block of the manual after a line `<!-- judge: NAME -->`.
var markedBlock = regexp.MustCompile("(?s)<!-- judge: (\\S+) -->\n```\\w+\n(.*?)```")

// fromManual returns the block of docs/deploy/kubernetes.md that has this name.
func fromManual(name string) string {
	page := must.Get(os.ReadFile(filepath.Join(options.Root(), "..", "docs", "deploy", "kubernetes.md")))
	text := ""
	for _, block := range markedBlock.FindAllStringSubmatch(string(page), -1) {
		if block[1] == name {
			text = block[2]
		}
	}
	require(text != "", "docs/deploy/kubernetes.md has no block %q", name)
	return text
}

// replaced makes an edit that the manual asks for.
func replaced(text, old, new string) string {
	require(strings.Count(text, old) == 1, "%q is not exactly once in:\n%s", old, text)
	return strings.Replace(text, old, new, 1)
}

// require ends the step unless the condition holds.
func require(holds bool, format string, values ...any) {
	if !holds {
		must.Do(fmt.Errorf(format, values...))
	}
}
