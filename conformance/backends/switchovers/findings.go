package switchovers

import (
	"errors"
	"fmt"
	"strings"
	"sync"
)

// examples is how many findings of one kind are shown. A fault of the database's judgement shows in nearly every account.
const examples = 5

// findings are the failures after which a part goes on. Any goroutine may add one.
type findings struct {
	mu sync.Mutex
	// kinds are in the order in which they were first found.
	kinds   []string
	details map[string][]string
}

func (f *findings) add(kind, format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.details == nil {
		f.details = map[string][]string{}
	}
	if f.details[kind] == nil {
		f.kinds = append(f.kinds, kind)
	}
	f.details[kind] = append(f.details[kind], fmt.Sprintf(format, args...))
}

func (f *findings) count(kind string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.details[kind])
}

// err is nil if there are none.
func (f *findings) err() (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, kind := range f.kinds {
		all := f.details[kind]
		shown := strings.Join(all[:min(len(all), examples)], "\n    ")
		err = errors.Join(err, fmt.Errorf("%s (%d):\n    %s", kind, len(all), shown))
	}
	return err
}
