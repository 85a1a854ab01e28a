// Package postgres brings up PostgreSQL as people run it when it must not lose anything: a monitor of
// pg_auto_failover and three nodes, one of whose standbys has every commit before it is acknowledged. Everything
// is on loopback, in one directory, by the programs of Debian's packages, as an unprivileged user. It can
// kill the primary with all that belongs to it, wait for the promotion, and bring the killed node back.
package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"syscall"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

// Options say how a cluster is made.
type Options struct {
	// TempDir holds the cluster's directory; a tmpfs if empty, so that tests do not depend on the disk's speed.
	TempDir string
	// Nodes is how many hold the data; three if zero. One stands alone, without standbys.
	Nodes int
	// Password is required of the journal's user over TCP, unless empty.
	Password string
	// FastReads lets the journal's user see the standbys, as the manual advises.
	FastReads bool
	// Settings are added to each node's configuration.
	Settings map[string]string
	// Disk is the size of each node's directory, a file system of its own in memory; part of a larger one if zero.
	Disk int64
}

// Database is a monitor and its nodes.
type Database struct {
	// Dir holds everything: data, logs, sockets.
	Dir string
	// Nodes are those that hold the data.
	Nodes []*Node

	options Options
	monitor *Node
	owner   owner
}

const (
	// name is that of the journal's database.
	name = "journal"
	// User is Meridian's database role.
	User = "meridian"

	readyLimit = 3 * time.Minute
)

// Start makes a cluster and waits until all its nodes are healthy; on an error nothing is left running.
func Start(ctx context.Context, options Options) (*Database, error) {
	options.Nodes = cmp.Or(options.Nodes, 3)
	d := &Database{options: options}
	ctx, cancel := context.WithTimeout(ctx, process.Patient(readyLimit))
	defer cancel()
	if err := must.Try(func() { d.bringUp(ctx) }); err != nil {
		return nil, errors.Join(err, d.Stop())
	}
	return d, nil
}

func (d *Database) bringUp(ctx context.Context) {
	d.owner = must.Get(findOwner())
	d.Dir = must.Get(os.MkdirTemp(cmp.Or(d.options.TempDir, process.TempDir()), "pg-"))
	must.Do(d.owner.give(d.Dir))
	d.startMonitor(ctx)
	for i := range d.options.Nodes {
		node := d.newNode(fmt.Sprintf("n%d", i+1))
		d.Nodes = append(d.Nodes, node)
		node.create()
		// The first node is the primary. The others copy its settings.
		if i == 0 {
			must.Do(d.await(ctx, func(states []State) bool { return states[0].Reported == "single" }))
			d.prepare(ctx)
		}
	}
	must.Do(d.AwaitHealthy(ctx))
}

// prepare completes pg_auto_failover's settings on the first node, before it has standbys.
func (d *Database) prepare(ctx context.Context) {
	statements := []string{
		// Its own default keeps 8 GB, and a fast base backup waits for no checkpoint.
		"ALTER SYSTEM SET wal_keep_size = '512MB'",
		"ALTER SYSTEM SET checkpoint_completion_target = 0",
		// The journal must do with the rights of an owner.
		"CREATE USER " + User,
		fmt.Sprintf("CREATE DATABASE %s OWNER %s", name, User),
	}
	if d.options.FastReads {
		statements = append(statements, "GRANT pg_read_all_stats TO "+User)
	}
	for name, value := range d.options.Settings {
		statements = append(statements, fmt.Sprintf("ALTER SYSTEM SET %s = '%s'", name, value))
	}
	if d.options.Password != "" {
		statements = append(statements, fmt.Sprintf("ALTER USER %s PASSWORD '%s'", User, d.options.Password))
		d.Nodes[0].demandPassword()
	}
	conn := must.Get(d.connect(ctx, d.Nodes[0], "postgres"))
	defer conn.Close(ctx)
	for _, statement := range append(statements, "SELECT pg_reload_conf()") {
		must.Get(conn.Exec(ctx, statement))
	}
	if len(d.options.Settings) == 0 {
		return
	}
	// Some settings need a new postmaster, which the keeper starts when the old one ends.
	was := must.Get(d.Nodes[0].postmaster())
	must.Do(syscall.Kill(was, syscall.SIGINT))
	must.Do(process.Await(ctx, time.Minute, "PostgreSQL's first node to start again",
		func(ctx context.Context) (bool, string) {
			now, err := d.Nodes[0].postmaster()
			return err == nil && now != was && d.commits(ctx, d.Nodes[0]), fmt.Sprint(err)
		}))
}

// URL names all nodes and asks for the one that takes writes.
func (d *Database) URL() string { return d.URLOf(name) }

// URLOf is URL for another database.
func (d *Database) URLOf(database string) string {
	if d.options.Password == "" {
		return d.url(database, url.User(User))
	}
	return d.url(database, url.UserPassword(User, d.options.Password))
}

// JournalURL is URL with the password in a file, as --journal requires.
func (d *Database) JournalURL(passwordFile string) string {
	return d.url(name, url.User(User)) + "&password_file=" + url.QueryEscape(passwordFile)
}

func (d *Database) url(database string, user *url.Userinfo) string {
	var hosts []string
	for _, node := range d.Nodes {
		hosts = append(hosts, fmt.Sprintf("127.0.0.1:%d", node.Port))
	}
	all := url.URL{Scheme: "postgres", User: user, Host: strings.Join(hosts, ","), Path: database,
		RawQuery: "target_session_attrs=read-write&sslmode=disable"}
	return all.String()
}

// Stop ends everything and deletes the directory.
func (d *Database) Stop() error {
	all := d.Nodes
	if d.monitor != nil {
		all = append(all, d.monitor)
	}
	for _, node := range all {
		if node.keeper.Alive() {
			// It may end at this moment.
			_ = node.keeper.Signal(syscall.SIGINT)
		}
	}
	var failures []error
	for _, node := range all {
		if node.keeper != nil {
			select {
			case <-node.keeper.Done():
			case <-time.After(10 * time.Second):
			}
		}
		failures = append(failures, node.Kill())
		if node.ownDisk {
			failures = append(failures, cluster.Unmount(node.dir))
		}
	}
	return errors.Join(append(failures, process.Discard(d.Dir))...)
}
