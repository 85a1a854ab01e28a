package certificates

import "strings"

// newlyParsed is in the rows whose certificates Go 1.27 parses. Go 1.26 refuses them, and so does the release of etcd 3.7.1, which is
// built with it.
const newlyParsed = "subject in UniversalString"

// known are differences that are meant.
var known = []struct{ part, row, reason string }{
	{"server over", "a byte order mark", "Meridian reads files with a byte order mark"},
	{"", "joined without a line end", "Meridian reads blocks that follow each other in one line"},
	{"", "indented", "Meridian reads indented blocks"},
	{"server over", "PKCS #1 with more behind", "Meridian reads a server's own key whatever follows it"},
	{"server over", "SEC 1 without the curve", "Meridian finds the curve of a server's own key"},
	{"", "file of CAs: another block", "Meridian passes over what is no certificate, such as the key in a joined file"},
	{"", newlyParsed, "Meridian refuses it, as an etcd does that is built with Go 1.26"},
}

// explain says why the answers of a row may differ; empty if they may not.
func explain(part, row string) string {
	for _, one := range known {
		if strings.Contains(part, one.part) && strings.Contains(row, one.row) {
			return one.reason
		}
	}
	return ""
}
