package postgres

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"conformance/harness/must"
	"conformance/harness/process"
)

// Replicas are a primary and its synchronous standbys without a failover manager. The judge fails over by hand, as docs/deploy/backends.md
// describes it, so it knows the moment of each step and chooses the way between any two servers.
type Replicas struct {
	// Servers begin with the first primary.
	Servers []*Server
	Primary *Server

	// Dir holds the data and the logs of all servers.
	Dir string

	programs string
	owner    owner
	options  ReplicaOptions
}

// ReplicaOptions say how Replicas are made.
type ReplicaOptions struct {
	// Names are those of the servers, the primary's first. A primary without standbys commits alone.
	Names []string
	// Way is nil if the standbys connect directly.
	Way Way
	// TempDir holds the servers' directory; a tmpfs if empty.
	TempDir string
	// Settings are given to each server, and win over those of this package.
	Settings map[string]string
}

// Server is one of them.
type Server struct {
	Name string
	// Address is host:port of its listener.
	Address string

	port    int
	process *process.Process
}

// Way gives the host:port at which a standby reaches the server that it follows.
type Way func(standby, upstream *Server) (string, error)

// StartReplicas starts a server of each name, and returns when the first one commits. A commit waits for any one of the others.
func StartReplicas(ctx context.Context, options ReplicaOptions) (*Replicas, error) {
	r := &Replicas{options: options}
	if err := must.Try(func() { r.bringUp(ctx, options.Names) }); err != nil {
		r.Stop()
		return nil, err
	}
	return r, nil
}

func (r *Replicas) bringUp(ctx context.Context, names []string) {
	r.programs = must.Get(findPrograms())
	r.owner = must.Get(findOwner())
	r.Dir = must.Get(os.MkdirTemp(cmp.Or(r.options.TempDir, process.TempDir()), "pg-"))
	must.Do(r.owner.give(r.Dir))
	for i, port := range must.Get(process.FreePorts(len(names))) {
		r.Servers = append(r.Servers, &Server{Name: names[i], Address: fmt.Sprintf("127.0.0.1:%d", port), port: port})
	}

	r.Primary = r.Servers[0]
	r.run(ctx, "initdb", "--pgdata", r.data(r.Primary), "--username=postgres", "--auth=trust", "--no-sync", "--encoding=UTF8", "--locale=C")
	r.launch(ctx, r.Primary)
	for _, standby := range r.Servers[1:] {
		r.run(ctx, "pg_basebackup", "--pgdata", r.data(standby), "--checkpoint=fast", "--no-sync", "--write-recovery-conf",
			"--dbname", r.Primary.superuser())
		r.launch(ctx, standby)
		r.follow(ctx, standby, r.Primary)
	}
	r.Primary.execute(ctx, "CREATE USER "+User, "GRANT pg_read_all_stats TO "+User, fmt.Sprintf("CREATE DATABASE %s OWNER %s", name, User))
}

func (r *Replicas) data(s *Server) string { return filepath.Join(r.Dir, s.Name) }

// run runs one of PostgreSQL's programs to its end.
func (r *Replicas) run(ctx context.Context, program string, args ...string) {
	command := process.Command(ctx, filepath.Join(r.programs, program), args...)
	command.Dir, command.SysProcAttr = r.Dir, &syscall.SysProcAttr{Credential: r.owner.credential}
	if said, err := command.CombinedOutput(); err != nil {
		must.Do(fmt.Errorf("%s: %w\n%s", command, err, said))
	}
}

// launch starts a server and waits until it answers. Each has the setting for commits that it needs once it is promoted.
func (r *Replicas) launch(ctx context.Context, s *Server) {
	var standbys []string
	for _, other := range r.others(s) {
		standbys = append(standbys, other.Name)
	}
	args := []string{"-D", r.data(s), "-p", fmt.Sprint(s.port), "--listen_addresses=127.0.0.1", "--unix_socket_directories=",
		// A standby otherwise waits five seconds before it turns to the new primary.
		"--wal_retrieve_retry_interval=50ms", "--wal_keep_size=256MB",
		// A server that is killed leaves nothing in /dev/shm.
		"--dynamic_shared_memory_type=mmap"}
	if len(standbys) > 0 {
		args = append(args, fmt.Sprintf("--synchronous_standby_names=ANY 1 (%s)", strings.Join(standbys, ", ")))
	}
	for setting, value := range r.options.Settings {
		args = append(args, "--"+setting+"="+value)
	}

	s.process = must.Get(process.Start(process.Spec{Name: "PostgreSQL " + s.Name, Binary: filepath.Join(r.programs, "postgres"), Args: args,
		Dir: r.Dir, Log: r.data(s) + ".log", User: r.owner.credential, Orphaned: syscall.SIGQUIT}))
	s.await(ctx, "to answer", "SELECT true")
}

func (r *Replicas) others(than ...*Server) []*Server {
	return slices.DeleteFunc(slices.Clone(r.Servers), func(s *Server) bool { return slices.Contains(than, s) })
}

// follow points a standby to another server, and waits until it streams from there.
func (r *Replicas) follow(ctx context.Context, standby, upstream *Server) {
	address := upstream.Address
	if r.options.Way != nil {
		address = must.Get(r.options.Way(standby, upstream))
	}

	host, port, _ := strings.Cut(address, ":")
	standby.setUpstream(ctx, fmt.Sprintf("host=%s port=%s user=postgres sslmode=disable application_name=%s", host, port, standby.Name))
	standby.await(ctx, "to follow "+upstream.Name,
		"SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND sender_port = "+port+")")
}

// Promotion is when the steps of a failover ended.
type Promotion struct {
	// Promoted is when the new primary left recovery, and Commits when its first commit had reached a standby.
	Promoted, Commits time.Time
}

// FailOver fences the primary without touching it, promotes the most advanced standby, and has the others follow that one.
func (r *Replicas) FailOver(ctx context.Context) (p Promotion, err error) {
	defer must.Return(&err)

	// The old primary cannot commit without a standby. Only when none receives any more can their positions be compared.
	standbys := r.others(r.Primary)
	for _, standby := range standbys {
		standby.setUpstream(ctx, "")
		standby.await(ctx, "to leave the primary", "SELECT NOT EXISTS (SELECT FROM pg_stat_wal_receiver)")
	}
	var next *Server
	var furthest int64
	for _, standby := range standbys {
		received := must.Get(askServer[int64](ctx, standby, "SELECT (pg_last_wal_receive_lsn() - '0/0')::bigint"))
		if received > furthest {
			next, furthest = standby, received
		}
	}

	next.execute(ctx, "SELECT pg_promote(wait => false)")
	next.await(ctx, "to be promoted", "SELECT NOT pg_is_in_recovery()")
	p.Promoted = time.Now()

	// The commit is under way before a standby follows, so that it ends at the first moment at which any commit can.
	committed := make(chan error, 1)
	var commits time.Time
	go func() {
		err := must.Try(func() { next.execute(ctx, "SELECT pg_logical_emit_message(true, 'promotion', '')") })
		commits = time.Now()
		committed <- err
	}()
	for _, standby := range r.others(r.Primary, next) {
		r.follow(ctx, standby, next)
	}
	must.Do(<-committed)
	r.Primary, p.Commits = next, commits
	return p, nil
}

// URL is the --journal of a member that reaches the servers at these addresses.
func (r *Replicas) URL(addresses []string) string {
	return fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable", User, strings.Join(addresses, ","), name)
}

// Create makes a further database, and returns the --journal of a member that reaches all servers directly.
func (r *Replicas) Create(ctx context.Context, database string) (url string, err error) {
	defer must.Return(&err)
	r.Primary.execute(ctx, fmt.Sprintf("CREATE DATABASE %s OWNER %s", pgx.Identifier{database}.Sanitize(), User))

	var addresses []string
	for _, s := range r.Servers {
		addresses = append(addresses, s.Address)
	}
	const form = "postgres://%s@%s/%s?target_session_attrs=read-write&sslmode=disable"
	return fmt.Sprintf(form, User, strings.Join(addresses, ","), database), nil
}

// Logged is how many bytes the primary has put into its log since it was made.
func (r *Replicas) Logged(ctx context.Context) (int64, error) {
	return askServer[int64](ctx, r.Primary, "SELECT (pg_current_wal_lsn() - '0/0')::bigint")
}

// PIDs are those of all servers' postmasters and of their children.
func (r *Replicas) PIDs() []int { return processesIn(r.Dir) }

// Stop ends all servers at once and deletes their files.
func (r *Replicas) Stop() {
	for _, s := range r.Servers {
		// A postmaster takes its children with it on SIGQUIT, but not on SIGKILL.
		if s.process.Alive() && s.process.Signal(syscall.SIGQUIT) == nil {
			<-s.process.Done()
		}
	}
	process.Discard(r.Dir)
}

func (s *Server) superuser() string {
	return fmt.Sprintf("postgres://postgres@%s/postgres?sslmode=disable", s.Address)
}

func (s *Server) setUpstream(ctx context.Context, conninfo string) {
	s.execute(ctx, fmt.Sprintf("ALTER SYSTEM SET primary_conninfo = '%s'", conninfo), "SELECT pg_reload_conf()")
}

func (s *Server) execute(ctx context.Context, statements ...string) {
	ctx, cancel := context.WithTimeout(ctx, process.Patient(time.Minute))
	defer cancel()
	conn := must.Get(pgx.Connect(ctx, s.superuser()))
	defer conn.Close(ctx)
	for _, statement := range statements {
		must.Get(conn.Exec(ctx, statement))
	}
}

// await waits until a query returns true.
func (s *Server) await(ctx context.Context, what, query string) {
	must.Do(process.Await(ctx, 30*time.Second, "PostgreSQL "+s.Name+" "+what, func(ctx context.Context) (bool, string) {
		holds, err := askServer[bool](ctx, s, query)
		return holds, fmt.Sprint(holds, err)
	}, s.process))
}

func askServer[T any](ctx context.Context, s *Server, query string) (value T, err error) {
	conn, err := pgx.Connect(ctx, s.superuser())
	if err != nil {
		return value, err
	}
	defer conn.Close(ctx)
	err = conn.QueryRow(ctx, query).Scan(&value)
	return value, err
}
