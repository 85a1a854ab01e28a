package kubeadm

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

const (
	databaseHost     = "pg.internal"
	databasePassword = "a password of the judge"
	// accessRules let the nodes in only with TLS and the password.
	accessRules = "local all postgres trust\nhostssl meridian meridian all scram-sha-256\n"
)

func (s *site) databaseDir() string { return filepath.Join(s.dir, "postgres") }

func (s *site) databaseCA() []byte {
	return must.Get(os.ReadFile(filepath.Join(s.databaseDir(), "ca.crt")))
}

// startDatabase runs the PostgreSQL of the manual's --journal. The package postgres cannot serve here, because it has no TLS and
// listens only on the loopback address.
func (s *site) startDatabase() {
	dir := s.databaseDir()
	must.Do(os.Mkdir(dir, 0o755))
	authority := must.Get(pki.New(dir, "database"))
	must.Do(authority.Issue("server", pki.Certificate{CommonName: databaseHost, Names: []string{databaseHost}}))
	must.Do(os.Chmod(authority.Path("server.key"), 0o600))
	must.Do(os.WriteFile(filepath.Join(dir, "hba.conf"), []byte(accessRules), 0o644))
	if s.isEtcd {
		return
	}
	must.Get(process.Run(s.ctx, "chown", "-R", "postgres", dir))

	address := must.Get(s.network.AddAddress())
	s.network.SetName(databaseHost, address)
	must.Do(s.asPostgres("initdb", "--no-sync", "--pgdata=data"))
	s.database = must.Get(process.Start(process.Spec{Binary: postgresProgram("postgres"), Dir: dir, User: postgresUser(),
		Log: filepath.Join(s.dir, "postgres.log"), Orphaned: syscall.SIGQUIT,
		Args: []string{"-D", "data", "-k", dir, "-h", address, "--hba_file=" + filepath.Join(dir, "hba.conf"), "--ssl=on",
			"--ssl_cert_file=" + authority.Path("server.crt"), "--ssl_key_file=" + authority.Path("server.key")}}))

	must.Do(process.Await(s.ctx, time.Minute, "PostgreSQL to start", func(context.Context) (bool, string) {
		err := s.asPostgres("pg_isready", "--host", dir)
		return err == nil, fmt.Sprint(err)
	}, s.database))
	must.Do(s.asPostgres("psql", "--host", dir, "-c", "CREATE ROLE meridian LOGIN PASSWORD '"+databasePassword+"'",
		"-c", "CREATE DATABASE meridian OWNER meridian"))
}

func (s *site) stopDatabase() {
	if s.database.Alive() {
		// Unlike SIGKILL, this lets it remove its shared memory.
		_ = s.database.Signal(syscall.SIGQUIT)
		<-s.database.Done()
	}
}

func (s *site) asPostgres(program string, args ...string) error {
	command := process.Command(s.ctx, postgresProgram(program), args...)
	command.Dir = s.databaseDir()
	command.SysProcAttr = &syscall.SysProcAttr{Credential: postgresUser()}
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, output)
	}
	return nil
}

func postgresProgram(name string) string {
	versions := must.Get(filepath.Glob("/usr/lib/postgresql/*/bin/postgres"))
	require(len(versions) > 0, "PostgreSQL is not installed: run conformance/backends/postgres/install.sh")
	return filepath.Join(filepath.Dir(versions[len(versions)-1]), name)
}

func postgresUser() *syscall.Credential {
	account := must.Get(user.Lookup("postgres"))
	return &syscall.Credential{Uid: uint32(must.Get(strconv.Atoi(account.Uid))), Gid: uint32(must.Get(strconv.Atoi(account.Gid)))}
}
