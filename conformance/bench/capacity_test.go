package bench

import "testing"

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
