package bench

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Figure is one measured number.
type Figure struct {
	Name, Unit string
	Value      float64
}

// Row is a figure of a scenario.
type Row struct{ Scenario, Figure, Unit string }

// Goal limits the last target's figure, as a fraction of another target's.
type Goal struct {
	Scenario, Figure string
	// Against is the other target.
	Against string
	// Limit is the least share of a throughput or of a number of nodes, and the most of everything else.
	Limit float64
}

// Table holds every figure of every round. A row has a column for each target.
type Table struct {
	Targets []string
	Goals   []Goal
	// GoalsOf are those of single targets, wherever their columns are. Such a target has no other goals.
	GoalsOf map[string][]Goal
	Rows    []Row
	// Notes stand below the table.
	Notes  []string
	values map[Row]map[string][]float64
	// places are the scenarios' in the table. A target that cannot do everything may be the first.
	places map[string]int
}

// Add adds the figures of one round of a scenario.
func (t *Table) Add(target, scenario string, figures []Figure) {
	if t.values == nil {
		t.values, t.places = map[Row]map[string][]float64{}, map[string]int{}
	}
	if _, known := t.places[scenario]; !known {
		t.places[scenario] = len(t.places)
	}
	for _, f := range figures {
		row := Row{scenario, f.Name, f.Unit}
		if t.values[row] == nil {
			t.values[row] = map[string][]float64{}
			t.Rows = append(t.Rows, row)
		}
		t.values[row][target] = append(t.values[row][target], f.Value)
	}
	slices.SortStableFunc(t.Rows, func(a, b Row) int { return t.places[a.Scenario] - t.places[b.Scenario] })
}

// Rounds are the values of each round.
func (t *Table) Rounds(row Row, target string) []float64 { return t.values[row][target] }

// Median is the median of all rounds; not a number if nothing was measured.
func (t *Table) Median(row Row, target string) float64 {
	sorted := slices.Sorted(slices.Values(t.values[row][target]))
	if len(sorted) == 0 {
		return math.NaN()
	}
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// share is the last target's figure as a share of another target's.
func (t *Table) share(row Row, of string) float64 {
	return t.Median(row, t.Targets[len(t.Targets)-1]) / t.Median(row, of)
}

// Markdown is the table with the last target's share of etcd's figures, and the goals beside the figures that have one.
func (t *Table) Markdown() string {
	var b strings.Builder
	b.WriteString("| scenario | figure | " + strings.Join(t.Targets, " | ") + " | ÷ etcd | goal |\n")
	b.WriteString("|---|---|" + strings.Repeat("--:|", len(t.Targets)+1) + "---|\n")
	for _, row := range t.Rows {
		fmt.Fprintf(&b, "| %s | %s |", row.Scenario, strings.TrimSuffix(row.Figure+", "+row.Unit, ", "))
		for _, target := range t.Targets {
			fmt.Fprintf(&b, " %s |", number(t.Median(row, target)))
		}
		fmt.Fprintf(&b, " %s | %s |\n", number(t.share(row, "etcd")), t.verdict(row))
	}
	return b.String()
}

// verdict names the goals of a row and tells which are reached.
func (t *Table) verdict(row Row) string {
	var verdicts []string
	for i, target := range t.Targets {
		goals, hasOwn := t.GoalsOf[target]
		label := target + " "
		if !hasOwn && i == len(t.Targets)-1 {
			goals, label = t.Goals, ""
		}

		for _, g := range goals {
			share := t.Median(row, target) / t.Median(row, g.Against)
			if g.Scenario == row.Scenario && g.Figure == row.Figure && !math.IsNaN(share) {
				verdicts = append(verdicts, label+g.verdict(row, share))
			}
		}
	}
	return strings.Join(verdicts, "; ")
}

func (g Goal) verdict(row Row, share float64) string {
	sign, reached := "≤", share <= g.Limit
	if row.Unit == "/s" || row.Figure == "nodes" {
		sign, reached = "≥", share >= g.Limit
	}
	outcome := map[bool]string{true: "reached", false: "missed"}[reached]
	return fmt.Sprintf("%s %s × %s: %s", sign, number(g.Limit), g.Against, outcome)
}

// number has three significant digits or more, and no exponent.
func number(v float64) string {
	switch a := math.Abs(v); {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return "–"
	case a >= 100:
		return fmt.Sprintf("%.0f", v)
	default:
		return fmt.Sprintf("%.3g", v)
	}
}
