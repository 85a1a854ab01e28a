// Command judge holds all judges of Meridian and all benchmarks: `judge AREA [flags]`.
package main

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

	"conformance/options"
	"conformance/process"
)

func main() {
	if len(os.Args) < 2 {
		list()
		return
	}
	for _, a := range areas {
		if a.name == os.Args[1] {
			os.Exit(judge(a))
		}
	}
	fmt.Fprintf(os.Stderr, "there is no area %q\n\n", os.Args[1])
	list()
	os.Exit(2)
}

// judge runs an area and gives the exit code.
func judge(a area) int {
	flag.CommandLine = flag.NewFlagSet("judge "+a.name, flag.ExitOnError)
	flag.CommandLine.Usage = func() {
		fmt.Fprintf(flag.CommandLine.Output(), "judge %s [flags]: %s\n", a.name, a.proves)
		flag.PrintDefaults()
	}
	options.Arguments = os.Args[2:]
	if slices.Contains(inAccounts, a.name) {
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
		err = a.run(ctx)
	}
	took := time.Since(began).Round(time.Second)
	if err == nil {
		fmt.Printf("PASS %s in %v\n", a.name, took)
		return 0
	}
	fmt.Printf("%s\nFAIL %s in %v: %v\nrepeat with: conformance/judge %s %s-seed %d\n", process.Report(), a.name, took, err, a.name,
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
func install(ctx context.Context, a area) error {
	scripts := a.needs
	if !asked("quick") {
		scripts = append(scripts, a.more...)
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

func list() {
	fmt.Println("usage: conformance/judge AREA [-meridian PATH] [-seed N] [-quick] [flags of the area; -help lists them]")
	fmt.Printf("\n%-20s %-8s %-8s %s\n", "area", "takes", "-quick", "proves")
	for _, a := range areas {
		fmt.Printf("%-20s %-8s %-8s %s\n", a.name, a.takes, a.quick, a.proves)
	}
	fmt.Printf("\nWith -account, these judge an account of `meridian host`: %s\n", strings.Join(inAccounts, ", "))
}
