package hosts

import (
	"regexp"
	"strings"

	"google.golang.org/grpc/status"
)

// varying matches addresses, ids and sizes.
var varying = regexp.MustCompile(`[\d.]+:\d+|\d{3,}`)

// Gist is an error's message without what differs between two errors of one cause, so that they can be counted together.
func Gist(err error) string {
	const longest = 200
	message := varying.ReplaceAllString(status.Convert(err).Message(), "N")
	message = strings.Join(strings.Fields(message), " ")
	return message[:min(len(message), longest)]
}
