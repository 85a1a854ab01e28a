package nodes

import "testing"

func TestSlowWritesAreCountedBesideWhatTheMachineLacked(t *testing.T) {
	seconds := trace{seconds: []counters{
		{},
		{writeTime: 2},
		{writeTime: 2, idle: 0.5, slowWrites: 100},
		{writeTime: 2, idle: 1, slowWrites: 101},
		{writeTime: 2, idle: 1.5, slowWrites: 111},
		{writeTime: 2, idle: 1.5, slowWrites: 121},
	}}
	want := "slow writes: 100 beside a queue at the disk, 20 beside full cores, 1 beside neither"
	if got := seconds.String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
