// Package inputs gives etcd and Meridian the same unusual inputs and compares the results:
// configuration files from editors, Helm and Windows, flag spellings, signals, encodings,
// certificates without names and compressed snapshots.
package inputs

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"conformance/harness/options"
	"conformance/harness/process"
)

// input is one test case for both servers.
type input struct {
	name string
	// args override the default flags. args, env and config may use {dir}, {client}, {secure} and
	// {peer}.
	args, env []string
	// config is appended to the defaults in a configuration file; save encodes that file.
	config string
	save   func([]byte) []byte
	// prepare puts files into the directory.
	prepare func(dir string) error
	// look describes the result. If it is nil, only a successful start is compared.
	look func(context.Context, *sandbox) (string, error)
	// better is Meridian's intended different result. reads allows Meridian to accept input that etcd
	// rejects.
	better string
	reads  bool
}

func (i input) agrees(etcd, meridian string) bool {
	return etcd == meridian || i.better != "" && meridian == i.better || i.reads && etcd == refused && meridian != refused
}

const refused = "does not start"

// Main is the area inputs.
func Main(ctx context.Context) error {
	verbose := flag.Bool("v", false, "print every answer")
	only := flag.String("rows", "", "compare only rows with this in their names")
	common := options.Parse(nil)
	dir, err := os.MkdirTemp(process.TempDir(), "inputs-")
	if err != nil {
		return err
	}
	defer process.Discard(dir)
	sandbox, err := newSandbox(dir)
	if err != nil {
		return err
	}
	all := slices.Concat(files(), numbers(), texts(), urls(), logs(), paths(), suites(), signals(), requests(), snapshots())
	all = slices.DeleteFunc(all, func(one input) bool { return !strings.Contains(one.name, *only) })
	wrong := 0
	for _, one := range all {
		var found [2]string
		for side, binary := range []string{options.Tool("etcd"), common.Meridian} {
			if found[side], err = sandbox.try(ctx, binary, one); err != nil {
				return fmt.Errorf("%s, %s: %w", one.name, binary, err)
			}
		}
		same := one.agrees(found[0], found[1])
		if !same {
			wrong++
		}
		if !same || *verbose {
			fmt.Printf("%s: %s\n\tetcd:     %s\n\tmeridian: %s\n", map[bool]string{true: "good", false: "DIFFERENT"}[same], one.name,
				found[0], found[1])
		}
	}
	fmt.Printf("%d inputs, %d differ\n", len(all), wrong)
	if wrong > 0 {
		return fmt.Errorf("%d inputs are not taken as by etcd", wrong)
	}
	return nil
}
