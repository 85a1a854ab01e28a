package alerts

import (
	"slices"
	"strings"
	"testing"
	"time"

	"conformance/harness/must"
)

func TestAReplayHoldsGaugesAndContinuesOnlyLastingCounters(t *testing.T) {
	const head = "# TYPE done_total counter\n"
	good := must.Get(parse(head+"done_total 10\nlevel 1\ngone 1\nlast_time_seconds 990\n", time.Unix(1000, 0)))
	bad := must.Get(parse(head+"done_total 13\nlevel 2\nnew 1\nlast_time_seconds 990\n", time.Unix(1030, 0)))

	for _, c := range []struct {
		name string
		how  course
		want string
	}{
		{"done_total", once, "10 13 13"},
		{"done_total", lasting, "10 16 22"},
		{"level", lasting, "1 2 2"},
		{"gone", once, "1 stale _"},
		{"new", once, "_ 1 1"},
		{"last_time_seconds", once, "3590 3620 3620"},
	} {
		values := strings.Fields(replay{good, bad, c.how}.values(c.name + "{" + targetLabels + "}"))
		if got := strings.Join(values[faultAt-1:faultAt+2], " "); got != c.want {
			t.Errorf("%s around the fault: %s, and not %s", c.name, got, c.want)
		}
	}
}

func TestARuleThatHasNotFiredIsNamed(t *testing.T) {
	rules := ruleFile{text: "- alert: Old\n# - alert: Disabled\n- expr: up\n  alert: 'New'\n"}
	if silent := rules.without(map[string]bool{"Old": true}); !slices.Equal(silent, []string{"New"}) {
		t.Errorf("silent: %v", silent)
	}
}
