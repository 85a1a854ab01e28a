package options

import (
	"fmt"
	"strconv"
	"strings"
)

// Size is a number of bytes. As a flag it is written in whole MiB or GiB, as in 256MiB.
type Size int64

// The units of a Size.
const (
	MiB Size = 1 << 20
	GiB Size = 1 << 30
)

// String rounds down to MiB, in a form that Meridian's flags and documents take too.
func (s Size) String() string { return fmt.Sprintf("%dMiB", s/MiB) }

// Set reads a flag.
func (s *Size) Set(text string) error {
	for suffix, unit := range map[string]Size{"MiB": MiB, "GiB": GiB} {
		digits, found := strings.CutSuffix(text, suffix)
		if count, err := strconv.ParseUint(digits, 10, 31); found && err == nil && count > 0 {
			*s = Size(count) * unit
			return nil
		}
	}
	return fmt.Errorf("%q is no size such as 256MiB or 1GiB", text)
}
