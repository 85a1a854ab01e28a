//! Misconfiguration against a real server: each case has its own message, and fails immediately if
//! waiting cannot help.

use std::fs::Permissions;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use futures::executor::block_on;
use journal::{Append, Journal, JournalError, Nonce, Slot};
use postgres_journal::{FailureKind, Options};

use crate::server::{logged, name, open_at as open, run, run_at, url};

fn options() -> Options {
    Options { log: name(), open_timeout: Duration::ZERO, ..Options::default() }
}

/// The address with one thing changed.
fn other(from: &str, to: &str) -> String {
    let url = url();
    let changed = url.replacen(from, to, 1);
    assert_ne!(url, changed, "the address has no {from}");
    changed
}

fn kind(url: &str, options: Options) -> (FailureKind, String) {
    let failure = open(url, options).expect_err(url);
    (failure.kind, failure.text)
}

/// A server that closes every connection at once, or answers with `greeting` first.
fn other_server(greeting: &'static [u8]) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("bound").port();
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            drop(client.read(&mut [0; 4096]));
            drop(client.write_all(greeting));
        }
    });
    port
}

#[test]
fn a_host_that_does_not_answer_is_waited_for_and_then_named() {
    let ports = [other_server(b""), other_server(b"")];
    let url =
        format!("postgres://me@127.0.0.1:{},localhost:{}/db?sslmode=disable", ports[0], ports[1]);
    let began = Instant::now();
    let open_timeout = Duration::from_millis(1500);
    let (kind, text) = kind(&url, Options { open_timeout, ..options() });
    assert_eq!(kind, FailureKind::Unreachable);
    let named = |host: &str, port: u16| text.contains(&format!("{host}:{port}"));
    assert!(named("127.0.0.1", ports[0]) && named("localhost", ports[1]), "{text}");
    assert!(began.elapsed() >= Duration::from_millis(900), "no second attempt was made");
}

#[test]
fn non_postgres_server_is_reported() {
    let port = other_server(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
    let url = format!("postgres://me@127.0.0.1:{port}/db?sslmode=disable");
    let (_, text) = kind(&url, options());
    assert!(text.contains("is not PostgreSQL; check the port"), "{text}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn no_such_database_and_no_such_role() {
    let (unknown, text) = kind(&other("/meridian", "/nowhere"), options());
    assert_eq!(unknown, FailureKind::Database);
    assert!(text.contains("3D000") && text.contains("create the database"), "{text}");
    let (role, text) = kind(&other("postgres@", "nobody-known@"), options());
    assert_eq!(role, FailureKind::Rights, "{text}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn missing_privileges_are_named_and_the_minimum_suffices() {
    open(&url(), options()).expect("the tables are made");
    run("DO $$ BEGIN CREATE ROLE meridian_least LOGIN; EXCEPTION WHEN duplicate_object THEN \
         NULL; END $$; REVOKE ALL ON meridian_log, meridian_journal, meridian_part, \
         meridian_object, meridian_chunk FROM meridian_least");
    let least = other("postgres@", "meridian_least@");
    let (none, text) = kind(&least, options());
    assert_eq!(none, FailureKind::Rights);
    assert!(text.contains("42501") && text.contains("docs/reference/backends.md#rights"), "{text}");
    run("GRANT SELECT, INSERT, UPDATE ON meridian_log TO meridian_least; GRANT SELECT, INSERT, \
         DELETE ON meridian_journal, meridian_part, meridian_object, meridian_chunk \
         TO meridian_least");
    let journal = open(&least, options()).expect("the least rights are enough");
    for slot in 1..=20 {
        let won = block_on(journal.append(Slot(slot), Nonce(slot.into()), vec![7; 9].into()));
        assert!(matches!(won, Append::Committed), "{won:?}");
    }
    block_on(journal.trim(Slot(10))).expect("trim");
    assert_eq!(block_on(journal.tail()), Ok(Slot(21)));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn read_only_server_is_reported() {
    let url = format!("{}&options=-c%20default_transaction_read_only%3Don", url());
    let (read_only, text) = kind(&url, options());
    assert_eq!(read_only, FailureKind::ReadOnly);
    assert!(text.contains("takes no writes"), "{text}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_log_of_another_cluster_or_a_newer_version_is_refused() {
    let url = url();
    let ours = Options { cluster: "a1".into(), ..options() };
    drop(open(&url, ours.clone()).expect("made"));
    drop(open(&url, ours.clone()).expect("opened again"));
    let theirs = Options { cluster: "b2".into(), ..ours.clone() };
    let failure = open(&url, theirs).expect_err("another's");
    assert!(failure.text.contains("a1") && failure.text.contains("b2"), "{failure}");
    assert!(matches!(failure.into_journal(), JournalError::Occupied(_)));
    run(&format!("UPDATE meridian_log SET version = 99 WHERE log = '{}'", ours.log));
    let (schema, text) = kind(&url, ours);
    assert_eq!(schema, FailureKind::Schema);
    assert!(text.contains("newer version") && text.contains("99"), "{text}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn foreign_tables_are_refused() {
    run("DROP SCHEMA IF EXISTS somebody CASCADE; CREATE SCHEMA somebody; CREATE TABLE IF NOT \
         EXISTS somebody.meridian_log (log TEXT PRIMARY KEY, version TEXT)");
    let url = format!("{}&options=-c%20search_path%3Dsomebody", url());
    let (schema, text) = kind(&url, options());
    assert_eq!(schema, FailureKind::Schema, "{text}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn dropped_table_is_not_recreated() {
    run("DROP SCHEMA IF EXISTS bereft CASCADE; CREATE SCHEMA bereft");
    let url = format!("{}&options=-c%20search_path%3Dbereft", url());
    let ours = options();
    drop(open(&url, ours.clone()).expect("made"));
    for table in ["log", "journal"] {
        run(&format!("ALTER TABLE bereft.meridian_{table} RENAME TO hidden"));
        let (schema, text) = kind(&url, ours.clone());
        assert_eq!(schema, FailureKind::Schema, "{text}");
        assert!(text.contains(&format!("meridian_{table} is not there")), "{text}");
        run(&format!("ALTER TABLE bereft.hidden RENAME TO meridian_{table}"));
        drop(open(&url, ours.clone()).expect("it is back"));
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_body_that_is_too_long_is_refused() {
    let journal = open(&url(), options()).expect("open");
    let long = vec![0; postgres_journal::MAX_BODY + 1];
    let refused = block_on(journal.append(Slot(1), Nonce(1), long.into()));
    assert!(matches!(refused, Append::Refused(_)), "{refused:?}");
    assert_eq!(block_on(journal.tail()), Ok(Slot(1)));
}

/// The address with a role that has a password, and it was given this one.
fn secret(word: &str) -> String {
    // Concurrent changes of one role fail.
    static CREATED: std::sync::Once = std::sync::Once::new();
    CREATED.call_once(|| {
        run("DO $$ BEGIN CREATE ROLE meridian_secret LOGIN SUPERUSER; EXCEPTION WHEN \
             duplicate_object THEN NULL; END $$; ALTER ROLE meridian_secret PASSWORD 'first-word'");
    });
    format!("{}{word}", other("postgres@", "meridian_secret@"))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_wrong_password_is_named_and_a_file_may_be_renewed() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("password");
    let url = secret(&format!("&password_file={}", file.display()));
    let (absent, text) = kind(&url, options());
    assert_eq!(absent, FailureKind::Local, "{text}");
    std::fs::write(&file, "not-the-word\n").expect("written");
    let (wrong, text) = kind(&url, options());
    assert_eq!(wrong, FailureKind::Password);
    assert!(text.contains("28P01") && text.contains("password_file"), "{text}");
    assert!(!text.contains("not-the-word"), "{text}");
    std::fs::write(&file, "first-word\n").expect("written");
    let journal = open(&url, options()).expect("the right one");
    assert!(!format!("{journal:?}").contains("first-word"));
    let (none, text) = kind(&secret(""), options());
    assert_eq!(none, FailureKind::Password);
    assert!(text.contains("there is none"), "{text}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn channel_binding_is_used_when_required() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("password");
    std::fs::write(&file, "first-word\n").expect("written");
    // As in the addresses that Neon hands out.
    let plain = secret(&format!("&channel_binding=require&password_file={}", file.display()));
    let encrypted = plain.replacen("sslmode=disable", "sslmode=require", 1);
    drop(open(&encrypted, options()).expect("both sides can"));
    let (_, text) = kind(&plain, options());
    assert!(text.contains("channel binding"), "{text}");
}

/// The folder that `server.sh certs` names, for the server of the tests.
fn certificates() -> std::path::PathBuf {
    std::env::var_os("MERIDIAN_TEST_POSTGRES_CERTS")
        .expect("MERIDIAN_TEST_POSTGRES_CERTS must name the certificates; .ci/postgres sets it")
        .into()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn certificate_is_verified_according_to_sslmode() {
    let certs = certificates();
    let ca = certs.join("ca.pem").display().to_string();
    let foreign = certs.join("meridian_cert.pem").display().to_string();
    let with = |mode: &str, root: &str, host: &str| {
        let root = if root.is_empty() { String::new() } else { format!("&sslrootcert={root}") };
        let url = url().replacen("127.0.0.1", host, 1);
        url.replacen("sslmode=disable", &format!("sslmode={mode}{root}"), 1)
    };
    for url in [
        with("require", "", "127.0.0.1"),
        with("require", &ca, "127.0.0.1"),
        with("verify-ca", &ca, "127.0.0.1"),
        with("verify-full", &ca, "localhost"),
    ] {
        drop(open(&url, options()).unwrap_or_else(|failure| panic!("{url}: {failure}")));
    }
    for url in [
        with("verify-full", &ca, "127.0.0.1"),
        with("verify-full", &foreign, "localhost"),
        with("verify-ca", &foreign, "localhost"),
        with("require", &foreign, "localhost"),
    ] {
        let (wrong, text) = kind(&url, options());
        assert_eq!(wrong, FailureKind::Local, "{url}: {text}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn client_certificate_authenticates() {
    let certs = certificates();
    run("DO $$ BEGIN CREATE ROLE meridian_cert LOGIN SUPERUSER; EXCEPTION WHEN duplicate_object \
         THEN NULL; END $$");
    let url = other("postgres@127.0.0.1", "meridian_cert@localhost");
    let file = |name: &str| certs.join(name).display().to_string();
    let full = format!("sslmode=verify-full&sslrootcert={}", file("ca.pem"));
    let bare = url.replacen("sslmode=disable", &full, 1);
    let (refused, text) = kind(&bare, options());
    assert_eq!(refused, FailureKind::Rights, "{text}");
    let ours = format!(
        "{bare}&sslcert={}&sslkey={}",
        file("meridian_cert.pem"),
        file("meridian_cert.key")
    );
    let journal = open(&ours, options()).expect("our certificate");
    let won = block_on(journal.append(Slot(1), Nonce(1), vec![1; 100_000].into()));
    assert!(matches!(won, Append::Committed), "{won:?}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn sslmode_prefer_tries_again_without_tls() {
    let certs = certificates();
    run("DO $$ BEGIN CREATE ROLE meridian_notls LOGIN SUPERUSER; EXCEPTION WHEN duplicate_object \
         THEN NULL; END $$");
    let with = |role: &str, mode: &str| {
        other("sslmode=disable", mode).replacen("postgres@", &format!("{role}@"), 1)
    };

    // pg_hba.conf rejects this role over TLS.
    drop(open(&with("meridian_notls", "sslmode=prefer"), options()).expect("without TLS"));
    for mode in ["sslmode=require", "sslmode=prefer&channel_binding=require"] {
        let (refused, text) = kind(&with("meridian_notls", mode), options());
        assert!(refused == FailureKind::Rights && !text.contains("without TLS"), "{mode}: {text}");
    }

    // The handshake fails, because another CA has signed the server's certificate.
    let foreign =
        format!("sslmode=prefer&sslrootcert={}", certs.join("meridian_cert.pem").display());
    drop(open(&with("postgres", &foreign), options()).expect("without TLS"));
    let (wrong, text) = kind(&with("meridian_cert", &foreign), options());
    assert_eq!(wrong, FailureKind::Local, "{text}");
    assert!(text.contains("see sslrootcert") && text.contains("and without TLS"), "{text}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_passfile_that_others_can_read_is_ignored_with_a_warning() {
    logged();
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("pgpass");
    let chmod =
        |mode| std::fs::set_permissions(&file, Permissions::from_mode(mode)).expect("chmod");
    std::fs::write(&file, "*:*:*:*:first-word\n").expect("written");
    chmod(0o644);
    let parameter = format!("&passfile={}", file.display());

    let trusted = format!("{}{parameter}", url());
    drop(open(&trusted, options()).expect("no password is needed"));
    let warning = format!("{} has group or world access", file.display());
    assert_eq!(logged().matches(&warning).count(), 1);

    let url = secret(&parameter);
    let (none, text) = kind(&url, options());
    assert!(none == FailureKind::Password && text.contains("chmod 0600"), "{text}");
    chmod(0o600);
    drop(open(&url, options()).expect("the file is used"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_role_without_the_right_to_the_barrier_is_told_the_grant() {
    // Rights to functions belong to a database, so other tests keep theirs.
    run("DROP DATABASE IF EXISTS hardened");
    run("DO $$ BEGIN CREATE ROLE meridian_hardened LOGIN; EXCEPTION WHEN duplicate_object THEN \
         NULL; END $$");
    run("CREATE DATABASE hardened OWNER meridian_hardened");
    let administrator = other("/meridian", "/hardened");
    run_at(
        &administrator,
        "DO $$ DECLARE f regprocedure; BEGIN FOR f IN SELECT oid FROM pg_proc WHERE proname = \
         'pg_logical_emit_message' LOOP EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', \
         f); END LOOP; END $$",
    );

    let url = administrator.replacen("postgres@", "meridian_hardened@", 1);
    let (refused, text) = kind(&url, options());
    assert_eq!(refused, FailureKind::Rights, "{text}");

    run_at(&administrator, &text[text.find("GRANT EXECUTE").expect(&text)..]);
    let journal = open(&url, options()).expect("granted");
    assert_eq!(block_on(journal.tail()), Ok(Slot(1)));
}
