package kubernetes

import (
	"errors"
	"fmt"
	"strings"
)

// report counts the checks of a run and keeps those that failed. Only the goroutine that runs the phases checks.
type report struct {
	passed int
	failed []string
}

// check records one verdict and prints it at once; the detail is shown in both cases.
func (r *report) check(ok bool, name, format string, args ...any) {
	detail := strings.ReplaceAll(fmt.Sprintf(format, args...), "<nil>", "no error")
	line := strings.TrimSuffix(name+": "+detail, ": ")
	if ok {
		r.passed++
		fmt.Println("  PASS", line)
		return
	}
	r.failed = append(r.failed, line)
	fmt.Println("  FAIL", line)
}

// sound records a judge's findings as a verdict.
func (r *report) sound(wrong findings, name, format string, args ...any) {
	if format != "" {
		format += ", "
	}
	r.check(len(wrong) == 0, name, format+"wrong: %v", append(args, wrong)...)
}

// conclude repeats the failures and returns the verdict on the run.
func (r *report) conclude() error {
	fmt.Printf("%d checks passed, %d failed\n", r.passed, len(r.failed))
	for _, line := range r.failed {
		fmt.Println("  FAIL", line)
	}
	if len(r.failed) > 0 || r.passed == 0 {
		return errors.New("the control plane could tell the store from etcd")
	}
	return nil
}

// findings are the violations that a judge has detected.
type findings []string

func (f *findings) add(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

// String shows at most five, and how many there are.
func (f findings) String() string {
	if len(f) == 0 {
		return "nothing"
	}
	return fmt.Sprintf("%d: %s", len(f), strings.Join(f[:min(5, len(f))], "; "))
}

// err is nil if nothing was found.
func (f findings) err() error {
	if len(f) == 0 {
		return nil
	}
	return errors.New(f.String())
}

// differences compares two listings of the same objects.
func differences[V comparable](got, want map[string]V) (wrong findings) {
	for key, value := range want {
		if is, there := got[key]; !there || is != value {
			wrong.add("%s is %v, expected %v", key, is, value)
		}
	}
	for key := range got {
		if _, expected := want[key]; !expected {
			wrong.add("%s is not expected", key)
		}
	}
	return wrong
}
