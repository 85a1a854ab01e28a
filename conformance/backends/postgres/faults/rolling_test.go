package faults

import (
	"slices"
	"testing"
)

func TestEveryMemberGoesThereAndBackAndThereForGood(t *testing.T) {
	var names []string
	for n, f := range rolling(settings{held: "--hold-level=1"}) {
		names = append(names, f.name)
		if n > 0 && (f.needs != anything || f.goal != handOverGoal || f.inject == nil) {
			t.Errorf("%s: needs %v, at most %v", f.name, f.needs, f.goal)
		}
	}
	want := []string{
		"nothing",
		"m1 becomes the other, held", "m2 becomes the other, held", "m3 becomes the other, held",
		"m1 becomes the first program", "m2 becomes the first program", "m3 becomes the first program",
		"m1 becomes the other, for good", "m2 becomes the other, for good", "m3 becomes the other, for good",
		"the first program is refused",
	}
	if !slices.Equal(names, want) {
		t.Errorf("%q", names)
	}
}

func TestOneBinaryIsTwoProgramsByTheirArguments(t *testing.T) {
	before, held, other := programs(settings{binary: "old", before: "--hold-level=1 --x", roll: "new",
		held: "--hold-level=1"})
	if before.binary != "old" || !slices.Equal(before.args, []string{"--hold-level=1", "--x"}) {
		t.Errorf("%+v", before)
	}
	if held.binary != "new" || !slices.Equal(held.args, []string{"--hold-level=1"}) {
		t.Errorf("%+v", held)
	}
	if other.binary != "new" || len(other.args) != 0 {
		t.Errorf("for good is held by nothing: %+v", other)
	}
}

func TestOnlyWhoSaysThatItIsTooOldCounts(t *testing.T) {
	fatal := func(words string) string {
		return `{"level":"fatal","ts":"2026-01-01T00:00:00Z","msg":"stopped","error":"` + words + `"}` + "\n"
	}
	earlier := `{"level":"info","msg":"the level is 1"}` + "\n"
	for words, old := range map[string]bool{
		"the journal's entry at slot 7 takes level 2, and this member is held at level 1":                      true,
		"the journal's entry at slot 7 cannot be understood: command 41 at byte 4 was made by a newer version": true,
		"the newest checkpoint was written by a newer version (image format 4)":                                true,
		"the journal is damaged at slot 7":                                                                     false,
		"connection refused":                                                                                   false,
		"":                                                                                                     false,
	} {
		want := ""
		if old {
			want = words
		}
		if got := refusal(earlier + fatal(words)); got != want {
			t.Errorf("%q: %q", words, got)
		}
	}
	if got := refusal(""); got != "" {
		t.Errorf("a silent end says %q", got)
	}
	if got := refusal("panicked: a newer version\n"); got != "panicked: a newer version" {
		t.Errorf("a line that is no JSON is shown whole: %q", got)
	}
}
