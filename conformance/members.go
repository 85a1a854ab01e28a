package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"conformance/backends/cosmos"
	"conformance/backends/postgres"
	"conformance/backends/postgres/faults"
	"conformance/compatibility/client"
	"conformance/compatibility/differential"
	"conformance/data/kill"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// onPostgres compares three members with etcd on random requests, then kills the leader and the primary under load.
func onPostgres(ctx context.Context) error {
	requests := flag.Int("requests", 10_000, "how many random requests")
	common := options.Parse(map[string]string{"requests": "1500"})
	database, err := postgres.Start(ctx, postgres.Options{Nodes: 1})
	if err != nil {
		return err
	}
	err = differential.Members(common, database.URL(), 3, *requests, !common.Quick)
	if err == nil && !common.Quick {
		err = client.Test(ctx, common, 3, database.URL())
	}
	if err := errors.Join(err, database.Stop()); err != nil {
		return err
	}
	return faults.Judge(ctx, common, "", faults.Failover, time.Second)
}

// onCosmos does the same on an emulated account, without its faults and with.
func onCosmos(ctx context.Context) error {
	account := flag.String("account", "", "a real account instead, cosmos://NAME/EtcdDB/EtcdData?key_file=FILE: it costs what it writes")
	draw := flag.Int("draw", 24, "so many faults drawn by the seed, after those by themselves")
	common := options.Parse(nil)
	requests, withFaults, rounds := 10_000, 4_000, 40
	if common.Quick {
		requests, withFaults, rounds = 1_000, 400, 0
	}
	if err := differentialOnCosmos(ctx, common, *account, requests, withFaults, rounds); err != nil || *account != "" {
		return err
	}
	err := onAccount(ctx, common, "", cosmos.Options{}, func(service *cosmos.Service, journal string) error {
		silence := func() { must.Do(service.Inject(cosmos.FaultRule{Kind: cosmos.Silent})) }
		return cluster.CheckShutdown(ctx, common.Meridian, journal, silence, func() int64 { return int64(service.Injected()) })
	})
	if err != nil {
		return err
	}
	const quick = "leader killed -9|replies to creates lost|the write region moves"
	if common.Quick {
		return faults.Judge(ctx, common, cosmos.Strong, quick, time.Second)
	}
	if err := faults.Judge(ctx, common, cosmos.Strong, "", 3*time.Second); err != nil {
		return err
	}
	if err := faults.JudgeKeys(ctx, common); err != nil {
		return err
	}
	return faults.Draw(ctx, common, cosmos.BoundedStaleness, *draw)
}

// differentialOnCosmos sends random requests to a cluster on a healthy account, then to one on an account with faults.
func differentialOnCosmos(ctx context.Context, common options.Common, journal string, requests, withFaults, rounds int) error {
	err := onAccount(ctx, common, journal, cosmos.Options{}, func(_ *cosmos.Service, journal string) error {
		if err := differential.Members(common, journal, 3, requests, false); err != nil || rounds == 0 {
			return err
		}
		if err := client.Test(ctx, common, 3, journal); err != nil {
			return err
		}
		return kill.Rounds(ctx, common, rounds, "--journal="+journal, fmt.Sprintf("--initial-cluster-token=kill-%d", common.Seed))
	})
	if err != nil || journal != "" {
		return err
	}
	return onAccount(ctx, common, "", cosmos.Options{Delay: 2 * time.Millisecond, Page: 7}, func(service *cosmos.Service, journal string) error {
		for _, s := range []cosmos.FaultRule{
			{Kind: cosmos.Throttled, Share: 0.05, Wait: 20 * time.Millisecond}, {Kind: cosmos.LostReply, Operation: "create", Share: 0.02},
			{Kind: cosmos.LostRequest, Share: 0.01}, {Kind: cosmos.UnavailableAfter, Operation: "create", Share: 0.01},
			{Kind: cosmos.RetryWith, Operation: "create", Share: 0.01}, {Kind: cosmos.Gone, Share: 0.005},
		} {
			if err := service.Inject(s); err != nil {
				return err
			}
		}
		return differential.Members(common, journal, 3, withFaults, false)
	})
}

// onAccount does something with a container of an account: of the one that is named, or of a new emulated one.
func onAccount(ctx context.Context, common options.Common, journal string, o cosmos.Options, do func(*cosmos.Service, string) error) error {
	if journal != "" {
		if _, err := process.Run(ctx, common.Meridian, "cosmos", "init", journal); err != nil {
			return err
		}
		return do(nil, journal)
	}

	dir, err := os.MkdirTemp("", "cosmos-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	o.Seed = common.Seed
	service, err := cosmos.Start(o, dir)
	if err != nil {
		return err
	}
	defer service.Stop()
	if err := service.Init(ctx, common.Meridian); err != nil {
		return err
	}
	return do(service, service.Journal(""))
}

// contract runs the backend's own tests on an emulated account.
func contract(ctx context.Context) error {
	common := options.Parse(nil)
	return onAccount(ctx, common, "", cosmos.Options{Delay: time.Millisecond}, func(_ *cosmos.Service, journal string) error {
		variable := "MERIDIAN_TEST_COSMOS=" + journal
		return errors.Join(cargoTest(ctx, variable, "tests::account::"), cargoTest(ctx, variable, "wire::tests::"))
	})
}

// cargoTest runs the Rust tests whose names contain the filter, with a variable that names their service.
func cargoTest(ctx context.Context, variable, filter string) error {
	command := process.Command(ctx, "cargo", "test", "--lib", "--", "--include-ignored", filter)
	command.Dir = filepath.Dir(options.Root())
	command.Env = append(command.Env, variable)
	output, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("cargo test %s: %w\n%s", filter, err, output)
	}

	passed := bytes.Count(output, []byte(" ... ok\n"))
	if passed == 0 {
		return fmt.Errorf("no Rust test has %q in its name", filter)
	}
	fmt.Printf("%d tests of %s passed\n", passed, filter)
	return nil
}

// restore runs the script that restores stores of an etcd.
func restore(ctx context.Context) error {
	command := process.Command(ctx, "data/restore/run.sh")
	command.Env = append(command.Env, "MERIDIAN="+options.Parse(nil).Meridian)
	return shown(command)
}

// shown runs a command of this folder and passes its output through.
func shown(command *exec.Cmd) error {
	command.Dir, command.Stdout, command.Stderr = options.Root(), os.Stdout, os.Stderr
	return command.Run()
}

// planted runs the tests of the judges.
func planted(ctx context.Context) error {
	options.Parse(nil)
	command := process.Command(ctx, "go", "test", "-buildvcs=false", "-count=1", "-p=1", "-timeout=1h", "./...")
	command.Env = append(command.Env, "PLANTED=1")
	return shown(command)
}
