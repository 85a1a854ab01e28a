package alerts

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// stage owns the processes and files of one scenario.
type stage struct {
	ctx      context.Context
	meridian string
	rules    ruleFile
	// fired has the names of the rules that any scenario has fired.
	fired map[string]bool

	dir      string
	cleanUps []func()
}

// limit is for a state to show in the series. The longest takes a minute by design.
const limit = 30 * time.Second

func (s *stage) run(play func(*stage)) (err error) {
	defer must.Return(&err)
	s.dir = must.Get(os.MkdirTemp(process.TempDir(), "alerts-"))
	// PostgreSQL runs as another user.
	must.Do(os.Chmod(s.dir, 0o755))

	ctx, cancel := context.WithCancel(s.ctx)
	s.ctx = ctx
	defer func() {
		cancel()
		for _, cleanUp := range slices.Backward(s.cleanUps) {
			cleanUp()
		}
		_ = process.Discard(s.dir)
	}()
	play(s)
	return nil
}

func (s *stage) atEnd(cleanUp func()) { s.cleanUps = append(s.cleanUps, cleanUp) }

func (s *stage) path(name string) string { return filepath.Join(s.dir, name) }

// provoke waits until the target at a URL has none of the alerts, causes the fault, and waits until a scrape fires all of them.
func (s *stage) provoke(url, what string, how course, fault func(), alerts ...alert) {
	var absent, firing []check
	for _, a := range alerts {
		absent = append(absent, a.isAbsent()...)
		firing = append(firing, a.fires(how)...)
	}

	var good scrape
	s.await("a good state before "+what, func() error {
		good = must.Get(take(s.ctx, url))
		if len(good.samples) == 1 {
			return fmt.Errorf("%s does not answer", url)
		}
		return replay{good, good, once}.evaluate(s.ctx, s.rules, s.dir, absent)
	})

	fault()
	s.await("the alerts for "+what, func() error {
		return replay{good, must.Get(take(s.ctx, url)), how}.evaluate(s.ctx, s.rules, s.dir, firing)
	})
	for _, a := range alerts {
		log.Printf("  %s fires %s", what, a)
		s.fired[a.name] = true
	}
}

// await tries until there is no error. It pauses in between, because promtool is costly.
func (s *stage) await(what string, try func() error) {
	must.Do(process.Await(s.ctx, limit, what, func(ctx context.Context) (bool, string) {
		err := try()
		if err != nil {
			process.Pause(ctx, 2*time.Second)
		}
		return err == nil, fmt.Sprint(err)
	}))
}

// server is a member with its own port for metrics.
type server struct {
	*cluster.Server
	metrics string
}

func freeAddress() string { return fmt.Sprint("127.0.0.1:", must.Get(process.FreePorts(1))[0]) }

func (s *stage) prepare(o cluster.ServerOptions) server {
	if o.Binary == "" {
		o.Binary = s.meridian
	}
	o.Dir = must.Get(os.MkdirTemp(s.dir, "server-"))
	one := server{must.Get(cluster.NewServer(o)), "http://" + freeAddress()}
	one.Add("--listen-metrics-urls=" + one.metrics)
	s.atEnd(one.Kill)
	return one
}

func (s *stage) start(o cluster.ServerOptions) server {
	one := s.prepare(o)
	must.Do(one.Restart())
	return one
}

func (s *stage) serve(flags ...string) server { return s.start(cluster.ServerOptions{Args: flags}) }

// host starts the only host of a service.
func (s *stage) host(o hosts.Options) *hosts.Host {
	if o.Binary == "" {
		o.Binary = s.meridian
	}
	o.Dir = s.dir
	service := must.Get(hosts.Start(s.ctx, o, 1))
	s.atEnd(service.Remove)
	return service.Hosts[0]
}

// script writes a program that runs Meridian after a line of shell.
func (s *stage) script(line string) string {
	path := s.path("meridian.sh")
	text := fmt.Sprintf("#!/bin/sh\n%s\nexec '%s' \"$@\"\n", line, s.meridian)
	must.Do(os.WriteFile(path, []byte(text), 0o755))
	return path
}

// withClock returns a Meridian whose wall clock is ahead by what the function was last given.
func (s *stage) withClock() (binary string, advance func(time.Duration)) {
	advance = func(by time.Duration) { must.Do(cluster.SetClock(s.path("clock"), by)) }
	advance(0)
	variables := cluster.ClockEnvironment(must.Get(cluster.BuildClock(s.dir, s.meridian)), s.path("clock"))
	return s.script("export '" + strings.Join(variables, "' '") + "'"), advance
}

func (s *stage) own(client *clientv3.Client, err error) *clientv3.Client {
	must.Do(err)
	s.atEnd(func() { _ = client.Close() })
	return client
}

func (s *stage) connect(endpoint string) *clientv3.Client {
	return s.own(hosts.Connect([]string{endpoint}, nil))
}

// put writes a value of so many bytes.
func (s *stage) put(client *clientv3.Client, key string, size int) error {
	ctx, cancel := context.WithTimeout(s.ctx, process.Patient(limit))
	defer cancel()
	_, err := client.Put(ctx, key, strings.Repeat("x", size))
	return err
}

// fill writes new keys of about that size until one is refused. Unlike values, keys stay in memory.
func (s *stage) fill(client *clientv3.Client, size int) {
	for n := 0; s.put(client, fmt.Sprint(n, strings.Repeat("k", size)), 1) == nil; n++ {
		if n*size > 1<<30 {
			must.Do(fmt.Errorf("%d writes of %d bytes were all taken", n, size))
		}
	}
}

// keepWriting has so many writers go on until the scenario ends, whatever fails.
func (s *stage) keepWriting(client *clientv3.Client, writers int) {
	for range writers {
		go func() {
			for s.ctx.Err() == nil {
				_ = s.put(client, "key", 1)
				process.Pause(s.ctx, 50*time.Millisecond)
			}
		}()
	}
}

// database is a PostgreSQL of backends/postgres/server.sh.
type database struct {
	stage *stage
	port  string
}

func (s *stage) database() database {
	d := database{s, fmt.Sprint(must.Get(process.FreePorts(1))[0])}
	s.atEnd(func() { _, _ = d.try(context.Background(), "stop") })
	d.do("start")
	return d
}

func (d database) try(ctx context.Context, action string, arguments ...string) (string, error) {
	script := filepath.Join(options.Root(), "backends", "postgres", "server.sh")
	return process.Run(ctx, "env", append([]string{"POSTGRES_BASE=" + d.stage.dir, script, action, d.port}, arguments...)...)
}

func (d database) do(action string, arguments ...string) string {
	return strings.TrimSpace(must.Get(d.try(d.stage.ctx, action, arguments...)))
}

func (d database) set(setting, value string) {
	d.do("psql", "-c", fmt.Sprintf("ALTER SYSTEM SET %s = '%s'", setting, value), "-c", "SELECT pg_reload_conf()")
}

func (d database) journal() string { return hosts.JournalAt("127.0.0.1:"+d.port, "postgres") }
