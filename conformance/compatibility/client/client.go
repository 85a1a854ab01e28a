package client

import (
	"context"
	"fmt"
	"os"

	"conformance/harness/options"
	"conformance/harness/process"
)

// Main is the area client: the tests of this folder.
func Main(ctx context.Context) error {
	return Test(ctx, options.Parse(nil), 1, "")
}

// Test runs them against a cluster of so many members.
func Test(ctx context.Context, common options.Common, members int, journal string) error {
	command := process.Command(ctx, "go", "test", "-buildvcs=false", "-count=1", "./compatibility/client")
	command.Dir, command.Stdout, command.Stderr = options.Root(), os.Stdout, os.Stderr
	command.Env = append(command.Env, "MERIDIAN="+common.Meridian, fmt.Sprintf("MEMBERS=%d", members), "JOURNAL="+journal)
	return command.Run()
}
