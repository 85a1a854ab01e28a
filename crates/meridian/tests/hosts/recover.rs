//! `meridian recover` for a service.

use std::fs;
use std::process::Command;

use super::history::{create_archived, id_of, put, read, with_archive};
use super::relocation::move_to;
use super::support::Setup;
use crate::flags::bucket::Bucket;
use crate::process::rollback::{assert_says, program};
use crate::process::running::run;

/// Runs the command with the flags of the host, after `first`.
fn recover(setup: &Setup, first: &str) -> (i32, String) {
    let host = setup.command();
    let flags = host.get_args().skip(1).map(|it| it.to_str().unwrap());
    let data = format!("--data-dir {}", setup.data_dir().display());
    program(&format!("recover {first} {} {data}", shlex::try_join(flags).unwrap()))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_has_lost_its_disk_comes_back_by_one_command_that_is_run_twice() {
    let host = with_archive(Setup::new(&[])).start();
    let shop = create_archived(&host, "shop").await;
    put(&host, &shop, "paid").await;
    let setup = host.stop("TERM");
    fs::remove_dir_all(setup.data_dir()).unwrap();

    run(setup.command()).said(1, &["`meridian recover host --data-dir"]);
    assert_says(&recover(&setup, "host --yes"), 0, &["Recovered the list of accounts"]);

    let host = setup.start();
    assert_says(&recover(&host.setup, "--dry-run"), 0, &["shop would be restored"]);
    assert_says(&recover(&host.setup, "--yes"), 0, &["restored shop"]);
    assert_eq!(read(&host, &shop).await, "paid");
}

/// The `member` of an earlier release's host is a guard, which a backup saves without an error.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_member_alone_is_no_new_service() {
    let keep_only_member = |setup: &Setup| {
        let member = setup.data_dir().join("member");
        assert!(!member.exists());
        let copy = fs::read(setup.data_dir().join("proxy")).unwrap();
        fs::remove_dir_all(setup.data_dir()).unwrap();
        fs::create_dir(setup.data_dir()).unwrap();
        fs::write(&member, copy).unwrap();

        run(setup.command()).said(1, &["none of a host's data", "`meridian recover host`"]);
        fs::remove_file(member).unwrap();
    };

    let setup = Setup::new(&[]).start().stop("TERM");
    keep_only_member(&setup);
    setup.start();

    let host = with_archive(Setup::new(&[])).start();
    create_archived(&host, "shop").await;
    let setup = host.stop("TERM");
    keep_only_member(&setup);
    assert_says(&recover(&setup, "host --yes"), 0, &["Recovered the list of accounts"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_account_that_has_lost_nothing_keeps_its_history() {
    let bucket = Bucket::start().await;
    let host = super::history::start_on(&bucket);
    let shop = create_archived(&host, "shop").await;
    let bank = create_archived(&host, "bank").await;
    put(&host, &shop, "paid").await;
    let revision = put(&host, &bank, "rich").await;
    let lost = id_of(&host, "shop").await;

    let setup = host.stop("TERM");
    bucket.tamper(&format!("log/meridian.{lost}/journal/"), |_, _| false);
    let host = setup.start();
    let line = format!("recover --admin {} --yes", host.setup.admin);
    assert_says(&program(&line), 0, &["restored shop", "left alone: 1 account"]);

    assert_eq!(read(&host, &shop).await, "paid");
    assert_eq!(put(&host, &bank, "richer").await, revision + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_was_not_restarted_since_its_move_can_be_recovered() {
    let bucket = Bucket::start().await;
    let host = with_archive(Setup::new(&[])).start();
    let shop = create_archived(&host, "shop").await;
    let journal = bucket.journal("moved");
    move_to(&host, &journal).unwrap();
    put(&host, &shop, "paid").await;

    let mut setup = host.stop("TERM");
    bucket.tamper("moved/", |_, _| false);
    fs::remove_dir_all(setup.data_dir().join("catalogue")).unwrap();
    setup.flags.push(format!("--journal={journal}"));
    assert_says(&recover(&setup, "--yes"), 0, &["Recovered the list of accounts"]);

    let host = setup.start();
    assert_says(&recover(&host.setup, "--yes"), 0, &["restored shop"]);
    assert_eq!(read(&host, &shop).await, "paid");
}

#[test]
fn an_account_is_created_from_a_snapshot_in_a_pipe() {
    let host = Setup::new(&[]).start();
    let snapshot = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/restore/snapshot.db");
    let line = r#"cat "$1" | "$0" account create wiki --from /dev/stdin --admin "$2""#;
    let words = [env!("CARGO_BIN_EXE_meridian"), snapshot, &host.setup.admin.to_string()];
    let output = Command::new("sh").args(["-c", line]).args(words).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
