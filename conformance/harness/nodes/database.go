package nodes

import (
	"context"
	"os"
	"strings"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

const (
	// DatabasePassword is that of the role meridian, which owns the database meridian.
	DatabasePassword = "swordfish"

	databasePort = "5432"
	accessRules  = "local all all trust\nhostssl all meridian all scram-sha-256\n"
)

// Database is a PostgreSQL at DatabaseHost that admits nodes and pods only with TLS and the password.
type Database struct {
	// CA has signed its certificate. It is in PEM, and also in CAFile.
	CA, CAFile string
	site       *Site
}

func (s *Site) startDatabase() *Database {
	authority := must.Get(pki.New(s.Path("database-ca"), "database"))
	must.Do(authority.Issue("server", pki.Certificate{Names: []string{DatabaseHost}}))
	d := &Database{CA: string(must.Get(os.ReadFile(authority.Path("ca.crt")))), CAFile: authority.Path("ca.crt"), site: s}

	// PostgreSQL accepts a key that others can read only if it is root's and they are its group.
	s.Command("install", "--group=postgres", "--mode=640", authority.Path("server.key"), s.Path("postgres.key"))
	s.Command("install", "--mode=644", authority.Path("server.crt"), s.Path("postgres.crt"))
	must.Do(os.WriteFile(s.Path("postgres.hba"), []byte(accessRules), 0o644))

	must.Get(d.script(s.Ctx, "start", "listen_addresses="+Gateway, "hba_file="+s.Path("postgres.hba"), "max_connections=400",
		"ssl_cert_file="+s.Path("postgres.crt"), "ssl_key_file="+s.Path("postgres.key")))
	// It must stop after an interruption too.
	s.AtEnd(func() { _, _ = d.script(context.Background(), "stop") })
	d.SQL("CREATE USER meridian PASSWORD '" + DatabasePassword + "'; ALTER DATABASE meridian OWNER TO meridian")
	return d
}

func (d *Database) script(ctx context.Context, action string, arguments ...string) (string, error) {
	command := []string{"POSTGRES_BASE=" + d.site.Dir, InRepository("conformance/backends/postgres/server.sh"), action, databasePort}
	return process.Run(ctx, "env", append(command, arguments...)...)
}

// SQL runs a statement as the superuser, and returns its rows.
func (d *Database) SQL(statement string) string {
	return strings.TrimSpace(d.site.Command("psql", append(d.Superuser("postgres"), "--no-align", "--tuples-only", "--command", statement)...))
}

// Create makes an empty database for the role meridian. One that has the name already is lost.
func (d *Database) Create(name string) {
	d.SQL(`DROP DATABASE IF EXISTS "` + name + `" WITH (FORCE)`)
	d.SQL(`CREATE DATABASE "` + name + `" OWNER meridian`)
}

// Superuser has the arguments with which PostgreSQL's own programs reach a database.
func (d *Database) Superuser(name string) []string {
	return []string{"--host", d.site.Path("meridian-postgres-" + databasePort), "--port", databasePort, "--username=postgres", "--dbname", name}
}
