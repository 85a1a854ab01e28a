package alerts

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"conformance/harness/options"
	"conformance/harness/process"
)

// The minutes of a replay, which has one sample a minute.
const (
	// faultAt is the first minute of the bad state. The good one fills the rules' windows before it.
	faultAt = 61
	// rateWindow is the longest window of a rate in the rules.
	rateWindow = 5
	// endAt leaves time for the longest `for`.
	endAt = faultAt + 70
)

// course says how the counters go on after the second scrape.
type course int

const (
	// once leaves them where they are, so the replay has only values that were scraped.
	once course = iota
	// lasting lets them grow at the rate that was measured between the two scrapes, for rules about a rate that lasts.
	lasting
)

// replay stretches two scrapes over hours. Gauges keep their scraped values.
type replay struct {
	good, bad scrape
	course    course
}

// alert selects alerts by their name and, in PromQL, by other labels.
type alert struct{ name, labels string }

func (a alert) String() string { return fmt.Sprintf("%s{%s}", a.name, a.labels) }

// values gives one series in promtool's notation.
func (r replay) values(series string) string {
	good, wasThere := r.good.samples[series]
	bad, isThere := r.bad.samples[series]
	// promtool's clock begins at 0, so a time is moved to keep the age that it had in its scrape.
	isTime := strings.HasSuffix(good.name, "_time_seconds") || strings.HasSuffix(bad.name, "_time_seconds")

	var words []string
	for minute := range endAt + 1 {
		value, scraped, anchor := bad.value, r.bad.at, faultAt
		switch {
		case minute < faultAt && !wasThere, minute > faultAt && !isThere:
			words = append(words, "_")
			continue
		case minute == faultAt && !isThere:
			words = append(words, "stale")
			continue
		case minute < faultAt:
			value, scraped, anchor = good.value, r.good.at, minute
		case bad.counts && r.course == lasting:
			perMinute := (bad.value - good.value) / r.bad.at.Sub(r.good.at).Minutes()
			value = good.value + perMinute*float64(minute-faultAt+1)
		}
		if isTime {
			value += float64(60*anchor) - float64(scraped.UnixMilli())/1000
		}
		words = append(words, strconv.FormatFloat(value, 'f', -1, 64))
	}
	return strings.Join(words, " ")
}

// check is an expression that must give one sample with the value 1 at a minute.
type check struct {
	expression string
	minute     int
}

func (a alert) series(state string) string {
	return fmt.Sprintf(`ALERTS{alertname=%q,alertstate=~%q,%s}`, a.name, state, a.labels)
}

// isAbsent holds if the good state has neither fired the alert nor made it pending.
func (a alert) isAbsent() []check {
	return []check{{"count(absent(" + a.series(".+") + "))", faultAt - 1}}
}

// fires holds if the bad state meets the alert's condition as it was scraped, and fires it when it lasts.
func (a alert) fires(how course) []check {
	metAt := faultAt
	if how == lasting {
		metAt += rateWindow
	}
	fired := fmt.Sprintf("max(max_over_time(%s[%dm]))", a.series("firing"), endAt-faultAt+1)
	return []check{{"max(" + a.series(".+") + ")", metAt}, {fired, endAt}}
}

// evaluate has promtool run the rules on the replay, and fails unless all checks hold. Its file is put into dir.
func (r replay) evaluate(ctx context.Context, rules ruleFile, dir string, checks []check) error {
	type object = map[string]any
	all := maps.Clone(r.good.samples)
	maps.Copy(all, r.bad.samples)

	var inputs, tests []object
	for _, series := range slices.Sorted(maps.Keys(all)) {
		if strings.Contains(rules.text, all[series].name) {
			inputs = append(inputs, object{"series": series, "values": r.values(series)})
		}
	}
	for _, c := range checks {
		tests = append(tests, object{"expr": c.expression, "eval_time": fmt.Sprint(c.minute, "m"),
			"exp_samples": []object{{"labels": "{}", "value": 1}}})
	}

	// JSON is YAML too.
	text, err := json.Marshal(object{"rule_files": []string{rules.path},
		"tests": []object{{"interval": "1m", "input_series": inputs, "promql_expr_test": tests}}})
	if err != nil {
		return err
	}
	file := filepath.Join(dir, "replay.yaml")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return err
	}
	_, err = process.Run(ctx, options.Tool("promtool"), "test", "rules", file)
	return err
}
