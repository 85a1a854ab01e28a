// Package must lets a judge read as the steps that it takes: an error that a step does not expect ends the step, as t.Fatal ends a
// test, and says in which line. Only the goroutine that runs the step may do that; others return their errors.
package must

import (
	"fmt"
	"path/filepath"
	"runtime"
)

// failure is the panic value of a failed step.
type failure struct{ error }

// Do ends the step if there is an error.
func Do(err error) {
	if err != nil {
		panic(failure{located(err)})
	}
}

// Get is a value that comes with an error, which ends the step.
func Get[T any](value T, err error) T {
	if err != nil {
		panic(failure{located(err)})
	}
	return value
}

// located adds the line from which Do or Get was called.
func located(err error) error {
	_, file, line, _ := runtime.Caller(2)
	return fmt.Errorf("%s:%d: %w", filepath.Base(file), line, err)
}

// Try runs a step and returns the error that has ended it.
func Try(step func()) (err error) {
	defer Return(&err)
	step()
	return nil
}

// Return is deferred by a function whose body is a step: it returns the error that has ended it.
func Return(err *error) {
	switch ended := recover().(type) {
	case nil:
	case failure:
		*err = ended.error
	default:
		panic(ended)
	}
}
