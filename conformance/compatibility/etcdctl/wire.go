package etcdctl

import (
	"fmt"
	"strings"
	"unicode"

	"google.golang.org/protobuf/encoding/protowire"
)

// wireText prints a protobuf message of unknown type field by field, so that its ids and numbers can be masked. Other input is
// returned unchanged.
func wireText(raw string) string {
	if text, ok := wireFields([]byte(raw), "\n"); ok && raw != "" {
		return text
	}
	return raw
}

func wireFields(raw []byte, indent string) (text string, ok bool) {
	// The header is the only message whose first two fields are ids of 8 bytes; its fourth is the
	// raft term.
	ids := 0
	for len(raw) > 0 {
		number, kind, tag := protowire.ConsumeTag(raw)
		if tag < 0 || number > 100 {
			return "", false
		}
		size := protowire.ConsumeFieldValue(number, kind, raw[tag:])
		if size < 0 {
			return "", false
		}
		field := raw[tag : tag+size]
		raw = raw[tag+size:]
		text += fmt.Sprintf("%s%d: ", indent, number)
		switch kind {
		case protowire.VarintType:
			value, _ := protowire.ConsumeVarint(field)
			if number <= 2 && value > 1<<32 {
				ids++
			}
			if number == 4 && ids == 2 && value > 0 {
				text += "TERM"
			} else {
				text += fmt.Sprint(value)
			}
		case protowire.BytesType:
			value, _ := protowire.ConsumeBytes(field)
			inner, ok := wireFields(value, indent+"  ")
			if !ok || !strings.ContainsFunc(string(value), func(char rune) bool { return !unicode.IsPrint(char) }) {
				inner = fmt.Sprintf("%q", value)
			}
			text += inner
		default:
			return "", false
		}
	}
	return text, true
}
