//! A host backs accounts up, tests and encrypts them although no client loads them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use backup::{PartialFlags, PartialRollback};
use encryption::Encryption;
use journal::FolderObjects;
use serde_json::{Value, json};
use state::{Revision, Timestamp};

use super::diagnosis::{clears, finds, says, until};
use super::history::{
    copy_over, create_archived, files, files_with, id_of, post, put, with_archive, with_key,
};
use super::isolation::watch_everything;
use super::support::{Host, Setup};
use crate::flags::bucket::Bucket;
use crate::support::{eventually, soon};

async fn backup_of(host: &Host, name: &str) -> PathBuf {
    host.setup.dir.path().join(format!("backup/meridian.{}.backup", id_of(host, name).await))
}

/// The name of an object has the revision with which it ends.
fn has_revision(backup: &Path, revision: i64) -> bool {
    files(backup).iter().any(|file| {
        file.file_name().unwrap().to_str().unwrap().split('-').nth(4) == Some(&revision.to_string())
    })
}

fn lacks_backups(diagnosis: &Value) -> bool {
    diagnosis["findings"].as_array().unwrap().iter().any(|finding| finding["check"] == "backup")
}

async fn an_outdated_backup_catches_up_and_a_whole_one_is_left_alone(setup: Setup) {
    let host = with_archive(setup).start();
    let account = create_archived(&host, "outdated").await;
    create_archived(&host, "whole").await;
    let outdated = backup_of(&host, "outdated").await;
    let whole = backup_of(&host, "whole").await;

    let setup = host.stop("TERM");
    let snapshot = setup.dir.path().join("snapshot");
    copy_over(&outdated, &snapshot);
    let untouched = BTreeSet::from_iter(files(&whole));
    let host = setup.start();
    let revision = put(&host, &account, "later").await;
    let setup = host.stop("TERM");
    copy_over(&snapshot, &outdated);

    assert!(!has_revision(&outdated, revision));
    let host = setup.start();
    eventually("the backup to catch up", || has_revision(&outdated, revision)).await;

    until(&host, |diagnosis| !lacks_backups(diagnosis)).await;
    let _setup = host.stop("TERM");
    assert_eq!(BTreeSet::from_iter(files(&whole)), untouched);
}

#[tokio::test]
async fn on_files() {
    an_outdated_backup_catches_up_and_a_whole_one_is_left_alone(Setup::new(&[])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_shared_journal() {
    let bucket = Bucket::start().await;
    let setup = Setup::new(&[&bucket.journal_flag()]);
    an_outdated_backup_catches_up_and_a_whole_one_is_left_alone(setup).await;
}

#[tokio::test]
async fn a_deleted_account_without_a_backup_is_reported_until_it_has_one() {
    let host = with_archive(Setup::new(&[])).start();
    create_archived(&host, "shop").await;
    let backup = backup_of(&host, "shop").await;
    host.call("DELETE", "/v1/accounts/shop", Value::Null).await;
    let setup = host.stop("TERM");
    fs::remove_dir_all(&backup).unwrap();

    let host = setup.start();
    let diagnosis = until(&host, lacks_backups).await;
    assert!(diagnosis.to_string().contains("undelete it"), "{diagnosis}");

    post(&host, "shop/undelete", Value::Null).await;
    until(&host, |diagnosis| !lacks_backups(diagnosis)).await;
    assert!(files(&backup).iter().any(|file| file.to_string_lossy().contains(".checkpoint-")));
}

#[tokio::test]
async fn after_a_copy_is_abandoned_an_account_that_it_never_touched_restores_without_a_question() {
    let host = with_archive(Setup::new(&[])).start();
    create_archived(&host, "idle").await;
    let backup = backup_of(&host, "idle").await;
    let folder = host.setup.data_dir().join("accounts").join(id_of(&host, "idle").await);

    // The directory goes on as a copy would, and the original is put back.
    let setup = host.stop("TERM");
    let original = setup.dir.path().join("original");
    copy_over(&setup.data_dir(), &original);
    let host = setup.start();
    host.create("drill").await;
    let setup = host.stop("TERM");
    copy_over(&original, &setup.data_dir());

    let catalogue =
        format!("file://{}", backup.with_file_name("meridian.catalogue.backup").display());
    let mut abandon = Command::new(env!("CARGO_BIN_EXE_meridian"));
    abandon.args(["backup", "abandon", &catalogue, "--timeline=1"]);
    assert!(abandon.output().unwrap().status.success());

    let before = files(&backup).len();
    let host = setup.start();
    eventually("the account to be archived again", || files(&backup).len() > before).await;
    let setup = host.stop("TERM");
    fs::remove_dir_all(folder).unwrap();
    assert_eq!(post(&setup.start(), "idle/restore", Value::Null).await["from"], "archive");
}

#[tokio::test]
async fn an_account_that_was_unloaded_while_the_archive_was_away_is_backed_up_afterwards() {
    let host = with_archive(Setup::new(&["--unload-after=200ms"])).start();
    let account = create_archived(&host, "shop").await;
    let backup = backup_of(&host, "shop").await;
    host.until("shop", |it| it["state"] == "unloaded").await;

    let archive = host.setup.dir.path().join("backup");
    let away = archive.with_file_name("away");
    fs::rename(&archive, &away).unwrap();
    let revision = put(&host, &account, "later").await;
    host.until("shop", |it| it["state"] == "unloaded").await;
    fs::rename(away, archive).unwrap();

    eventually("the backup to catch up", || has_revision(&backup, revision)).await;
}

/// The object in `backup` whose name has this part.
fn note(backup: &Path, part: &str) -> Option<PathBuf> {
    files(backup).into_iter().find(|it| it.file_name().unwrap().to_string_lossy().contains(part))
}

#[tokio::test]
async fn the_backup_of_an_idle_account_is_tested_and_the_account_unloaded_again() {
    let host =
        with_archive(Setup::new(&["--archive-proof-interval=0", "--unload-after=1h"])).start();
    create_archived(&host, "shop").await;
    let backup = backup_of(&host, "shop").await;
    let mut setup = host.stop("TERM");
    assert_eq!(note(&backup, "proof-"), None);

    setup.flags[0] = "--archive-proof-interval=2s".to_owned();
    let host = setup.start();
    eventually("a restore test", || note(&backup, "proof-").is_some()).await;
    host.process.says(&["unloaded an idle account"]);
}

#[tokio::test]
async fn an_idle_account_is_encrypted_when_the_service_gets_a_key() {
    const SECRET: &str = "a-known-value";
    let host = Host::start(&[]);
    let shop = host.create("shop").await;
    put(&host, &shop, SECRET).await;
    let folder = host.setup.data_dir().join("accounts");
    let setup = host.stop("TERM");
    assert!(!files_with(&folder, SECRET).is_empty());

    let host = with_key(setup).start();
    host.until("shop", |it| it["is_encrypted"] == true && it["state"] == "unloaded").await;
    assert!(files_with(&folder, SECRET).is_empty());
    clears(&host, "encryption").await;
}

#[tokio::test]
async fn a_rollback_of_some_keys_that_was_interrupted_is_reported_until_it_is_finished() {
    let host = with_archive(Setup::new(&[])).start();
    let shop = create_archived(&host, "shop").await;
    let backup = backup_of(&host, "shop").await;
    let good = put(&host, &shop, "good").await;
    let from = put(&host, &shop, "mistake").await;
    let setup = host.stop("TERM");

    // This is all that a rollback leaves if its host dies before the first write.
    let folder = Arc::new(FolderObjects::at(backup));
    let store = backup::Store::new(folder, Encryption::default());
    let flags = PartialFlags {
        keys: " --prefix k".to_owned(),
        finish: format!(" --revision {good} --prefix k"),
    };
    let begun = PartialRollback { time: Timestamp(1), is_finished: false, from: Revision(from) };
    begun.write(&store, &flags).await.unwrap();

    let host = setup.start();
    finds(&host, "interrupted").await;
    let finish = format!("`meridian account rollback shop --revision {good} --prefix k`");
    says(&host, "account show shop", 0, &finish);

    post(&host, "shop/rollback", json!({ "to": { "revision": good }, "prefix": "k" })).await;
    clears(&host, "interrupted").await;
}

/// Takes the segment with `revision` away, and has the host look at the account's backup.
async fn lose_segment(host: &Host, name: &str, revision: i64) -> PathBuf {
    let backup = backup_of(host, name).await;
    eventually("its segment", || has_revision(&backup, revision)).await;
    let last = files(&backup).into_iter().filter(|it| it.to_string_lossy().contains(".segment-"));
    fs::remove_file(last.max().unwrap()).unwrap();
    says(host, &format!("account set {name} quota=1GB"), 0, "");
    backup
}

fn checkpoints(backup: &Path) -> usize {
    files(backup).iter().filter(|it| it.to_string_lossy().contains(".checkpoint-")).count()
}

#[tokio::test]
async fn a_resting_member_replaces_what_its_host_has_found_missing() {
    let host = with_archive(Setup::new(&["--archive-proof-interval=0"])).start();
    let shop = create_archived(&host, "shop").await;
    let _watch = watch_everything(&mut host.connect(&shop).await).await;
    let revision = put(&host, &shop, "second").await;
    let backup = lose_segment(&host, "shop", revision).await;

    // The member may not rest yet at one survey, and is then left to itself.
    soon(async {
        for quota in 2.. {
            if checkpoints(&backup) > 1 {
                return;
            }
            says(&host, &format!("account set shop quota={quota}GB"), 0, "");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    })
    .await;
}

#[tokio::test]
async fn an_account_whose_archive_fails_is_reported_and_holds_up_no_other() {
    let host = with_archive(Setup::new(&["--unload-after=200ms"])).start();
    create_archived(&host, "bad").await;
    let good = create_archived(&host, "good").await;
    let revision = put(&host, &good, "second").await;
    for name in ["bad", "good"] {
        host.until(name, |it| it["state"] == "unloaded").await;
    }

    let blocked = backup_of(&host, "bad").await;
    fs::remove_dir_all(&blocked).unwrap();
    fs::write(&blocked, "").unwrap();
    says(&host, "account set bad quota=1GB", 0, "");
    until(&host, |diagnosis| diagnosis["jobs"][0]["account"] == "bad").await;

    let backup = lose_segment(&host, "good", revision).await;
    assert_eq!(finds(&host, "upkeep-failed").await["accounts"], json!(["bad"]));
    eventually("the other backup", || has_revision(&backup, revision)).await;
}
