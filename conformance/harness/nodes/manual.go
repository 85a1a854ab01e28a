package nodes

import (
	"os"
	"regexp"
	"strings"

	"conformance/harness/must"
)

// Page is a page of the manual, by its path below docs.
type Page string

// Block returns the code block that follows the line `<!-- judge: NAME -->`.
func (p Page) Block(name string) string {
	marked := regexp.MustCompile("(?s)<!-- judge: " + regexp.QuoteMeta(name) + " -->\n```\\w+\n(.*?)```")
	match := marked.FindSubmatch(must.Get(os.ReadFile(InRepository("docs/" + string(p)))))
	Require(match != nil, "docs/%s has no block %q", p, name)
	return string(match[1])
}

// Replaced makes an edit that the manual asks for.
func Replaced(text, old, new string) string {
	Require(strings.Count(text, old) == 1, "%q is not exactly once in:\n%s", old, text)
	return strings.Replace(text, old, new, 1)
}
