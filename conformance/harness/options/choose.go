package options

import (
	"fmt"
	"slices"
	"strings"
)

// Choose returns the items that a flag names with commas between them, or all if it is empty.
func Choose[T fmt.Stringer](all []T, names string) (chosen []T, err error) {
	if names == "" {
		return slices.Clone(all), nil
	}
	for name := range strings.SplitSeq(names, ",") {
		at := slices.IndexFunc(all, func(item T) bool { return item.String() == name })
		if at < 0 {
			return nil, fmt.Errorf("%q is none of %s", name, Names(all))
		}
		chosen = append(chosen, all[at])
	}
	return chosen, nil
}

// Names lists items in the form that Choose takes.
func Names[T fmt.Stringer](items []T) string {
	var names []string
	for _, item := range items {
		names = append(names, item.String())
	}
	return strings.Join(names, ",")
}
