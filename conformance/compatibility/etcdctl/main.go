// Package etcdctl runs every etcdctl command and flag against a real etcd and another server, and compares output, error output
// and exit code. masks.go lists the parts that differ between equal servers; any other difference fails the run.
package etcdctl

import (
	"context"
	"embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"conformance/harness/beside"
	"conformance/harness/cluster"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
)

//go:embed scripts
var files embed.FS

// parallel is how many scripts run at once.
const parallel = 3

// Main is the area etcdctl.
func Main(context.Context) error {
	only := flag.String("only", "", "run the scripts whose name matches")
	programs := beside.Programs(options.Parse(nil).Meridian)
	wanted, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	scripts, err := beside.ReadScripts(files)
	if err != nil {
		return err
	}
	report := &beside.Report{Masks: masks, Known: known}
	var group errgroup.Group
	group.SetLimit(parallel)
	for _, script := range scripts {
		if wanted.MatchString(script.Name) {
			group.Go(func() error { return run(report, programs, script) })
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return report.Verdict()
}

// run asks every line of one script of fresh servers.
func run(report *beside.Report, programs [2]cluster.ServerOptions, script beside.Script) error {
	started := time.Now()
	dir, err := os.MkdirTemp(process.TempDir(), "etcdctl-")
	if err != nil {
		return err
	}
	defer process.Discard(dir)
	p := &pair{report: report, name: script.Name}
	flags, err := p.configure(&programs, script.Settings, dir)
	if err != nil {
		return err
	}
	servers, err := beside.Start(programs, flags...)
	if err != nil {
		return fmt.Errorf("%s: %w", script.Name, err)
	}
	defer servers.Remove()
	second := servers
	if p.second {
		if second, err = beside.Start(programs); err != nil {
			return err
		}
		defer second.Remove()
	}
	for i := range servers {
		if p.sides[i], err = newSide(servers[i], second[i], dir, p.secure, !programs[i].SameIdentity); err != nil {
			return err
		}
	}
	count := 0
	for _, request := range script.Requests {
		commands, err := parse(request)
		if err != nil {
			return fmt.Errorf("%s: %w", script.Name, err)
		}
		for _, each := range commands {
			if err := p.compare(each); err != nil {
				return fmt.Errorf("%s: %s: %w", script.Name, each.line, err)
			}
		}
		count += len(commands)
	}
	fmt.Printf("script %s: %d commands in %v\n", script.Name, count, time.Since(started).Round(100*time.Millisecond))
	return nil
}

// configure applies a script's settings and returns those that are flags of the servers. The others are
//
//	own       each server advertises where it listens, so that ids differ and are masked; else both have one identity
//	secure    TLS with client certificates, in {certificates}
//	second    one more server a side: {second}
func (p *pair) configure(programs *[2]cluster.ServerOptions, settings []string, dir string) (flags []string, err error) {
	p.second, p.secure = slices.Contains(settings, "second"), slices.Contains(settings, "secure")
	own := slices.Contains(settings, "own")
	flags = slices.DeleteFunc(slices.Clone(settings), func(each string) bool { return each[0] != '-' })
	for i := range programs {
		programs[i].SameIdentity = !own
	}
	if !p.secure {
		return flags, nil
	}
	ours, err := pki.New(dir, "ca")
	if err != nil {
		return nil, err
	}
	other, err := pki.New(dir+"/other", "other-ca")
	if err != nil {
		return nil, err
	}
	err = errors.Join(ours.Issue("server", pki.Certificate{CommonName: "server"}),
		ours.Issue("client", pki.Certificate{CommonName: "root"}),
		other.Issue("stranger", pki.Certificate{CommonName: "root"}))
	if err != nil {
		return nil, err
	}
	secure, err := ours.Client("client")
	for i := range programs {
		programs[i].Secure = secure
	}
	return append(flags, ours.ServerFlags("server")...), err
}
