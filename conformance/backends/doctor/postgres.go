package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// server is the port of a PostgreSQL that postgres/server.sh runs.
type server string

func (s server) do(command string, args ...string) string {
	args = append([]string{command, string(s)}, args...)
	return strings.TrimSpace(must.Get(process.Run(context.Background(), options.Root()+"/backends/postgres/server.sh", args...)))
}

// sql runs statements without waiting for a standby, and reloads the configuration.
func (s server) sql(statements string) {
	args := []string{"-v", "ON_ERROR_STOP=1"}
	for statement := range strings.SplitSeq("SET synchronous_commit = local;"+statements+";SELECT pg_reload_conf()", ";") {
		args = append(args, "-c", statement)
	}
	s.do("psql", args...)
}

func (s server) url(role, host string) string {
	return fmt.Sprintf("postgres://%s@%s:%s/meridian?connect_timeout=20", role, host, s)
}

const synchronous = "ALTER SYSTEM SET synchronous_standby_names = '*'"

// faults have a name, the expected checks and words, and the statements that make and undo them.
var faults = [][5]string{
	{"no unique index", "unique-index", "meridian_journal", "ALTER TABLE meridian_journal DROP CONSTRAINT meridian_journal_pkey", "ALTER TABLE meridian_journal ADD PRIMARY KEY (log, slot)"},
	{"missing table", "database", "meridian_part", "ALTER TABLE meridian_part RENAME TO moved", "ALTER TABLE moved RENAME TO meridian_part"},
	{"synchronous replication switched off", "durability", "synchronous_standby_names", "ALTER SYSTEM RESET synchronous_standby_names", synchronous},
	{"missing standby", "missing-standby", "required: 2", "ALTER SYSTEM SET synchronous_standby_names = 'ANY 2 (*)'", synchronous},
	{"fsync off", "durability", "fsync=on", "ALTER SYSTEM SET fsync = off", "ALTER SYSTEM RESET fsync"},
	{"autovacuum off", "vacuum", "", "ALTER TABLE meridian_journal SET (autovacuum_enabled = off)", "ALTER TABLE meridian_journal RESET (autovacuum_enabled)"},
	{"standbys hidden from the role", "read-cost", "GRANT pg_read_all_stats TO meridian", "REVOKE pg_read_all_stats FROM meridian", "GRANT pg_read_all_stats TO meridian"},
	{"missing privilege", "privileges", "GRANT DELETE ON meridian_part TO meridian", "REVOKE DELETE ON meridian_part FROM meridian", "GRANT DELETE ON meridian_part TO meridian"},
	{"values in the server's log", "logged-values", "ALTER ROLE meridian SET log_parameter_max_length = 0", "ALTER SYSTEM SET log_min_duration_statement = 500", "ALTER ROLE meridian SET log_parameter_max_length = 0"},
	{"too few connections", "connections", "has 3 left", "ALTER ROLE meridian CONNECTION LIMIT 3", ""},
	{"no connection limit", "connection-limit", "", "ALTER ROLE meridian CONNECTION LIMIT -1", "ALTER ROLE meridian CONNECTION LIMIT 40"},
	{"all undone", "", "", "", ""},
}

func (j judge) postgres() {
	s := server(fmt.Sprint(must.Get(process.FreePorts(1))[0]))
	s.do("start")
	defer s.do("stop")
	if os.Getuid() == 0 {
		// server.sh has installed the locale. No finding may depend on the language.
		s.sql("ALTER SYSTEM SET lc_messages = 'de_DE.UTF-8'")
	}
	s.sql("CREATE ROLE meridian LOGIN CONNECTION LIMIT 40; GRANT pg_read_all_stats TO meridian")
	journal := s.url("meridian", "127.0.0.1")
	j.emptyDatabase(s, journal)
	s.do("psql", "-c", string(must.Get(os.ReadFile(options.Root()+"/../deploy/postgres/tables.sql"))))
	s.do("lagging", "127.0.0.3")
	s.do("standby", "127.0.0.2")
	j.local("only a standby in the address", "database", "standby", s.url("meridian", "127.0.0.2"))
	j.local("asynchronous standby", "asynchronous-standby", "", journal)
	s.sql(synchronous)
	j.local("standby not required", "standby-optional", "", journal)
	journal += "&durability=standby"
	j.cluster(s, journal)
	for _, fault := range faults {
		s.sql(fault[3])
		j.local(fault[0], fault[1], fault[2], journal)
		s.sql(fault[4])
	}
	s.sql("ALTER SYSTEM RESET synchronous_standby_names; ALTER SYSTEM SET max_wal_senders = 0")
	s.do("age")
	j.local("transaction ids run out", "single-copy wraparound", "million", s.url("meridian", "127.0.0.1"))
	s.do("promote", "127.0.0.3")
	j.local("failover that lost all entries", "settings single-copy", "has lost entries, all of them", s.url("meridian", "127.0.0.3"))
}

func (j judge) emptyDatabase(s server, journal string) {
	j.local("role may not create tables", "privileges single-copy", "GRANT CREATE ON SCHEMA public", journal)
	s.sql("GRANT CREATE ON SCHEMA public TO meridian; CREATE ROLE azure_pg_admin")
	j.local("managed service", "single-copy", "durability=storage", journal)
	s.sql("DROP ROLE azure_pg_admin")
	must.Do(os.WriteFile(j.dir+"/password", []byte("s3cret"), 0o600))
	j.local("wrong password", "database", "password_file", s.url("meridian_secret", "127.0.0.1")+"&password_file="+j.dir+"/password")
	j.local("rejected by pg_hba.conf", "database", "add a line", s.url("meridian_cert", "127.0.0.1")+"&sslmode=disable")
	j.local("unsupported libpq parameter", "settings", "sslcrl", journal+"&sslcrl=list")
	j.local("untrusted certificate", "database", "sslrootcert", journal+"&sslrootcert=system")
	// With hostaddr the name is not looked up.
	named := s.url("meridian", "db.invalid") + "&hostaddr=127.0.0.1"
	j.local("certificate not checked", "database-tls single-copy", "", named)
	j.local("certificate checked", "single-copy", "", named+"&sslmode=verify-ca&sslrootcert="+s.do("certs")+"/ca.pem")
	for mode, want := range map[string]string{"session": "", "transaction": "pooler ", "statement": "pooler "} {
		pooler := s.do("pooler", fmt.Sprint(must.Get(process.FreePorts(1))[0]), mode)
		j.local("pooler in "+mode+" mode", "connection-limit "+want+"single-copy", "", pooler)
	}
	if s.do("psql", "-tAc", "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'") != "0" {
		must.Do(errors.New("the doctor has created tables"))
	}
}

func (j judge) cluster(s server, journal string) {
	first, endpoint := j.start("m1", journal)
	second, _ := j.start("m2", journal)
	third, _ := j.start("m3", journal)
	j.expect("healthy cluster", "", `["member m1","member m2","member m3"]`, endpoint, "--cluster")
	j.expect("one endpoint of three", "not-examined", "--cluster", endpoint)
	third.Kill()
	j.expect("member down", "unreachable", "refused", endpoint, "--cluster")
	second.Kill()
	s.sql("ALTER SYSTEM SET synchronous_standby_names = 'absent'")
	j.expect("standby lost while serving", "missing-standby unreachable", "absent", endpoint)
	s.sql(synchronous)
	j.expect("standby back", "unreachable", "", endpoint)
	must.Do(first.Stop(time.Minute))
}
