package regions

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
)

type system string

const (
	meridian system = "Meridian"
	etcd     system = "etcd"
)

type column struct {
	system    system
	roundTrip time.Duration
}

func (c column) String() string { return fmt.Sprintf("%s at %v", c.system, c.roundTrip) }

// row is a figure. Meridian meets its goal if the figure, rounded to one decimal, is no greater.
type row struct {
	figure, unit string
	goal         float64
}

const noGoal = -1

// never is the time of something that did not happen.
var never = math.Inf(1)

type cell struct {
	row
	column
}

// table is safe for concurrent trials.
type table struct {
	columns []column

	mu     sync.Mutex
	rows   []row
	values map[cell]float64
}

func (t *table) set(r row, c column, value float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.values == nil {
		t.values = map[cell]float64{}
	}
	if !slices.Contains(t.rows, r) {
		t.rows = append(t.rows, r)
	}
	t.values[cell{r, c}] = value
}

// String is Markdown.
func (t *table) String() string {
	var text strings.Builder
	text.WriteString("| figure | unit |")
	for _, c := range t.columns {
		fmt.Fprintf(&text, " %v |", c)
	}
	text.WriteString(" goal |\n|---|---|" + strings.Repeat("--:|", len(t.columns)) + "---|\n")

	for _, r := range t.rows {
		fmt.Fprintf(&text, "| %s | %s |", r.figure, r.unit)
		outcome := "met"
		for _, c := range t.columns {
			value, isMeasured := t.values[cell{r, c}]
			if c.system == meridian && (!isMeasured || math.Round(value*10)/10 > r.goal) {
				outcome = "missed"
			}
			fmt.Fprintf(&text, " %s |", number(value, isMeasured))
		}
		if r.goal != noGoal {
			fmt.Fprintf(&text, " ≤ %g: %s", r.goal, outcome)
		}
		text.WriteString(" |\n")
	}
	return text.String()
}

func number(value float64, isMeasured bool) string {
	switch {
	case !isMeasured:
		return "–"
	case value == never:
		return "never"
	case value >= 100 || value == math.Trunc(value):
		return fmt.Sprintf("%.0f", value)
	default:
		return fmt.Sprintf("%.2f", value)
	}
}
