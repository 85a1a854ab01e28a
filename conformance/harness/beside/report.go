package beside

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"conformance/harness/options"
)

// Mask hides a difference between two equal servers. Nothing that a client could rely on is masked.
type Mask struct {
	requests, pattern *regexp.Regexp
	with              string
}

// NewMask puts other text for a pattern in the responses to requests that match; to all, if that is empty.
func NewMask(requests, pattern, with string) Mask {
	return Mask{regexp.MustCompile(requests), regexp.MustCompile(pattern), with}
}

// Known is a difference that is no fault, with the reason why. Request, Want and Got are patterns for the request and
// for the line of either response; each must match. Keep them narrow.
type Known struct{ Request, Want, Got, Reason string }

// Report compares responses and counts the differences that nothing explains.
type Report struct {
	Masks []Mask
	Known []Known

	mu        sync.Mutex
	asked     int
	different int
	known     map[string]int
}

// linesShown is how many lines of a response that differ are printed.
const linesShown = 4

// Compare compares the two responses to a request line by line.
func (r *Report) Compare(request string, want, got string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked++
	a, b := strings.Split(r.Mask(request, want), "\n"), strings.Split(r.Mask(request, got), "\n")
	var lines []string
	for i := range max(len(a), len(b)) {
		x, y := "(no line)", "(no line)"
		if i < len(a) {
			x = a[i]
		}
		if i < len(b) {
			y = b[i]
		}
		if x != y && !r.explain(request, x, y) {
			lines = append(lines, fmt.Sprintf("  line %d\n    etcd:     %.600s\n    meridian: %.600s", i+1, x, y))
		}
	}
	if len(lines) > 0 {
		r.different++
		fmt.Printf("DIFFERS %.300s\n%s\n", request, strings.Join(lines[:min(len(lines), linesShown)], "\n"))
	}
}

// clusterID matches that field in protobuf's text and in JSON.
var clusterID = regexp.MustCompile(`(cluster_id"?: *"?)\d+`)

// Mask applies the masks to the response to a request.
func (r *Report) Mask(request, response string) string {
	if options.InAccount() {
		response = clusterID.ReplaceAllString(response, "$1...")
	}
	for _, mask := range r.Masks {
		if mask.requests.MatchString(request) {
			response = mask.pattern.ReplaceAllString(response, mask.with)
		}
	}
	return response
}

func (r *Report) explain(request, want, got string) bool {
	for _, known := range r.Known {
		if regexp.MustCompile(known.Request).MatchString(request) && regexp.MustCompile(known.Want).MatchString(want) &&
			regexp.MustCompile(known.Got).MatchString(got) {
			if r.known == nil {
				r.known = map[string]int{}
			}
			r.known[known.Reason]++
			return true
		}
	}
	return false
}

// Wrong records a failure that is not a difference between responses.
func (r *Report) Wrong(format string, arguments ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.different++
	fmt.Printf("WRONG "+format+"\n", arguments...)
}

// Verdict sums up; the error says how much differs.
func (r *Report) Verdict() error {
	for _, reason := range slices.Sorted(maps.Keys(r.known)) {
		fmt.Printf("  explained %d times: %s\n", r.known[reason], reason)
	}
	if r.different > 0 {
		return fmt.Errorf("%d responses differ from etcd's", r.different)
	}
	fmt.Printf("%d requests: no difference\n", r.asked)
	return nil
}
