//! Operational situations: a restore under running members, poolers, a missing standby, statement
//! logging. The tests run serially, because most change the server's settings.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::executor::block_on;
use journal::{Append, Journal, JournalError, Nonce, Slot};
use parking_lot::{Mutex, MutexGuard};
use postgres_journal::{Failure, FailureKind, Level, Options, PostgresJournal};

use crate::ports::free_address;
use crate::server::{
    Reset, count, logged as messages, name, open, open_at, port, run, runtime, script, set, until,
    url,
};

static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// Takes exclusive use of the server.
fn alone() -> MutexGuard<'static, ()> {
    ONE_AT_A_TIME.lock()
}

fn options() -> Options {
    let open_timeout = Duration::ZERO;
    let deadline = Duration::from_secs(3);
    Options { log: name(), open_timeout, deadline, ..Options::default() }
}

/// The server's address with more parameters.
fn with(parameters: &str) -> String {
    format!("{}&{parameters}", url())
}

fn append(journal: &PostgresJournal, slot: u64, body: &[u8]) -> Append {
    let body = Bytes::copy_from_slice(body);
    block_on(journal.append(Slot(slot), Nonce(slot.into()), body))
}

/// Appends until the outcome is known.
fn settle(journal: &PostgresJournal, slot: u64) {
    until("the slot is ours", || matches!(append(journal, slot, b"body"), Append::Committed));
}

fn refusal(url: &str) -> Failure {
    open_at(url, options()).expect_err(url)
}

#[test]
#[ignore = "needs PostgreSQL"]
fn without_its_unique_index_a_table_is_not_written_to() {
    let _alone = alone();
    run("DROP SCHEMA IF EXISTS restored CASCADE; CREATE SCHEMA restored");
    let url = with("options=-c%20search_path%3Drestored");
    let journal = open_at(&url, options()).expect("open");
    assert!(matches!(append(&journal, 1, b"body"), Append::Committed));
    let table = "ALTER TABLE restored.meridian_journal";
    run(&format!("{table} DROP CONSTRAINT meridian_journal_pkey"));
    let outcome = append(&journal, 2, b"body");
    assert!(matches!(outcome, Append::Unknown(_)), "{outcome:?}");
    let refused = refusal(&url);
    assert_eq!(refused.kind, FailureKind::Index);
    assert!(refused.text.contains("meridian_journal has no valid unique index"), "{refused}");
    // An index on other columns, or a partial one, does not count.
    run("CREATE UNIQUE INDEX other ON restored.meridian_journal (log, slot, nonce)");
    run("CREATE UNIQUE INDEX part ON restored.meridian_journal (log, slot) WHERE slot > 5");
    assert_eq!(refusal(&url).kind, FailureKind::Index);
    assert_eq!(count("SELECT count(*) FROM restored.meridian_journal"), 2);
    run(&format!("{table} ADD PRIMARY KEY (log, slot)"));
    settle(&journal, 2);
    run(&format!("{table} SET UNLOGGED"));
    assert_eq!(refusal(&url).kind, FailureKind::Unsafe);
    run("DROP SCHEMA restored CASCADE");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_pooler_is_refused_unless_it_keeps_a_session_together() {
    let _alone = alone();
    let pooler =
        |mode: &str| script("pooler", &port(), &[&free_address().port().to_string(), mode]);
    for mode in ["transaction", "statement"] {
        let refused = refusal(&pooler(mode));
        assert_eq!(refused.kind, FailureKind::Pooler, "{mode}: {refused}");
        assert!(refused.text.contains("pooler in transaction or statement mode"), "{refused}");
    }
    let journal = open_at(&pooler("session"), options()).expect("a session is kept");
    settle(&journal, 1);
    assert_eq!(block_on(journal.tail()), Ok(Slot(2)));
}

/// `CREATE TABLE IF NOT EXISTS` fails with one of these states if another session commits the table
/// meanwhile.
#[test]
#[ignore = "needs PostgreSQL"]
fn losing_the_race_to_create_the_tables_does_not_fail_the_start() {
    let _alone = alone();
    run(
        "DROP SCHEMA IF EXISTS raced CASCADE; CREATE SCHEMA raced; CREATE SEQUENCE raced.attempt; \
         CREATE FUNCTION raced.lose() RETURNS event_trigger LANGUAGE plpgsql AS $$ \
         DECLARE state text; BEGIN \
           IF current_schema() <> 'raced' THEN RETURN; END IF; \
           state := (ARRAY['23505', '42P07', '42710'])[nextval('raced.attempt')]; \
           IF state IS NOT NULL THEN RAISE USING ERRCODE = state; END IF; \
         END $$; \
         CREATE EVENT TRIGGER raced ON ddl_command_start WHEN TAG IN ('CREATE TABLE') \
         EXECUTE FUNCTION raced.lose()",
    );
    let journal = open_at(&with("options=-c%20search_path%3Draced"), options()).expect("open");
    assert_eq!(count("SELECT last_value FROM raced.attempt"), 3 + 5, "three failures, five tables");
    settle(&journal, 1);
    drop(journal);
    run("DROP SCHEMA raced CASCADE");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_language_of_the_server_makes_no_difference() {
    let _alone = alone();
    set("SET lc_messages = 'de_DE.UTF-8'");
    let _reset = Reset("lc_messages");
    let german = runtime().block_on(async {
        let url = url();
        let connected = tokio_postgres::connect(&url, tokio_postgres::NoTls).await;
        let (client, connection) = connected.expect("connect");
        tokio::spawn(connection);
        client.batch_execute("SELECT 1/0").await.expect_err("an error")
    });
    assert_eq!(german.as_db_error().expect("the server's").severity(), "FEHLER");
    run("DROP SCHEMA IF EXISTS german CASCADE; CREATE SCHEMA german");
    let url = with("options=-c%20search_path%3Dgerman");
    let journal = open_at(&url, options()).expect("the tables are made");
    settle(&journal, 1);
    assert_eq!(block_on(journal.read(Slot(1), 100)).expect("read").len(), 1);
    let nowhere = url.replace("/meridian", "/nowhere");
    assert_eq!(refusal(&nowhere).kind, FailureKind::Database);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_server_whose_transaction_ids_run_out_warns_and_is_used() {
    let _alone = alone();
    let port = free_address().port().to_string();
    let url = script("start", &port, &[]);
    script("age", &port, &[]);
    let journal = open_at(&url, options()).expect("open");
    for slot in 1..=3 {
        let outcome = append(&journal, slot, b"body");
        assert!(matches!(outcome, Append::Committed), "{outcome:?}");
    }
    assert_eq!(block_on(journal.tail()), Ok(Slot(4)));
    assert_eq!(journal.stats().warnings(), 0);
    drop(journal);
    let warned = script(
        "psql",
        &port,
        &["-c", "CREATE TABLE warned ()", "-c", "SELECT pg_read_file('log')"],
    );
    assert!(warned.contains("must be vacuumed within"), "{warned}");
    script("stop", &port, &[]);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn statements_use_no_sequential_scans() {
    let _alone = alone();
    run("DROP SCHEMA IF EXISTS young CASCADE; CREATE SCHEMA young");
    let journal = open_at(&with("options=-c%20search_path%3Dyoung"), options()).expect("open");
    settle(&journal, 1);
    // For a one-page table, the planner would prefer a sequential scan by default.
    run("VACUUM ANALYZE young.meridian_journal");
    let scans = "SELECT coalesce(sum(seq_scan), 0)::int8 FROM pg_stat_all_tables WHERE schemaname \
                 = 'young' AND relname = 'meridian_journal'";
    let indexed = "SELECT coalesce(sum(idx_scan), 0)::int8 FROM pg_stat_all_tables WHERE \
                   schemaname = 'young' AND relname = 'meridian_journal'";
    for slot in 2..=40 {
        settle(&journal, slot);
    }
    assert_eq!(block_on(journal.read(Slot(1), 1 << 20)).expect("read").len(), 40);
    // A session reports its counts when it ends, if not before.
    drop(journal);
    until("the scans are counted", || count(indexed) > 40);
    // Creating the tables causes a few scans.
    assert!(count(scans) < 10, "{} sequential scans", count(scans));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_vacuum_that_failed_is_tried_again() {
    let _alone = alone();
    run("DROP SCHEMA IF EXISTS dusty CASCADE; CREATE SCHEMA dusty");
    let options = options();
    let log = options.log.clone();
    let journal = open_at(&with("options=-c%20search_path%3Ddusty"), options).expect("open");
    run(&format!(
        "ALTER TABLE dusty.meridian_journal SET (autovacuum_enabled = off); \
         INSERT INTO dusty.meridian_journal (log, slot, nonce, kind, total, sum, body) \
         SELECT '{log}', slot, '', 0, 0, 0, '' FROM generate_series(1, 6000) AS slot"
    ));
    let vacuums = "SELECT coalesce(sum(vacuum_count), 0)::int8 FROM pg_stat_all_tables \
                   WHERE schemaname = 'dusty' AND relname = 'meridian_journal'";
    // Holds the first vacuum up until its session is ended.
    let lock = runtime().block_on(async {
        let url = url();
        let connected = tokio_postgres::connect(&url, tokio_postgres::NoTls).await;
        let (client, connection) = connected.expect("connect");
        tokio::spawn(connection);
        let lock = "BEGIN; LOCK TABLE dusty.meridian_journal IN SHARE UPDATE EXCLUSIVE MODE";
        client.batch_execute(lock).await.expect(lock);
        client
    });
    let trimmed = std::thread::scope(|scope| {
        let trimmed = scope.spawn(|| block_on(journal.trim(Slot(5900))));
        let ended = "SELECT count(*) FROM (SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
                     WHERE query LIKE 'VACUUM%' AND wait_event_type = 'Lock') AS ended";
        until("a vacuum is ended", || count(ended) > 0);
        trimmed.join().expect("trimmed")
    });
    drop(lock);
    assert_eq!(trimmed, Ok(()));
    assert_eq!(count(vacuums), 0);
    block_on(journal.trim(Slot(5901))).expect("trim");
    until("the table is vacuumed", || count(vacuums) > 0);
}

/// Transaction ids that the whole server has given out.
fn transactions() -> i64 {
    count("SELECT pg_snapshot_xmax(pg_current_snapshot())::text::int8")
}

/// Reads beside a writer until a stretch of them has taken no transaction id of its own.
fn reads_beside_a_writer_are_free(url: &str) {
    let writer = open_at(url, options());
    let reader = open_at(url, options());
    let writer = writer.expect("open");
    let reader = reader.expect("open");
    let done = std::sync::atomic::AtomicBool::new(false);
    let written = std::sync::atomic::AtomicI64::new(0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for slot in 1.. {
                if done.load(std::sync::atomic::Ordering::SeqCst) {
                    return;
                }
                settle(&writer, slot);
                written.store(slot as i64, std::sync::atomic::Ordering::SeqCst);
            }
        });
        let began = Instant::now();
        let mut own = i64::MAX;
        while own > 5 && began.elapsed() < Duration::from_secs(120) {
            let written = || written.load(std::sync::atomic::Ordering::SeqCst);
            let before = transactions() - written();
            for _ in 0..50 {
                assert_eq!(block_on(reader.tail()), Ok(Slot(1)));
            }
            own = transactions() - written() - before;
        }
        done.store(true, std::sync::atomic::Ordering::SeqCst);
        assert!(own <= 5, "50 reads took {own} transaction ids");
    });
}

/// PostgreSQL 17 flushes a record without a commit, so no concurrent writer is needed.
fn reads_alone_are_free_from_17_on(url: &str) {
    if count("SELECT current_setting('server_version_num')::int8") < 170_000 {
        return;
    }
    let journal = open_at(url, options()).expect("open");
    let before = transactions();
    for _ in 0..100 {
        assert_eq!(block_on(journal.tail()), Ok(Slot(1)));
    }
    let taken = transactions() - before;
    assert!(taken <= 5, "100 reads took {taken} transaction ids");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn linearizable_reads_beside_writes_take_no_transaction_ids() {
    let _alone = alone();
    let url = url();
    reads_beside_a_writer_are_free(&url);
    reads_alone_are_free_from_17_on(&url);
    let _standby = Standby::start();
    set("SET synchronous_standby_names = 'ANY 1 (s2, s3)'");
    let _reset = Reset("synchronous_standby_names");
    reads_beside_a_writer_are_free(&url);
    reads_alone_are_free_from_17_on(&url);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn idle_members_take_next_to_no_transaction_ids() {
    let _alone = alone();
    let options = options();
    let members: Vec<_> = (0..3).map(|_| open(options.clone()).expect("open")).collect();
    settle(&members[0], 1);
    let before = transactions();
    let began = Instant::now();
    for _ in 0..200 {
        for member in &members {
            assert_eq!(block_on(member.read(Slot(2), 1 << 20)), Ok(Vec::new()));
        }
    }
    let taken = transactions() - before;
    // A barrier and two heartbeats of each in ten seconds, and what the server does by itself.
    let most = 3 * 3 * (began.elapsed().as_secs() as i64 / 10 + 2) + 20;
    assert!(taken <= most, "600 reads that found nothing took {taken} transaction ids");
    settle(&members[0], 2);
    for member in &members {
        assert_eq!(block_on(member.read(Slot(2), 1 << 20)).expect("read").len(), 1);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_idle_member_notices_lost_entries_with_its_next_read() {
    let _alone = alone();
    for replaced in [false, true] {
        let options = options();
        let log = options.log.clone();
        let [member, other] = [(); 2].map(|()| open(options.clone()).expect("open"));
        for slot in 1..=5 {
            settle(&member, slot);
        }
        // The first read passes a barrier, so the next ones need none.
        for _ in 0..3 {
            assert_eq!(block_on(member.read(Slot(6), 100)), Ok(Vec::new()));
        }
        run(&format!("DELETE FROM meridian_journal WHERE log = '{log}' AND slot >= 4"));
        if replaced {
            for slot in 4..=5 {
                let body = Bytes::from_static(b"another history");
                let outcome = block_on(other.append(Slot(slot), Nonce(100), body));
                assert!(matches!(outcome, Append::Committed), "{outcome:?}");
            }
        }
        let seen = block_on(member.read(Slot(6), 100));
        assert!(matches!(seen, Err(JournalError::Diverged(_))), "replaced {replaced}: {seen:?}");
    }
}

/// A process that takes part in commits as a synchronous standby does.
struct Standby {
    process: Child,
    _folder: tempfile::TempDir,
}

impl Standby {
    fn start() -> Self {
        let folders = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        let installed = folders.map(|folder| folder.path().join("bin"));
        let programs =
            std::env::var_os("POSTGRES_BIN").map(Into::into).into_iter().chain(installed);
        let mut programs = programs.map(|folder: std::path::PathBuf| folder.join("pg_receivewal"));
        let program =
            programs.find(|program| program.exists()).expect("pg_receivewal, of PostgreSQL");
        let folder = tempfile::tempdir().expect("a folder");
        let url = url().replace("/meridian", "/");
        let started = Command::new(program)
            .args(["--synchronous", "--no-loop", "-d", &format!("{url}&application_name=s2"), "-D"])
            .arg(folder.path())
            .stderr(Stdio::null())
            .spawn();
        let standby = Self { process: started.expect("pg_receivewal"), _folder: folder };
        let connected = "SELECT count(*) FROM pg_stat_replication \
                         WHERE state = 'streaming' AND application_name = 's2'";
        until("the standby is connected", || count(connected) > 0);
        standby
    }
}

impl Drop for Standby {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn removed_standby_is_detected_and_stops_writes_if_required() {
    let _alone = alone();
    assert_eq!(refusal(&with("durability=standby")).kind, FailureKind::Unsafe);
    let standby = Standby::start();
    set("SET synchronous_standby_names = 's2'");
    let reset = Reset("synchronous_standby_names");
    let careful = open_at(&with("durability=standby"), options()).expect("there is a standby");
    let plain = open(options()).expect("open");
    for journal in [&careful, &plain] {
        assert_eq!(journal.guarantee().level, Level::Replicated);
        settle(journal, 1);
    }
    drop(standby);
    let offers = [&careful, &plain]
        .map(|journal| journal.append(Slot(2), Nonce(2), Bytes::from_static(b"body")));
    let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    until("both wait for the standby", || count(waiting) >= 2);
    // Commits that wait are released, without a warning.
    drop(reset);
    let [insisted, reported] = offers.map(block_on);
    assert!(matches!(insisted, Append::Unknown(_)), "no standby has it: {insisted:?}");
    drop(reported);
    settle(&plain, 2);
    until("it is noticed", || {
        drop(block_on(plain.tail()));
        plain.guarantee().level == Level::OneMachine
    });
    assert_eq!(plain.stats().weakenings(), 1);
    for _ in 0..3 {
        let outcome = append(&careful, 2, b"body");
        assert!(matches!(outcome, Append::Unknown(_)), "{outcome:?}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_missing_standby_does_not_take_all_connections() {
    let _alone = alone();
    let journals: Vec<_> = (0..4).map(|_| open(options()).expect("open")).collect();
    set("SET synchronous_standby_names = 'nobody'");
    let reset = Reset("synchronous_standby_names");
    let began = Instant::now();
    std::thread::scope(|scope| {
        for journal in &journals {
            scope.spawn(move || {
                let mut refused = false;
                while !refused {
                    assert!(
                        began.elapsed() < Duration::from_secs(300),
                        "connections have no limit"
                    );
                    if let Append::Unknown(why) = append(journal, 1, b"body") {
                        refused = why.to_string().contains("Meridian sessions are blocked");
                    }
                }
            });
        }
    });
    let waiting = count(
        "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND application_name = \
         'meridian'",
    );
    // The limit, and one of each kind that a member may have opened at the same moment.
    assert!((12..=12 + 3 * 4).contains(&waiting), "{waiting} connections wait");
    drop(reset);
    journals.iter().for_each(|journal| settle(journal, 1));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn values_do_not_appear_in_the_log_of_the_server() {
    let _alone = alone();
    set("SET log_min_duration_statement = 0");
    let _reset = Reset("log_min_duration_statement");
    let journal = open(options()).expect("open");
    let secret = name();
    assert!(matches!(append(&journal, 1, secret.as_bytes()), Append::Committed));
    let logged = |text: &str| {
        let hex: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
        // This query is logged too, so it splits the values in two.
        let (one, two) = hex.split_at(hex.len() / 2);
        let log = "pg_read_binary_file('log')";
        let question =
            format!("SELECT position(convert_to('{one}' || '{two}', 'UTF8') IN {log})::int8");
        count(&question) > 0
    };
    // Control: a session without the setting does log its values.
    let other = name();
    runtime().block_on(async {
        let url = url();
        let connected = tokio_postgres::connect(&url, tokio_postgres::NoTls).await;
        let (client, connection) = connected.expect("connect");
        tokio::spawn(connection);
        client.query_one("SELECT $1::bytea", &[&other.as_bytes()]).await.expect("answered");
    });
    until("the log shows values of others", || logged(&other));
    assert!(!logged(&secret), "a value is in the log");
    // A role that may not hide them is told to run this.
    run(
        "DO $$ BEGIN CREATE ROLE meridian_plain LOGIN; EXCEPTION WHEN duplicate_object THEN NULL; \
         END $$; DROP SCHEMA IF EXISTS plain CASCADE; CREATE SCHEMA plain AUTHORIZATION \
         meridian_plain; ALTER ROLE meridian_plain RESET ALL",
    );
    let plain = with("options=-c%20search_path%3Dplain").replace("postgres@", "meridian_plain@");
    let advice = "ALTER ROLE meridian_plain SET log_parameter_max_length = 0";
    drop(messages());
    for hidden in [false, true] {
        if hidden {
            assert!(messages().contains(advice), "{}", messages());
            run(advice);
        }
        let journal = open_at(&plain, options()).expect("open");
        let value = name();
        assert!(matches!(append(&journal, 1, value.as_bytes()), Append::Committed));
        assert_eq!(logged(&value), !hidden);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_service_with_storage_of_its_own_needs_no_fsync() {
    let _alone = alone();
    set("SET fsync = off");
    let _reset = Reset("fsync");
    assert!(refusal(&url()).text.contains("durability=storage"));
    let neon = open_at(&with("options=-c%20neon.safekeepers%3Da,b,c"), options()).expect("Neon");
    assert!(neon.guarantee().description.starts_with("Neon, "), "{}", neon.guarantee());
    let stated = open_at(&with("durability=storage"), options()).expect("stated");
    assert_eq!(stated.guarantee().level, Level::Replicated);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn common_mistakes_get_the_right_advice() {
    let _alone = alone();
    let url = url();
    let advice = |url: String, words: &str| {
        let refused = refusal(&url);
        assert!(refused.text.contains(words), "{url}: {refused}");
        refused.kind
    };
    run("DO $$ BEGIN CREATE ROLE meridian_cert LOGIN SUPERUSER; EXCEPTION WHEN duplicate_object \
         THEN NULL; END $$");
    let rejected = advice(url.replace("postgres@", "meridian_cert@"), "pg_hba.conf does not let");
    assert_eq!(rejected, FailureKind::Rights);
    advice(url.replace("postgres@", "nobody-known@"), "CREATE ROLE");
    advice(url.replace("/meridian", "/nowhere"), "CREATE DATABASE");
    run("DO $$ BEGIN CREATE ROLE meridian_bare LOGIN; EXCEPTION WHEN duplicate_object THEN NULL; \
         END $$; REVOKE CONNECT ON DATABASE meridian FROM PUBLIC");
    advice(url.replace("postgres@", "meridian_bare@"), "GRANT CONNECT");
    run("GRANT CONNECT ON DATABASE meridian TO PUBLIC; DROP SCHEMA IF EXISTS bare CASCADE; \
         CREATE SCHEMA bare; GRANT USAGE ON SCHEMA bare TO meridian_bare");
    let bare = with("options=-c%20search_path%3Dbare").replace("postgres@", "meridian_bare@");
    advice(bare, "GRANT CREATE ON SCHEMA");
    run("ALTER ROLE meridian_bare CONNECTION LIMIT 0");
    advice(url.replace("postgres@", "meridian_bare@"), "CONNECTION LIMIT");
    run("ALTER ROLE meridian_bare CONNECTION LIMIT -1");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_standby_is_blamed_only_if_one_is_missing() {
    let _alone = alone();
    run(
        "DO $$ BEGIN CREATE ROLE meridian_blind LOGIN; EXCEPTION WHEN duplicate_object THEN NULL; \
         END $$; DROP SCHEMA IF EXISTS blind CASCADE; CREATE SCHEMA blind",
    );
    let url = with("options=-c%20search_path%3Dblind");
    let options = options();
    drop(open_at(&url, options.clone()).expect("made"));
    // The role sees no row of the journal: its log has no end, whatever the standbys do.
    run(
        "GRANT USAGE ON SCHEMA blind TO meridian_blind; UPDATE blind.meridian_log SET trim_to = 2; \
         GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA blind TO meridian_blind; \
         ALTER TABLE blind.meridian_journal ENABLE ROW LEVEL SECURITY",
    );
    let blind = url.replace("postgres@", "meridian_blind@");
    let failure = open_at(&blind, options.clone()).expect_err("nothing is seen");
    assert!(failure.text.contains("no longer in the database"), "{failure}");
    assert!(!failure.text.contains("standby"), "{failure}");
    set("SET synchronous_standby_names = 'nobody'");
    let _reset = Reset("synchronous_standby_names");
    for options in [options, Options { log: name(), ..self::options() }] {
        let failure = open_at(&url, options).expect_err("neither read nor made");
        assert!(failure.text.contains("is a synchronous standby missing"), "{failure}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_inspection_ends_its_sessions_in_order() {
    let _alone = alone();
    run("DROP DATABASE IF EXISTS inspected");
    run("CREATE DATABASE inspected");
    let mut address = crate::server::address();
    address.database = "inspected".to_owned();
    runtime().block_on(postgres_journal::inspect(&address, &options(), None)).expect("inspect");

    let of = |column| {
        count(&format!("SELECT {column}::int8 FROM pg_stat_database WHERE datname = 'inspected'"))
    };
    until("both sessions are counted", || of("numbackends") == 0 && of("sessions") >= 2);
    assert_eq!(of("sessions_abandoned"), 0);
}
