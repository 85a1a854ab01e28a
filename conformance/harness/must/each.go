package must

import (
	"errors"

	"golang.org/x/sync/errgroup"
)

// Each runs a step for every item, so many at a time, and returns the errors of all.
func Each[T any](items []T, atOnce int, step func(T)) error {
	failures := make([]error, len(items))
	var running errgroup.Group
	running.SetLimit(max(atOnce, 1))
	for i, item := range items {
		running.Go(func() error {
			failures[i] = Try(func() { step(item) })
			return nil
		})
	}
	return errors.Join(running.Wait(), errors.Join(failures...))
}
