// Package runner is the command line of the judges and of the benchmarks: it installs what an area needs, runs the area and
// prints the verdict.
package runner

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"conformance/harness/options"
	"conformance/harness/process"
)

// Area is a set of checks or benchmarks that runs by itself. It is an alias so that go vet accepts tables of areas without
// field names in other packages.
type Area = struct {
	Name string
	// Takes and Quick are roughly how long it takes on two cores, in full and with -quick.
	Takes, Quick string
	Proves       string
	// Needs are scripts that install what is missing, as paths from conformance/ with their arguments; More are those that a
	// full run needs too.
	Needs, More []string
	Run         func(context.Context) error
}

// Main runs the area that the command line names and exits, or lists all areas. Those named in inAccounts take -account.
func Main(areas []Area, inAccounts []string) {
	if len(os.Args) < 2 {
		list(areas, inAccounts)
		return
	}
	for _, a := range areas {
		if a.Name == os.Args[1] {
			os.Exit(judge(a, inAccounts))
		}
	}
	fmt.Fprintf(os.Stderr, "there is no area %q\n\n", os.Args[1])
	list(areas, inAccounts)
	os.Exit(2)
}

// judge runs an area and gives the exit code.
func judge(a Area, inAccounts []string) int {
	flag.CommandLine = flag.NewFlagSet("judge "+a.Name, flag.ExitOnError)
	flag.CommandLine.Usage = func() {
		fmt.Fprintf(flag.CommandLine.Output(), "judge %s [flags]: %s\n", a.Name, a.Proves)
		flag.PrintDefaults()
	}
	options.Arguments = os.Args[2:]
	if slices.Contains(inAccounts, a.Name) {
		flag.BoolFunc("account", "judge an account of a host instead of a single server", func(string) error {
			return os.Setenv(options.AccountVariable, "1")
		})
	}
	flag.Bool("install", false, "only install and build the tools that the area needs")
	flag.Bool("installed", false, "install nothing, because -install has run")
	log.SetFlags(log.Ltime)
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	// A second signal ends it at once, and the kernel ends its children.
	context.AfterFunc(ctx, cancel)
	began := time.Now()
	err := install(ctx, a)
	if err == nil && asked("install") {
		return 0
	}
	if err == nil {
		err = a.Run(ctx)
	}
	took := time.Since(began).Round(time.Second)
	if err == nil {
		fmt.Printf("PASS %s in %v\n", a.Name, took)
		return 0
	}
	fmt.Printf("%s\nFAIL %s in %v: %v\nrepeat with: conformance/judge %s %s-seed %d\n", process.Report(), a.Name, took, err, a.Name,
		switches(), options.Seed)
	return 1
}

func asked(names ...string) bool {
	return slices.ContainsFunc(options.Arguments, func(argument string) bool { return slices.Contains(names, strings.TrimLeft(argument, "-")) })
}

// switches are those of the command line that a repetition needs.
func switches() (given string) {
	for _, name := range []string{"quick", "account"} {
		if asked(name) {
			given += "-" + name + " "
		}
	}
	return given
}

// install runs the scripts that install an area's missing tools.
func install(ctx context.Context, a Area) error {
	scripts := a.Needs
	if !asked("quick") {
		scripts = append(scripts, a.More...)
	}
	if asked("h", "help") || asked("installed") && !asked("install") {
		return nil
	}
	for _, script := range scripts {
		words := strings.Fields(script)
		command := process.Command(ctx, filepath.Join(options.Root(), words[0]), words[1:]...)
		// Their output shows progress.
		command.Stdout, command.Stderr = os.Stderr, os.Stderr
		if err := command.Run(); err != nil {
			return fmt.Errorf("%s: %w", script, err)
		}
	}
	return nil
}

func list(areas []Area, inAccounts []string) {
	fmt.Println("usage: conformance/judge AREA [-meridian PATH] [-seed N] [-quick] [flags of the area; -help lists them]")
	fmt.Printf("\n%-20s %-8s %-8s %s\n", "area", "takes", "-quick", "proves")
	for _, a := range areas {
		fmt.Printf("%-20s %-8s %-8s %s\n", a.Name, a.Takes, a.Quick, a.Proves)
	}
	if len(inAccounts) > 0 {
		fmt.Printf("\nWith -account, these judge an account of `meridian host`: %s\n", strings.Join(inAccounts, ", "))
	}
}
