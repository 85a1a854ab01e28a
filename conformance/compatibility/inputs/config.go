package inputs

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf16"
)

// files returns one configuration as different editors, shells and programs save it.
func files() []input {
	utf16With := func(order binary.AppendByteOrder, mark string) func([]byte) []byte {
		return func(text []byte) []byte {
			var out []byte
			for _, unit := range utf16.Encode([]rune(mark + string(text))) {
				out = order.AppendUint16(out, unit)
			}
			return out
		}
	}
	replace := func(old, new string) func([]byte) []byte {
		return func(text []byte) []byte { return bytes.ReplaceAll(text, []byte(old), []byte(new)) }
	}
	around := func(before, after string) func([]byte) []byte {
		return func(text []byte) []byte { return []byte(before + string(text) + after) }
	}
	const mark = "\ufeff"
	var all []input
	for _, one := range []struct {
		name string
		save func([]byte) []byte
	}{
		{"as it is", bytes.Clone},
		{"a byte order mark", around(mark, "")},
		{"UTF-16, little-endian", utf16With(binary.LittleEndian, mark)},
		{"UTF-16, big-endian", utf16With(binary.BigEndian, mark)},
		{"Windows line ends", replace("\n", "\r\n")},
		{"old Mac line ends", replace("\n", "\r")},
		{"spaces at the line ends", replace("\n", "  \n")},
		{"a tab before a comment", around("", "\t# the end\n")},
		{"an indented text", replace("\n", "\n  ")},
		{"a document after ---", around("---\n", "")},
		{"another document behind", around("", "---\nname: two\n")},
		{"a directive", around("%YAML 1.1\n---\n", "")},
		{"a key twice", around("name: zero\n", "")},
		{"keys in capitals", replace("name:", "Name:")},
		{"JSON", asJSON("\n")},
		{"JSON on one line", asJSON(" ")},
		{"a null byte", around("", "\x00")},
		{"Latin-1 in a comment", around("# gr\xf6\xdfe\n", "")},
	} {
		all = append(all, input{name: "file: " + one.name, save: one.save, look: members, reads: true})
	}
	commented := func(text []byte) []byte {
		return bytes.Replace(asJSON("\n")(text), []byte(`"name"`), []byte("// the member\n\"name\""), 1)
	}
	return append(all, input{name: "file: JSON with a comment", save: commented, look: members, reads: true})
}

var line = regexp.MustCompile(`(?m)^([a-z-]+): (.*)\n`)

func asJSON(between string) func([]byte) []byte {
	return func(text []byte) []byte {
		pairs := line.ReplaceAllStringFunc(string(text), func(pair string) string {
			parts := line.FindStringSubmatch(pair)
			if strings.Trim(parts[2], "0123456789") == "" {
				return fmt.Sprintf("%q: %s,%s", parts[1], parts[2], between)
			}
			return fmt.Sprintf("%q: %q,%s", parts[1], parts[2], between)
		})
		return []byte("{" + between + strings.TrimRight(pairs, ", \n") + between + "}")
	}
}

// numbers returns number notations that people, Helm and other programs use.
func numbers() []input {
	var all []input
	for _, value := range []string{"8.589934592e+09", "8589934592.0", "8_589_934_592", "0x200000000", `"8589934592"`, "1.5", "1e30", "-1",
		"null", "010", "+8589934592", "!!int 8589934592"} {
		all = append(all, input{name: "number: quota-backend-bytes: " + value, config: "quota-backend-bytes: " + value + "\n", look: quota})
	}
	// etcd takes no units.
	all = append(all, input{name: "number: quota-backend-bytes: 8GB", config: "quota-backend-bytes: 8GB\n", look: quota, better: "8e+09"})
	for _, setting := range []string{"grpc-keepalive-timeout: 4e+10", "grpc-keepalive-timeout: 20s", "max-request-bytes: 1.572864e+06",
		"max-concurrent-streams: 4.294967295e+09", "max-concurrent-streams: 4.294967296e+09", "snapshot-count: 1e5", "max-txn-ops: 128.0",
		"max-txn-ops: -1", "enable-pprof: yes", "enable-pprof: 'true'", "enable-pprof: 1", "auto-compaction-retention: 1",
		"auto-compaction-retention: 1.5", "auto-compaction-retention: 1h", "cors: '*'", "cors: *", "log-outputs: stderr",
		"log-outputs: [stderr]", "cipher-suites: TLS_AES_128_GCM_SHA256", "client-transport-security:", "client-transport-security: {}",
		"client-transport-security: []", "feature-gates: StopGRPCServiceOnDefrag=true", "host-whitelist: '*'"} {
		// A string in place of a number, list or boolean is unambiguous.
		all = append(all, input{name: "setting: " + setting, config: setting + "\n", reads: true})
	}
	return all
}

// texts returns cluster tokens that YAML resolves to other types. The cluster id shows how each was
// read.
func texts() []input {
	var all []input
	for _, value := range []string{"12e4567", "1e3", "1e-5", "8.5", "1.50", "0x1F", "010", "08", "0o17", "1_000", "+12", "yes", "~", "1:30:45",
		"2026-01-02", "2026-01-02T03:04:05Z", ".inf", "123456789012345678901234567890", "!!str 12", `"a\tb"`, "a # b", "a#b", "größe"} {
		all = append(all, input{name: "text: " + value, config: "initial-cluster-token: " + value + "\n", look: members, reads: true})
	}
	return all
}
