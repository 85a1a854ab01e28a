//! An operator's mistakes: folders in the wrong place, old copies put back, and a forgotten flag.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use super::history::{
    copy_over, create_archived, failure_of, files, id_of, post, put, read, refusal, start_on,
    with_archive, with_key,
};
use super::support::{Host, Setup};
use crate::flags::bucket::Bucket;
use crate::process::running::run;

async fn folder_of(host: &Host, name: &str) -> PathBuf {
    host.setup.data_dir().join("accounts").join(id_of(host, name).await)
}

/// The first command in the message with which the host refuses to start.
fn refused_with_command(setup: &Setup, code: i32, words: &[&str]) -> String {
    let ended = run(setup.command());
    ended.said(code, words);
    ended.said(code, &["docs/operate/recover.md#a-whole-service-is-lost"]);
    ended.last.split('`').nth(1).unwrap().to_owned()
}

/// Runs a command line where the host runs, with the host's environment.
fn carry_out(setup: &Setup, line: &str) {
    let script = format!("meridian() {{ \"$0\" \"$@\"; }}; {line}");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_meridian")]).current_dir(setup.dir.path());
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
}

fn journal_of(folder: &Path) -> Vec<Vec<u8>> {
    let mut segments = files(folder);
    segments.retain(|file| file.extension().is_some_and(|it| it == "journal"));
    segments.sort();
    segments.iter().map(|file| fs::read(file).unwrap()).collect()
}

#[tokio::test]
async fn the_folder_of_another_account_is_neither_served_nor_restored() {
    for has_archive in [false, true] {
        let host =
            if has_archive { with_archive(Setup::new(&[])) } else { Setup::new(&[]) }.start();
        let shop = host.create("shop").await;
        let bank = host.create("bank").await;
        put(&host, &shop, "of the shop").await;
        put(&host, &bank, "first").await;
        put(&host, &bank, "of the bank").await;
        let of_shop = folder_of(&host, "shop").await;
        let of_bank = folder_of(&host, "bank").await;
        let setup = host.stop("TERM");
        copy_over(&of_bank, &of_shop);

        let host = setup.start();
        let failed = failure_of(&host, "shop", &shop).await;
        assert!(failed.contains("the folder of another store"), "{failed}");
        assert!(failed.contains("meridian account restore shop"), "{failed}");
        assert_eq!(read(&host, &bank).await, "of the bank");

        if has_archive {
            post(&host, "shop/restore", Value::Null).await;
            assert_eq!(read(&host, &shop).await, "of the shop");
        } else {
            let error = refusal(&host, "shop/restore", Value::Null, 409).await;
            assert!(error.contains("nothing to restore from"), "{error}");
        }
    }
}

#[tokio::test]
async fn the_backups_of_another_account_are_not_restored() {
    let host = with_archive(Setup::new(&[])).start();
    let mut backups = Vec::new();
    for name in ["shop", "bank"] {
        create_archived(&host, name).await;
        let place = format!("backup/meridian.{}.backup", id_of(&host, name).await);
        backups.push(host.setup.dir.path().join(place));
    }
    let setup = host.stop("TERM");
    copy_over(&backups[1], &backups[0]);

    let error = refusal(&setup.start(), "shop/restore", Value::Null, 409).await;
    assert!(error.contains("the backups of another store"), "{error}");
}

#[tokio::test]
async fn an_old_data_directory_serves_nothing_until_it_is_restored() {
    let host = with_key(with_archive(Setup::new(&[]))).start();
    let revoked = create_archived(&host, "shop").await;
    let setup = host.stop("TERM");
    let old = setup.dir.path().join("old");
    copy_over(&setup.data_dir(), &old);

    let host = setup.start();
    put(&host, &revoked, "second").await;
    post(&host, "shop/revoke", json!({ "issued": "all" })).await;
    let shop = host.credentials("shop", json!({})).await;
    host.create("late").await;
    let setup = host.stop("TERM");
    copy_over(&old, &setup.data_dir());

    let command = refused_with_command(&setup, 3, &["behind its archive"]);
    assert!(journal_of(&setup.data_dir()) == journal_of(&old), "the start has written");
    carry_out(&setup, &command);

    let host = setup.start();
    host.until("late", |_| true).await;
    assert!(host.page("127.0.0.1", &revoked, "/version").await.is_err());
    let failed = failure_of(&host, "shop", &shop).await;
    assert!(failed.contains("behind its archive"), "{failed}");
    assert!(failed.contains("meridian account restore shop"), "{failed}");

    assert_eq!(post(&host, "shop/restore", Value::Null).await["from"], "archive");
    assert_eq!(read(&host, &shop).await, "second");

    // An archive that is away prevents no start.
    let setup = host.stop("TERM");
    fs::rename(setup.dir.path().join("backup"), setup.dir.path().join("away")).unwrap();
    assert_eq!(read(&setup.start(), &shop).await, "second");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_host_refuses_a_shared_catalogue_that_is_behind_its_archive() {
    let bucket = Bucket::start().await;
    let slots = "catalogue/journal/0/";
    let first = start_on(&bucket);
    first.create("shop").await;
    let kept = bucket.keys_with(slots);
    first.create("late").await;
    let setup = first.stop("TERM");
    bucket.tamper(slots, |key, _| kept.iter().any(|kept| kept == key));
    fs::remove_dir_all(setup.data_dir()).unwrap();

    let mut command = refused_with_command(&setup, 3, &["behind its archive", "meridian repair"]);
    assert_eq!(bucket.keys_with(slots), kept);

    // The message leaves out the parameters of the two URLs, which are the same.
    let flag = bucket.journal_flag();
    let (_, parameters) = flag.split_once('?').unwrap();
    command =
        command.replace("/meridian.catalogue ", &format!("/meridian.catalogue'?{parameters}' "));
    carry_out(&setup, &command);
    setup.start().until("late", |_| true).await;
}

#[tokio::test]
async fn an_empty_data_directory_beside_a_used_archive_is_no_new_service() {
    let host = with_archive(Setup::new(&[])).start();
    host.create("shop").await;
    let setup = host.stop("TERM");
    fs::remove_dir_all(setup.data_dir()).unwrap();

    carry_out(&setup, &refused_with_command(&setup, 1, &["--data-dir is mounted"]));
    setup.start().until("shop", |_| true).await;
}

#[test]
fn a_host_that_has_had_an_archive_starts_without_one_only_on_purpose() {
    let mut setup = with_archive(Setup::new(&[])).start().stop("TERM");
    setup.flags.clear();
    run(setup.command()).said(1, &["give its --archive again", "--forget-archive"]);

    setup.flags.push("--forget-archive".to_owned());
    let mut setup = setup.start().stop("TERM");
    setup.flags.clear();
    setup.start();
}
