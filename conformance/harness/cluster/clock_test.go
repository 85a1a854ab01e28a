package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestOneProcessHasAnotherTime(t *testing.T) {
	if _, err := exec.LookPath("cc"); err != nil {
		t.Fatal("no C compiler: apt-get install gcc")
	}
	dir := t.TempDir()
	library, err := BuildClock(dir, exec.Command("date").Path)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "clock")
	for _, off := range []time.Duration{0, 36 * time.Hour, -90 * time.Minute} {
		if err := SetClock(file, off); err != nil {
			t.Fatal(err)
		}
		date := exec.Command("date", "+%s")
		date.Env = append(os.Environ(), ClockEnvironment(library, file)...)
		said, err := date.Output()
		if err != nil {
			t.Fatal(err)
		}
		seconds, err := strconv.ParseInt(strings.TrimSpace(string(said)), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		if wrong := time.Until(time.Unix(seconds, 0)) - off; wrong.Abs() > 3*time.Second {
			t.Errorf("set off by %v, it is off by %v more", off, wrong)
		}
	}
}

func TestAStaticProgramIsRefused(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "static")
	compiler := exec.Command("cc", "-static", "-x", "c", "-o", program, "-")
	compiler.Stdin = strings.NewReader("int main(void) { return 0; }")
	if said, err := compiler.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, said)
	}

	if _, err := BuildClock(dir, program); err == nil || !strings.Contains(err.Error(), "linked statically") {
		t.Errorf("got %v", err)
	}
}
