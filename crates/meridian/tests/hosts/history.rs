//! The keys and backups of accounts: rollback, branch, restore and erasure.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use tonic::Code;
use wire::etcdserverpb as pb;

use super::commands::says;
use super::diagnosis::{clears, finds};
use super::isolation::enable_authentication;
use super::support::{Credentials, Host, REGION, Setup, get};
use crate::flags::bucket::Bucket;
use crate::support::{eventually, everything, refused, soon};

const SECRET: &str = "a-known-value";

/// Gives a host an archive in its working directory.
pub(super) fn with_archive(mut setup: Setup) -> Setup {
    let folder = setup.dir.path().join("backup");
    fs::create_dir(&folder).unwrap();
    setup.flags.push(format!("--archive=file://{}", folder.display()));
    setup
}

pub(super) fn with_key(mut setup: Setup) -> Setup {
    let key = "aesgcm: {keys: [{name: k, secret: dGhpcyBpcyBwYXNzd29yZA==}]}";
    let text =
        format!("kind: EncryptionConfiguration\nresources: [providers: [{key}, identity: {{}}]]");
    fs::write(setup.dir.path().join("keys.yaml"), text).unwrap();
    setup.flags.push("--encryption-config=keys.yaml".to_owned());
    setup
}

pub(super) fn start_on(bucket: &Bucket) -> Host {
    with_key(Setup::new(&[&bucket.journal_flag(), &bucket.archive_flag(), REGION])).start()
}

pub(super) fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Replaces the folder `to` with a copy of `from`.
pub(super) fn copy_over(from: &Path, to: &Path) {
    drop(fs::remove_dir_all(to));
    for file in files(from) {
        let copy = to.join(file.strip_prefix(from).unwrap());
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(file, copy).unwrap();
    }
}

/// Connects to an account that must fail to load, and returns what the admin API says of it.
pub(super) async fn failure_of(host: &Host, name: &str, account: &Credentials) -> String {
    // The host holds the connection of a client whose account has failed.
    tokio::select! {
        page = host.page("127.0.0.1", account, "/version") => panic!("{page:?}"),
        failed = host.until(name, |it| it["state"] == "failed") => failed.to_string(),
    }
}

pub(super) fn files_with(folder: &Path, text: &str) -> Vec<PathBuf> {
    let has_it = |path: &PathBuf| {
        let bytes = fs::read(path).unwrap_or_default();
        bytes.windows(text.len()).any(|window| window == text.as_bytes())
    };
    files(folder).into_iter().filter(has_it).collect()
}

pub(super) async fn id_of(host: &Host, name: &str) -> String {
    host.until(name, |_| true).await["id"].as_str().unwrap().to_owned()
}

pub(super) async fn post(host: &Host, path: &str, body: Value) -> Value {
    host.call("POST", &format!("/v1/accounts/{path}"), body).await
}

/// The message of a request that must fail with this status.
pub(super) async fn refusal(host: &Host, path: &str, body: Value, status: u16) -> String {
    let answer = host.try_call("POST", &format!("/v1/accounts/{path}"), body).await;
    assert_eq!(answer.0, status, "{}", answer.1);
    answer.1["error"].as_str().unwrap().to_owned()
}

/// Writes `key` on a new connection, and returns the revision.
pub(super) async fn put(host: &Host, account: &Credentials, value: &str) -> i64 {
    host.connect(account).await.put("key", value).await.header.unwrap().revision
}

pub(super) async fn read(host: &Host, account: &Credentials) -> String {
    get(&mut host.connect(account).await, "key").await.unwrap_or_default()
}

/// Waits until the account's archive has all of its writes, as a preview of a rollback does.
async fn wait_for_archive(host: &Host, name: &str, revision: i64) {
    post(host, &format!("{name}/rollback?dry_run=true"), json!({ "to": { "revision": revision } }))
        .await;
}

/// Creates an account whose archive has begun, so that every later revision is in it.
pub(super) async fn create_archived(host: &Host, name: &str) -> Credentials {
    let account = host.create(name).await;
    let revision = put(host, &account, "first").await;
    wait_for_archive(host, name, revision).await;
    account
}

#[tokio::test]
async fn an_account_with_authentication_goes_back_and_forth_while_another_serves() {
    let host = with_key(with_archive(Setup::new(&["--bcrypt-cost=4"]))).start();
    let shop = create_archived(&host, "shop").await;
    let bank = host.create("bank").await;
    let mut neighbour = host.connect(&bank).await;
    neighbour.put("key", SECRET).await;
    enable_authentication(&mut host.connect(&shop).await).await;
    let good = put(&host, &shop, SECRET).await;
    let bad = put(&host, &shop, "mistake").await;

    let to = json!({ "to": { "revision": good } });
    let preview = post(&host, "shop/rollback?dry_run=true", to.clone()).await;
    assert_eq!(
        [&preview["rolled_back"], &preview["changes"]["changed"]],
        [&json!(false), &json!(1)]
    );
    assert_eq!(read(&host, &shop).await, "mistake");

    let done = post(&host, "shop/rollback", to).await;
    assert_eq!([&done["undo_revision"], &done["serves"]], [&json!(bad), &json!(true)]);
    assert_eq!(read(&host, &shop).await, SECRET);
    assert_eq!(neighbour.put("other", "").await.header.unwrap().revision, 3);

    let undone = post(&host, "shop/rollback", json!({ "to": { "revision": bad } })).await;
    assert!(undone["revision"].as_i64() > done["revision"].as_i64());
    assert_eq!(read(&host, &shop).await, "mistake");

    let setup = host.stop("TERM");
    for text in [SECRET, "PRIVATE KEY"] {
        assert_eq!(files_with(setup.dir.path(), text), Vec::<PathBuf>::new());
    }
}

#[tokio::test]
async fn a_branch_keeps_revisions_and_users_but_no_credential_or_token() {
    let host = with_key(with_archive(Setup::new(&["--bcrypt-cost=4"]))).start();
    let shop = create_archived(&host, "shop").await;
    let revision = put(&host, &shop, "second").await;
    let token = enable_authentication(&mut host.connect(&shop).await).await;

    let answer = post(&host, "shop/branch", json!({ "name": "copy" })).await;
    assert_eq!([&answer["at"]["revision"], &answer["warnings"]], [&json!(revision), &json!([])]);
    let copy = host.credentials("copy", json!({})).await;
    let mut client = host.connect(&copy).await;
    let earlier = pb::RangeRequest { revision: revision - 1, ..everything() };
    assert_eq!(client.range(earlier).await.unwrap().kvs[0].value, "first");
    let crossed = client.with_token(&token).range(everything()).await;
    refused(crossed, Code::Unauthenticated, "etcdserver: invalid auth token");

    assert_eq!(put(&host, &copy, "of the copy").await, revision + 1);
    assert_eq!(read(&host, &shop).await, "second");

    post(&host, "shop/branch", json!({ "name": "old", "at": { "revision": revision - 1 } })).await;
    assert_eq!(read(&host, &host.credentials("old", json!({})).await).await, "first");
    assert!(refusal(&host, "shop/branch", json!({ "name": "old" }), 409).await.contains("exists"));

    let too_early = json!({ "name": "none", "at": { "time": "2001-01-01T00:00:00Z" } });
    assert!(refusal(&host, "shop/branch", too_early, 409).await.contains("does not have"));
    assert_eq!(host.try_call("GET", "/v1/accounts/none", Value::Null).await.0, 404);
}

#[tokio::test]
async fn without_an_archive_the_error_says_what_to_do() {
    let host = Host::start(&[]);
    host.create("shop").await;
    let to = json!({ "to": { "revision": 1 } });
    assert!(refusal(&host, "shop/rollback", to, 409).await.contains("--archive"));
    let branch = json!({ "name": "copy" });
    assert!(refusal(&host, "shop/branch", branch, 409).await.contains("--archive"));
    refusal(&host, "shop/rollback", json!({ "to": {} }), 400).await;
}

#[tokio::test]
async fn a_restore_brings_back_lost_and_damaged_folders_and_leaves_the_others_alone() {
    let host = with_key(with_archive(Setup::new(&[]))).start();
    host.create("unused").await;
    let mut accounts = Vec::new();
    for name in ["lost", "damaged", "whole"] {
        let account = host.create(name).await;
        put(&host, &account, name).await;
        accounts.push((name, account));
    }
    assert_eq!(post(&host, "lost/restore", Value::Null).await["outcome"], "serves");
    let folder = |id: String| host.setup.data_dir().join("accounts").join(id);
    let lost = folder(id_of(&host, "lost").await);
    let damaged = folder(id_of(&host, "damaged").await);

    // The stop alone has to make the archives complete.
    let setup = host.stop("TERM");
    fs::remove_dir_all(lost).unwrap();
    for file in files(&damaged).iter().filter(|it| it.extension().is_some_and(|it| it == "journal"))
    {
        fs::write(file, "not a journal").unwrap();
    }

    let host = setup.start();
    for name in ["unused", "whole"] {
        assert_eq!(post(&host, &format!("{name}/restore"), Value::Null).await["outcome"], name);
    }
    for name in ["lost", "damaged"] {
        let answer = post(&host, &format!("{name}/restore"), Value::Null).await;
        assert_eq!([&answer["from"], &answer["kept_revision"]], [&json!("archive"), &json!(2)]);
    }
    for (name, account) in accounts {
        assert_eq!(read(&host, &account).await, name);
        let revision = put(&host, &account, "next").await;
        assert_eq!(revision == 3, name == "whole", "{name} goes on at {revision}");
        wait_for_archive(&host, name, revision).await;
    }
    assert!(damaged.with_extension("replaced").exists());
}

#[tokio::test]
async fn a_key_that_comes_late_replaces_the_clear_text_and_a_wrong_one_stops_its_account_alone() {
    let host = Host::start(&[]);
    let shop = host.create("shop").await;
    let bank = host.create("bank").await;
    put(&host, &shop, SECRET).await;
    put(&host, &bank, "bank").await;
    let accounts = host.setup.data_dir().join("accounts");
    let of_shop = accounts.join(id_of(&host, "shop").await);
    let of_bank = accounts.join(id_of(&host, "bank").await);
    let setup = host.stop("TERM");
    assert!(!files_with(&of_shop, SECRET).is_empty());

    let host = with_key(setup).start();
    assert_eq!(read(&host, &shop).await, SECRET);
    eventually("no clear text", || files_with(&of_shop, SECRET).is_empty()).await;

    // The bank gets files that only the shop's key opens.
    let setup = host.stop("TERM");
    let identity = fs::read(of_bank.join("identity")).unwrap();
    copy_over(&of_shop, &of_bank);
    fs::write(of_bank.join("identity"), identity).unwrap();
    let host = setup.start();
    let failed = failure_of(&host, "bank", &bank).await;
    assert!(failed.contains("and the account's record has account:key#"), "{failed}");
    assert_eq!(read(&host, &shop).await, SECRET);
}

#[tokio::test]
async fn an_account_is_erased_when_its_time_has_come() {
    let host = with_archive(Setup::new(&[])).start();
    let brief = host.declare(json!({ "name": "brief", "retention": { "deleted": "1s" } })).await;
    let kept = host.create("kept").await;
    put(&host, &brief, SECRET).await;
    put(&host, &kept, "kept").await;
    let id = id_of(&host, "brief").await;

    for name in ["kept", "brief"] {
        host.call("DELETE", &format!("/v1/accounts/{name}"), Value::Null).await;
    }
    wait_until_erased(&host, "brief").await;
    let mut left = files(host.setup.dir.path());
    left.retain(|path| path.to_string_lossy().contains(&id));
    assert_eq!(left, Vec::<PathBuf>::new());

    post(&host, "kept/undelete", Value::Null).await;
    assert_eq!(read(&host, &kept).await, "kept");
}

async fn wait_until_erased(host: &Host, name: &str) {
    let path = format!("/v1/accounts/{name}");
    soon(async {
        while host.try_call("GET", &path, Value::Null).await.0 != 404 {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_follows_an_account_that_moves_meanwhile() {
    let bucket = Bucket::start().await;
    let asked = start_on(&bucket);
    let shop = create_archived(&asked, "shop").await;
    let good = put(&asked, &shop, "good").await;
    wait_for_archive(&asked, "shop", good).await;
    let _other = start_on(&bucket);

    // The rollback waits in the first member until the archive has the mistake.
    bucket.deny(Some("/backup/"));
    put(&asked, &shop, "mistake").await;
    let rollback = post(&asked, "shop/rollback", json!({ "to": { "revision": good } }));
    let move_it = async {
        let host = soon(async {
            loop {
                let progress = asked.call("GET", "/v1/accounts/shop/progress", Value::Null).await;
                if let Some(host) = progress["job"]["host"].as_str() {
                    return host.to_owned();
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        });
        let host = host.await;
        says(&asked, &format!("host drain {host}"), "is drained and empty");
        bucket.deny(None);
    };

    let (done, ()) = tokio::join!(rollback, move_it);
    assert_eq!(done["rolled_back"], true, "{done}");
    assert_eq!(read(&asked, &shop).await, "good");
}

#[tokio::test(flavor = "multi_thread")]
async fn either_host_rolls_back_and_branches_and_an_unfinished_branch_is_repeated() {
    let bucket = Bucket::start().await;
    let hosts = [start_on(&bucket), start_on(&bucket)];
    let shop = create_archived(&hosts[0], "shop").await;

    for host in &hosts {
        let good = put(host, &shop, "good").await;
        wait_for_archive(host, "shop", good).await;
        put(host, &shop, "mistake").await;
        post(host, "shop/rollback", json!({ "to": { "revision": good } })).await;
        assert_eq!(read(host, &shop).await, "good");
    }

    bucket.deny(Some("/journal/object/"));
    let error = refusal(&hosts[0], "shop/branch", json!({ "name": "copy" }), 503).await;
    assert!(error.contains("unfinished"), "{error}");
    let unfinished = hosts[1].until("copy", |copy| copy["state"] == "filling").await;

    bucket.deny(None);
    assert_eq!(finds(&hosts[1], "interrupted").await["accounts"], json!(["copy"]));
    post(&hosts[1], "shop/branch", json!({ "name": "copy" })).await;
    clears(&hosts[1], "interrupted").await;
    assert_eq!(id_of(&hosts[1], "copy").await, unfinished["id"]);
    assert_eq!(read(&hosts[0], &hosts[0].credentials("copy", json!({})).await).await, "good");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_waits_until_the_host_that_had_the_account_is_marked_down() {
    let bucket = Bucket::start().await;
    let lost = start_on(&bucket);
    let shop = create_archived(&lost, "shop").await;

    // Nobody has seen this host end, so the catalogue still lists it as up.
    let _setup = lost.stop("KILL");
    let host = start_on(&bucket);
    says(&host, "account restore --all", "shop");
    assert_eq!(read(&host, &shop).await, "first");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_journal_that_is_lost_cut_or_damaged_is_restored() {
    let bucket = Bucket::start().await;
    let host = start_on(&bucket);
    let mut accounts = Vec::new();
    let mut journals = Vec::new();
    for name in ["lost", "cut", "damaged"] {
        let account = host.create(name).await;
        put(&host, &account, name).await;
        accounts.push((name, account));
        journals.push(format!("{}/journal/", id_of(&host, name).await));
    }
    let before_cut = bucket.keys_with(&format!("{}0/", journals[1]));
    let setup = host.stop("TERM");

    bucket.tamper(&journals[0], |_, _| false);
    let last_kept = &before_cut[before_cut.len() - 2];
    bucket.tamper(&format!("{}0/", journals[1]), |key, _| key <= last_kept.as_str());
    bucket.tamper(&format!("{}0/", journals[2]), |_, body| {
        *body = Bytes::from_static(&[7; 100]);
        true
    });

    let host = setup.start();
    let error = refusal(&host, "damaged/restore", Value::Null, 409).await;
    assert!(error.contains("--discard-journal"), "{error}");
    for (name, account) in accounts {
        let body = json!({ "discard_journal": name == "damaged" });
        let answer = post(&host, &format!("{name}/restore"), body).await;
        assert_eq!([&answer["kept_revision"], &answer["warnings"]], [&json!(2), &json!([])]);
        assert_eq!(read(&host, &account).await, name);

        let revision = put(&host, &account, "next").await;
        assert!(revision > 700_000_000_000, "{name} goes on at {revision}");
        wait_for_archive(&host, name, revision).await;
    }
}

/// Writes "lost" to the account, and returns what takes that write out of its journal again.
async fn write_to_lose<'a>(
    bucket: &'a Bucket,
    host: &Host,
    account: &Credentials,
) -> impl FnOnce() + use<'a> {
    let slots = format!("{}/journal/0/", id_of(host, "shop").await);
    let kept = bucket.keys_with(&slots);
    assert_eq!(put(host, account, "lost").await, 3);
    move || bucket.tamper(&slots, |key, _| kept.iter().any(|kept| kept == key))
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_the_database_loses_under_a_host_come_back_from_that_host() {
    let bucket = Bucket::start().await;
    let host = Host::start_on(&bucket, &[]);
    let shop = host.create("shop").await;
    put(&host, &shop, "first").await;
    let lose = write_to_lose(&bucket, &host, &shop).await;
    lose();

    let answer = post(&host, "shop/restore", Value::Null).await;
    assert_eq!([&answer["from"], &answer["kept_revision"]], [&json!("host"), &json!(3)]);
    assert_eq!(read(&host, &shop).await, "lost");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_begins_above_a_lost_timeline_that_only_the_host_knows() {
    const AHEAD_OF_THE_CLOCK: i64 = 50_000_000_000_000;
    let bucket = Bucket::start().await;
    let host = Host::start_on(&bucket, &[]);
    let shop = host.create("shop").await;
    put(&host, &shop, "first").await;
    let lose = write_to_lose(&bucket, &host, &shop).await;
    let folder = host.setup.data_dir().join("accounts").join(id_of(&host, "shop").await);
    let setup = host.stop("TERM");
    lose();
    fs::write(folder.join("checkpoints/timeline"), format!("{AHEAD_OF_THE_CLOCK}\n")).unwrap();

    let host = setup.start();
    failure_of(&host, "shop", &shop).await;
    post(&host, "shop/restore", Value::Null).await;
    assert!(put(&host, &shop, "second").await > AHEAD_OF_THE_CLOCK);
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_a_folder_with_lost_writes_before_the_account_is_loaded_from_it() {
    let bucket = Bucket::start().await;
    let host = Host::start_on(&bucket, &[]);
    let shop = host.create("shop").await;
    put(&host, &shop, "first").await;
    let lose = write_to_lose(&bucket, &host, &shop).await;
    let setup = host.stop("TERM");
    lose();

    let host = setup.start();
    failure_of(&host, "shop", &shop).await;
    let host = host.stop("TERM").start();
    let folder = host.setup.data_dir().join("accounts").join(id_of(&host, "shop").await);
    let remedy = finds(&host, "lost-writes-kept").await["remedy"].to_string();
    assert!(remedy.contains(&format!("accounts/{}", id_of(&host, "shop").await)), "{remedy}");

    let setup = host.stop("TERM");
    fs::rename(&folder, setup.dir.path().join("given-up")).unwrap();
    let host = setup.start();
    clears(&host, "lost-writes-kept").await;
    assert_eq!(read(&host, &shop).await, "first");
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_whose_loss_no_host_has_seen_come_back_from_the_archive() {
    let bucket = Bucket::start().await;
    let first = start_on(&bucket);
    let shop = create_archived(&first, "shop").await;
    let lose = write_to_lose(&bucket, &first, &shop).await;
    first.stop("TERM");
    lose();

    let host = start_on(&bucket);
    let failed = failure_of(&host, "shop", &shop).await;
    assert!(failed.contains("behind its archive"), "{failed}");

    assert_eq!(post(&host, "shop/restore", Value::Null).await["from"], "archive");
    assert_eq!(read(&host, &shop).await, "lost");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_that_a_dead_host_has_begun_is_finished_by_another() {
    let bucket = Bucket::start().await;
    let first = start_on(&bucket);
    create_archived(&first, "shop").await;
    let id = id_of(&first, "shop").await;

    bucket.deny(Some("/backup/"));
    first.call("DELETE", "/v1/accounts/shop?erase=true", Value::Null).await;
    first.process.says(&["cannot erase an account"]);
    first.stop("KILL");
    assert!(!bucket.keys_with(&id).is_empty());

    bucket.deny(None);
    wait_until_erased(&start_on(&bucket), "shop").await;
    assert_eq!(bucket.keys_with(&id), Vec::<String>::new());
}

#[tokio::test]
async fn a_prefix_of_an_account_goes_back_and_a_dry_run_makes_no_branch() {
    let host = with_archive(Setup::new(&[])).start();
    let shop = create_archived(&host, "shop").await;
    let good = put(&host, &shop, "good").await;
    let mut client = host.connect(&shop).await;
    client.put("key", "mistake").await;
    let last = client.put("other", "stays").await.header.unwrap().revision;

    let done =
        post(&host, "shop/rollback", json!({ "to": { "revision": good }, "prefix": "k" })).await;
    assert_eq!([&done["undo_revision"], &done["revision"]], [last, last + 1]);
    assert_eq!(get(&mut client, "key").await.unwrap(), "good");
    assert_eq!(get(&mut client, "other").await.unwrap(), "stays");
    let undo = client.diagnose().await.summary.unwrap().went_back.unwrap().undo;
    assert_eq!(undo, format!("meridian account rollback shop --revision {last} --prefix k"));
    let told = host.call("GET", "/v1/accounts/shop/backups", Value::Null).await;
    assert_eq!(told["rollbacks"][0]["undo"], undo);
    super::commands::says(&host, "account show shop", &undo);

    let planned = post(&host, "shop/branch?dry_run=true", json!({ "name": "copy" })).await;
    assert_eq!(planned["changes"]["added"], 2);
    assert_eq!(host.try_call("GET", "/v1/accounts/copy", Value::Null).await.0, 404);
}

#[tokio::test]
async fn a_restore_does_not_take_an_idle_account_back_and_its_dry_run_changes_nothing() {
    let host = with_archive(Setup::new(&[])).start();
    let shop = create_archived(&host, "shop").await;
    let last = put(&host, &shop, "second").await;
    wait_for_archive(&host, "shop", last).await;
    let id = id_of(&host, "shop").await;

    let host = host.stop("TERM").start();
    let why = refusal(&host, "shop/restore", json!({ "at": { "revision": last - 1 } }), 409).await;
    assert!(why.contains("meridian account rollback shop"), "{why}");

    let setup = host.stop("TERM");
    let folder = setup.data_dir().join("accounts").join(id);
    fs::remove_dir_all(&folder).unwrap();
    let host = setup.start();
    let planned = post(&host, "shop/restore?dry_run=true", json!({})).await;
    assert_eq!([&planned["outcome"], &planned["from"]], ["planned", "archive"]);
    assert!(!folder.exists());
    assert_eq!(post(&host, "shop/restore", json!({})).await["outcome"], "restored");
    assert_eq!(read(&host, &shop).await, "second");
}

#[tokio::test]
async fn a_drill_of_a_service_recovers_each_account_and_names_the_one_that_it_cannot() {
    let host = with_key(with_archive(Setup::new(&[]))).start();
    create_archived(&host, "shop").await;
    create_archived(&host, "bank").await;
    host.create("unused").await;
    create_archived(&host, "gone").await;
    host.call("DELETE", "/v1/accounts/gone", Value::Null).await;
    let bank = id_of(&host, "bank").await;
    let setup = host.stop("TERM");

    let dir = setup.dir.path();
    fs::remove_dir_all(dir.join(format!("backup/meridian.{bank}.backup"))).unwrap();
    let mut drill = std::process::Command::new(env!("CARGO_BIN_EXE_meridian"));
    drill.current_dir(dir).args([
        "drill",
        &format!("file://{}/backup", dir.display()),
        "-w",
        "json",
    ]);
    let output = drill.args(["--encryption-config=keys.yaml", "--data-dir=copy"]).output().unwrap();

    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["error"], "1 account could not be recovered: bank", "{report}");
    let account =
        |name| report["accounts"].as_array().unwrap().iter().find(|it| it["name"] == name);
    assert_eq!(account("shop").unwrap()["keys"], 1);
    assert_eq!(account("shop").unwrap().get("deleted"), None);
    assert_eq!(account("unused").unwrap()["unused"], true);
    assert_eq!(account("gone").unwrap()["keys"], 1);
    assert_eq!(account("gone").unwrap()["deleted"], true);
    assert!(files_with(&dir.join("copy"), "first").is_empty() && dir.join("copy/shop").is_dir());

    // The catalogue has the keys of the CAs.
    let catalogue = format!("file://{}/backup/meridian.catalogue.backup", dir.display());
    let mut drill = std::process::Command::new(env!("CARGO_BIN_EXE_meridian"));
    drill.current_dir(dir).args(["drill", &catalogue, "--encryption-config=keys.yaml"]);
    let output = drill.arg("--data-dir=catalogue").output().unwrap();
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("this is the catalogue"),
        "{output:?}"
    );
    assert!(!dir.join("catalogue/checkpoints").exists());

    let mut restore = std::process::Command::new(env!("CARGO_BIN_EXE_meridian"));
    restore.current_dir(dir).args(["restore", &format!("file://{}/backup", dir.display())]);
    let output = restore.arg("--data-dir=whole").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("backups of a service"), "{output:?}");
}
