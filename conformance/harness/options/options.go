// Package options holds the flags that every area of the judge command takes.
package options

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"
)

// Common are the flags of all areas. An area defines its own with the package flag and calls Parse.
type Common struct {
	// Meridian is the server to judge.
	Meridian string
	// Seed seeds all random choices.
	Seed uint64
	// Quick asks for a short run.
	Quick bool
}

var (
	// Arguments holds the command line after the area's name.
	Arguments []string
	// Seed is that of Parse, for the message that says how to repeat a run.
	Seed uint64
)

// Root is the folder conformance.
func Root() string {
	_, here, _, _ := runtime.Caller(0)
	return filepath.Join(filepath.Dir(here), "..", "..")
}

// Tool is a program that build-tools.sh or build-kubernetes.sh has built. ETCD names another etcd.
func Tool(name string) string {
	if other := os.Getenv("ETCD"); other != "" && name == "etcd" {
		return other
	}
	return filepath.Join(Root(), "bin", name)
}

// Planted is the path of the real etcd for a test that plants faults in what it judges. Such tests start servers and take
// minutes, so they run in `judge planted` alone.
func Planted(t interface {
	Helper()
	Skip(...any)
}) string {
	t.Helper()
	if os.Getenv("PLANTED") == "" {
		t.Skip("starts servers: conformance/judge planted runs it")
	}
	return Tool("etcd")
}

// Meridian is the release build of this tree, or what the environment variable MERIDIAN names.
func Meridian() string {
	if other := os.Getenv("MERIDIAN"); other != "" {
		return other
	}
	return filepath.Join(filepath.Dir(Root()), "target", "release", "meridian")
}

// AccountVariable is set by -account. It is a variable of the environment so that it reaches the areas that are Go tests.
const AccountVariable = "JUDGE_ACCOUNT"

// InAccount tells whether the judged store is an account of `meridian host` instead of a single server.
func InAccount() bool { return os.Getenv(AccountVariable) != "" }

// Parse reads the command line. Quick gives other values to flags that were not set, if -quick was.
func Parse(quick map[string]string) Common {
	var c Common
	flag.StringVar(&c.Meridian, "meridian", Meridian(), "the server to judge; an etcd must pass as well")
	flag.Uint64Var(&c.Seed, "seed", uint64(time.Now().UnixNano()%1e9), "what everything random follows from")
	flag.BoolVar(&c.Quick, "quick", false, "a short run")
	// ExitOnError: it does not return one.
	_ = flag.CommandLine.Parse(Arguments)
	Seed = c.Seed
	given := map[string]bool{}
	flag.Visit(func(f *flag.Flag) { given[f.Name] = true })
	for name, value := range quick {
		if c.Quick && !given[name] {
			if err := flag.Set(name, value); err != nil {
				panic(err)
			}
		}
	}
	path, err := filepath.Abs(c.Meridian)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "no server to judge: %v (cargo build --release)\n", err)
		os.Exit(2)
	}
	c.Meridian = path
	return c
}
