package cluster

import (
	"context"
	"debug/elf"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"conformance/harness/process"
)

//go:embed clock/realtime.c
var clockSource []byte

// BuildClock compiles a library into a directory that sets the wall clock of one process off, by as much as a file says at each
// moment, and returns its path. Monotonic clocks are left alone. The library is preloaded, which a static program would
// ignore, so that is refused.
func BuildClock(dir, program string) (string, error) {
	if isStatic(program) {
		return "", fmt.Errorf("%s is linked statically, so its clock cannot be set: judge the result of cargo build --release", program)
	}

	code, library := filepath.Join(dir, "realtime.c"), filepath.Join(dir, "realtime.so")
	if err := os.WriteFile(code, clockSource, 0o644); err != nil {
		return "", err
	}
	if _, err := process.Run(context.Background(), "cc", "-O2", "-shared", "-fPIC", "-o", library, code); err != nil {
		return "", err
	}
	return library, nil
}

// isStatic is false for a file that is no ELF program, such as a script.
func isStatic(program string) bool {
	file, err := elf.Open(program)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	return !slices.ContainsFunc(file.Progs, func(header *elf.Prog) bool { return header.Type == elf.PT_INTERP })
}

// SetClock makes the clock that the file rules wrong by so much. The file is mapped, so it is never made shorter.
func SetClock(file string, off time.Duration) error {
	open, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = open.WriteAt(fmt.Appendf(nil, "%20d\n", int64(off)), 0)
	return errors.Join(err, open.Close())
}

// ClockEnvironment returns the variables that make the file control a process's clock.
func ClockEnvironment(library, file string) []string {
	return []string{"LD_PRELOAD=" + library, "JUDGE_CLOCK=" + file}
}
