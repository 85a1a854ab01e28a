package service

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// row is one figure of Meridian, and that of etcd if it has one.
type row struct {
	figure, unit   string
	meridian, etcd float64
	goal           goal
}

// none stands for a figure that etcd does not have.
var none = math.NaN()

// goal is what a figure should be. The zero value is no goal.
type goal struct {
	text  string
	isMet func(row) bool
}

func atMost(limit float64) goal {
	return goal{"≤ " + number(limit), func(r row) bool { return r.meridian <= limit }}
}

func above(limit float64) goal {
	return goal{"> " + number(limit), func(r row) bool { return r.meridian > limit }}
}

func ofEtcd(share float64) goal {
	return goal{"≤ " + number(share) + " × etcd", func(r row) bool { return r.meridian <= share*r.etcd }}
}

func (r row) line() string {
	verdict := ""
	if r.goal.isMet != nil {
		verdict = r.goal.text + ": missed"
		if r.goal.isMet(r) {
			verdict = r.goal.text + ": met"
		}
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s | %s |\n", r.figure, r.unit, number(r.meridian), number(r.etcd),
		number(r.meridian/r.etcd), verdict)
}

func table(rows []row) string {
	text := "| figure | unit | Meridian | etcd | ÷ etcd | goal |\n|---|---|--:|--:|--:|---|\n"
	for _, r := range rows {
		text += r.line()
	}
	return text
}

// number has three significant digits or more.
func number(value float64) string {
	switch {
	case math.IsNaN(value) || math.IsInf(value, 0):
		return "–"
	case math.Abs(value) >= 100:
		return fmt.Sprintf("%.0f", value)
	default:
		return fmt.Sprintf("%.3g", value)
	}
}

// quantile is in milliseconds.
func quantile(times []time.Duration, share float64) float64 {
	if len(times) == 0 {
		return none
	}
	rank := int(math.Ceil(share * float64(len(times))))
	return milliseconds(slices.Sorted(slices.Values(times))[max(rank, 1)-1])
}

func milliseconds(length time.Duration) float64 { return length.Seconds() * 1000 }
