package bench

import (
	"context"
	"slices"
	"testing"
)

func TestTheSearchEndsWithinAFifthOfTheLargestCountThatHolds(t *testing.T) {
	for _, largest := range []int{700, 5000, 33_000, 400_000} {
		found := searchNodes(5000, 1_000_000, func(count int) bool { return count <= largest })
		if found > largest || found < largest*4/5 {
			t.Errorf("%d hold, and the search finds %d", largest, found)
		}
	}
	if found := searchNodes(5000, 8000, func(int) bool { return true }); found != 8000 {
		t.Errorf("all up to 8000 hold, and the search finds %d", found)
	}
	if found := searchNodes(5000, 8000, func(int) bool { return false }); found != 0 {
		t.Errorf("none holds, and the search finds %d", found)
	}
}

func TestOneStallDoesNotEndTheSearch(t *testing.T) {
	trials := 0
	found := searchNodes(5000, 40_000, twice(func(int) bool {
		trials++
		return trials != 2
	}))
	if found != 40_000 {
		t.Errorf("all counts hold but for one stall, and the search finds %d", found)
	}
}

func TestEachLongTrialHasAStoreOfItsOwn(t *testing.T) {
	started, stopped := 0, 0
	target := &stores{start: func(context.Context, string) (*System, error) {
		if started != stopped {
			t.Error("a store starts beside the one before it")
		}
		started++
		return &System{stop: func() { stopped++ }}, nil
	}}

	var tried []int
	figures := confirmNodes(10_000, 6000, func(count int) []Figure {
		target.next(t.Context())
		tried = append(tried, count)
		return nil
	})
	target.Stop()
	if !slices.Equal(tried, []int{10_000, 8000, 6400}) || stopped != 3 || figures[0].Value != 0 {
		t.Errorf("tried %v on %d stores, and found %v", tried, stopped, figures)
	}
}
