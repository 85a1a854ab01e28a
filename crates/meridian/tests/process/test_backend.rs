//! `meridian test-backend` on a backend that is sound, and on some that are not.

use std::io::Write;
use std::net::TcpListener;
use std::process::Command;

use serde_json::Value;

use crate::flags::bucket::Bucket;

/// Returns the exit code and the steps that have failed, each with its text.
fn trial_of(address: &str) -> (i32, Vec<String>, Value) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.env("COSMOS_DISABLE_IMDS", "1");
    let output = command.args(["test-backend", address, "-w", "json"]).output().unwrap();

    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    let failed = document["steps"].as_array().unwrap().iter().filter(|it| it["passed"] == false);
    let failed = failed.map(|step| format!("{}: {}", step["name"], step["text"])).collect();
    (output.status.code().unwrap(), failed, document)
}

fn trial(bucket: &Bucket) -> (i32, Vec<String>, Value) {
    let result = trial_of(&bucket.journal_flag().replace("--journal=", ""));
    assert_eq!(bucket.keys_with(""), Vec::<String>::new(), "{}", result.2);
    result
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sound_bucket_passes_with_its_costs() {
    let (exit_code, failed, document) = trial(&Bucket::start().await);
    assert_eq!((exit_code, failed), (0, Vec::new()));
    assert_eq!(document["measurements"][0]["cost"]["PUT"], 1.0, "{document}");
    assert_eq!(document["measurements"][1]["cost"]["GET"], 4.0, "{document}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_that_ignores_conditions_fails_even_if_only_racing_writers_show_it() {
    for (part, step) in [("", "\"connect\""), ("/journal/0/", "\"race\"")] {
        let bucket = Bucket::start().await;
        bucket.ignore_conditions(part);
        let (exit_code, failed, _) = trial(&bucket);
        assert_eq!(exit_code, 1);
        assert!(failed[0].starts_with(step) && failed[0].contains("lose data"), "{failed:?}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_role_that_may_not_take_advisory_locks_fails() {
    let server = std::env::var("MERIDIAN_TEST_POSTGRES").unwrap();
    let run = |address: &str, statement: &str| {
        let status = Command::new("psql").args(["-Xq", address, "-c", statement]).status();
        assert!(status.unwrap().success(), "{statement}");
    };
    let name = format!("trial_{}", std::process::id());
    run(&server, &format!("CREATE ROLE {name} LOGIN"));
    run(&server, &format!("CREATE DATABASE {name} OWNER {name}"));
    let database = server.replacen("/meridian", &format!("/{name}"), 1);
    let as_role = database.replacen("postgres@", &format!("{name}@"), 1);
    assert_eq!(trial_of(&as_role).1, Vec::<String>::new());

    run(&database, "REVOKE ALL ON FUNCTION pg_current_wal_lsn FROM PUBLIC");
    let (exit_code, _, document) = trial_of(&as_role);
    assert_eq!(exit_code, 0);
    assert!(document.to_string().contains("the timeline cannot be read"), "{document}");

    run(&database, "DELETE FROM meridian_object");
    run(&database, "REVOKE ALL ON FUNCTION pg_advisory_lock_shared(bigint) FROM PUBLIC");
    let (exit_code, failed, _) = trial_of(&as_role);
    assert_eq!(exit_code, 1);
    assert!(failed[0].contains("pg_advisory_lock_shared"), "{failed:?}");
    run(&database, "DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM meridian_object); END $$");
}

#[test]
fn a_port_without_tls_is_called_that() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let place = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            drop(stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n"));
            drop(std::io::copy(&mut stream, &mut std::io::sink()));
        }
    });

    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("key");
    std::fs::write(&key, "a2V5").unwrap();
    for address in [
        format!("s3://b/p?endpoint=https://{place}&auth=none"),
        format!("cosmos://{place}/d/c?key_file={}", key.display()),
    ] {
        let (exit_code, failed, _) = trial_of(&address);
        assert_eq!(exit_code, 1);
        assert!(failed[0].contains("does not speak TLS"), "{failed:?}");
    }
}
