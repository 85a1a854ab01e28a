//! The procedures of `docs/operate/incidents.md`, carried out on the program.

use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use engine::{Encryption, Engine, Options, Parts, SystemClock};
use journal::{FileJournal, FileOptions};
use state::{Compare, CompareResult, CompareTarget, KeyRange, MemberId, Op, Put, Txn};
use storage::Threads;
use storage::values::ValueOptions;
use tempfile::TempDir;
use wire::etcdserverpb as pb;

use super::rollback::assert_says;
use super::running::{Process, free_address, meridian};
use crate::support::{clears, finds};

const PAGE: &str = include_str!("../../../../docs/operate/incidents.md");
const KEYS: &str = "apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: ['*.*']
  providers: [{aesgcm: {keys: [{name: one, secret: c2VjcmV0IGlzIHNlY3VyZQ==}]}}]
";
/// The length of each value.
const LENGTH: usize = 20_000;

/// A working directory with a stopped store in `data`. The keys `/k/0` to `/k/9` have the revisions
/// 2 to 11, and the first ones are in one value file. `/k/1` is written again at revision 12.
struct Site {
    dir: TempDir,
    /// The flags of the server and of subcommands.
    flags: Vec<&'static str>,
}

fn value(key: usize) -> Vec<u8> {
    vec![b'a' + key as u8; LENGTH]
}

fn put(key: &str, value: Vec<u8>) -> Put {
    Put { key: key.to_owned().into(), value: value.into(), ..Put::default() }
}

async fn until(mut condition: impl FnMut() -> bool) {
    for _ in 0..6_000 {
        if condition() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("the condition never holds");
}

impl Site {
    /// An engine with small limits writes the store, because the program needs 64 MiB before it
    /// trims its journal.
    async fn new(flags: &[&'static str]) -> Self {
        let site = Self { dir: tempfile::tempdir().unwrap(), flags: flags.to_vec() };
        fs::create_dir(site.path("archive")).unwrap();
        fs::write(site.path("keys.yaml"), KEYS).unwrap();

        let puts = (0..10).chain([1]).map(|key| put(&format!("/k/{key}"), value(key)));
        let filler = KeyRange::point(vec![b'x'; 100_000].into());
        let filler =
            state::Command::DeleteRange(state::DeleteRange { range: filler, prev_kv: false });
        let (engine, tasks) = site.open_engine(1).await;
        for put in puts {
            engine.commit(state::Command::Put(put)).await.unwrap();
        }
        until(|| engine.status().values.to_move == 0).await;
        let applied = engine.status().applied;
        for _ in 0..4 {
            engine.commit(filler.clone()).await.unwrap();
        }
        until(|| engine.status().checkpoint > applied).await;
        engine.stop();
        tasks.await.unwrap();
        site
    }

    async fn open_engine(&self, checkpoint_after: u64) -> (Engine, tokio::task::JoinHandle<()>) {
        let keys = (!self.flags.is_empty()).then(|| self.path("keys.yaml"));
        let encryption: Encryption = server::keys::load(keys.as_deref()).unwrap();
        let small = FileOptions { segment_bytes: 128 << 10, ..FileOptions::default() };
        fs::create_dir_all(self.path("data")).unwrap();
        // A child that another test is starting holds a copy of the previous lock until it calls
        // exec.
        let mut opened = None;
        until(|| {
            opened = FileJournal::open(&self.path("data/member/meridian"), small.clone()).ok();
            opened.is_some()
        })
        .await;
        let (journal, _) = opened.unwrap();
        let values = ValueOptions { recent_bytes: Some(64 << 10), ..ValueOptions::default() };
        let parts = Parts {
            journal: encryption.journal(Arc::new(journal)),
            checkpoints: Some(self.path("data/member/meridian/checkpoints")),
            clock: Arc::new(SystemClock::new()),
            spawner: Arc::new(Threads),
            member: MemberId(1),
            cluster: None,
            observer: Arc::new(()),
            options: Options { checkpoint_after, values, encryption, ..Options::default() },
        };
        let (engine, tasks) = Engine::open(parts).await.unwrap();
        (engine, tokio::spawn(engine::run(tasks)))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn files(&self, extension: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.path("data/member/meridian/checkpoints")).unwrap();
        let paths = entries.map(|entry| entry.unwrap().path());
        paths.filter(|path| path.extension().is_some_and(|end| end == extension)).collect()
    }

    /// Changes the first value of every file.
    fn damage_all_files(&self) {
        self.files("values").iter().for_each(|path| flip(path, LENGTH / 2));
    }

    /// Changes the first version of a key in a store that is not encrypted.
    fn damage(&self, key: usize) {
        let first = |path: &PathBuf| fs::read(path).unwrap().get(12) == Some(&b'a');
        flip(&self.files("values").into_iter().find(first).unwrap(), key * LENGTH + LENGTH / 2);
    }

    fn start(&self, with_archive: bool) -> Process {
        let process = self.spawn(with_archive);
        process.says(&["ready to serve client requests"]);
        process
    }

    /// For a test of log lines that can come before the server is ready.
    fn spawn(&self, with_archive: bool) -> Process {
        let address = free_address();
        let mut command = meridian(Path::new("data"), address);
        command.current_dir(&self.dir).args(&self.flags);
        if with_archive {
            command.arg(format!("--archive=file://{}", self.path("archive").display()));
        }
        Process::spawn(command, address)
    }

    /// Runs a command of the manual, which must end with `code`, and returns its output.
    fn run(&self, line: &str, code: i32) -> String {
        assert!(PAGE.contains(&format!("meridian {line}\n")), "the manual lacks {line}");
        let words = line.split(' ').map(|word| word.replace("/var/lib/meridian/data", "data"));
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        let output = command.current_dir(&self.dir).args(words).args(&self.flags).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{text}");
        text
    }
}

fn flip(path: &Path, at: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[at] ^= 1;
    fs::write(path, bytes).unwrap();
}

fn stop(process: Process) {
    process.signal("TERM");
    assert!(process.ended().status.success());
}

fn doctor(process: &Process) -> String {
    let mut program = Command::new(env!("CARGO_BIN_EXE_meridian"));
    program.args(["doctor", "--endpoints", &format!("http://{}", process.address)]);
    // The report is wrapped to a terminal's width.
    let report = String::from_utf8(program.output().unwrap().stdout).unwrap();
    report.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn metrics(process: &Process) -> String {
    let mut stream = std::net::TcpStream::connect(process.address).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
    let mut page = String::new();
    stream.read_to_string(&mut page).unwrap();
    page
}

async fn get(process: &Process, key: &str) -> pb::RangeResponse {
    let request = pb::RangeRequest { key: key.to_owned().into(), ..Default::default() };
    process.client().await.range(request).await.unwrap()
}

async fn hash(process: &Process) -> Option<u32> {
    let request = pb::HashKvRequest::default();
    let mut client = process.client().await;
    let hashed = client.call("/etcdserverpb.Maintenance/HashKV", request).await;
    hashed.ok().map(|hashed: pb::HashKvResponse| hashed.hash)
}

#[tokio::test]
async fn a_large_response_fails_before_its_first_byte_if_a_later_value_is_known_to_be_damaged() {
    let site = Site::new(&[]).await;
    site.damage(0);
    let process = site.start(false);
    process.says(&["a value is damaged", "/k/0"]);

    // The keys are /k/9 and /k/0.
    let good = r#"{"request_range":{"key":"L2svOQ=="}},"#.repeat(100);
    let body = format!(r#"{{"success":[{good}{{"request_range":{{"key":"L2svMA=="}}}}]}}"#);
    let mut stream = std::net::TcpStream::connect(process.address).unwrap();
    let head = format!("Host: localhost\r\nContent-Length: {}", body.len());
    write!(stream, "POST /v3/kv/txn HTTP/1.0\r\n{head}\r\n\r\n{body}").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.0 500") && response.contains("/k/0"), "{response:.300}");
}

#[tokio::test]
async fn values_without_a_copy_are_named_and_then_given_up() {
    let site = Site::new(&[]).await;
    site.damage(0);
    site.damage(1);

    let process = site.spawn(false);
    process.says(&["a value is damaged", "/k/0"]);
    process.says(&["cannot fetch a good copy", "meridian salvage"]);
    until(|| doctor(&process).contains("meridian salvage")).await;
    assert!(doctor(&process).contains("\"/k/0\""));
    assert!(metrics(&process).contains("\nmeridian_values_damaged 2\n"));
    finds(process.address, "critical damage").await;
    assert_eq!(hash(&process).await, None);
    assert_eq!(get(&process, "/k/2").await.kvs[0].value, value(2));
    assert!(site.run("salvage /var/lib/meridian/data --yes", 2).contains("in use"));
    stop(process);

    let checked = site.run("check /var/lib/meridian/data", 1);
    assert!(checked.contains("key \"/k/0\" at revision 2, its current value"), "{checked}");
    assert!(checked.contains("key \"/k/1\" at revision 3, an old version"), "{checked}");
    assert!(checked.ends_with("damaged in 2 places\n"), "{checked}");
    for line in site.run("salvage /var/lib/meridian/data", 1).lines() {
        assert!(PAGE.contains(line), "the manual's example lacks {line}");
    }
    site.run("salvage /var/lib/meridian/data --yes", 0);
    site.run("check /var/lib/meridian/data", 0);
    assert_eq!(site.run("salvage /var/lib/meridian/data --yes", 0), "No value is damaged.\n");

    let process = site.start(false);
    clears(process.address, "damage").await;
    let deleted = get(&process, "/k/0").await;
    assert_eq!((deleted.count, deleted.header.unwrap().revision), (0, 13));
    for key in 1..10 {
        assert_eq!(get(&process, &format!("/k/{key}")).await.kvs[0].value, value(key));
    }
    assert!(hash(&process).await.is_some());
}

#[tokio::test]
async fn an_old_version_is_given_up_by_the_least_compaction() {
    let site = Site::new(&[]).await;
    let process = site.start(false);
    process.client().await.put("/later", "v").await;
    stop(process);
    site.damage(1);

    let printed = site.run("salvage /var/lib/meridian/data --yes", 0);
    assert!(printed.contains("compact at revision 12") && !printed.contains("delete"), "{printed}");
    let checked = site.run("check /var/lib/meridian/data", 0);
    assert!(checked.contains("revision 13 (compacted at 12), 11 keys"), "{checked}");
}

#[tokio::test]
async fn an_encrypted_store_heals_values_and_files_from_its_archive() {
    let site = Site::new(&["--encryption-config=keys.yaml"]).await;
    let process = site.spawn(true);
    process.says(&["archived a checkpoint"]);
    let whole = hash(&process).await.unwrap();
    stop(process);

    // The header of an encrypted file has a second copy, too.
    site.damage_all_files();
    flip(&site.files("values")[0], 30);
    let process = site.start(true);
    while hash(&process).await.is_none() {
        process.says(&["healed damaged values"]);
    }
    assert_eq!(hash(&process).await, Some(whole));
    stop(process);

    site.files("values").iter().for_each(|file| fs::remove_file(file).unwrap());
    let process = site.start(true);
    assert_eq!(hash(&process).await, Some(whole));
    stop(process);
    site.run("check /var/lib/meridian/data", 0);
}

#[tokio::test]
async fn an_encrypted_store_without_a_copy_starts_with_a_damaged_checkpoint_and_no_value_file() {
    let site = Site::new(&["--encryption-config=keys.yaml"]).await;
    site.files("values").iter().for_each(|file| fs::remove_file(file).unwrap());
    site.files("checkpoint").iter().for_each(|file| flip(file, 200));

    let process = site.spawn(false);
    process.says(&["repaired the checkpoint"]);
    process.says(&["a value is damaged", "/k/0"]);
    process.client().await.put("/later", "v").await;
    stop(process);

    site.run("check /var/lib/meridian/data", 1);
    let printed = site.run("salvage /var/lib/meridian/data --yes", 0);
    site.run("check /var/lib/meridian/data", 0);

    let process = site.start(false);
    for key in 0..10 {
        let found = get(&process, &format!("/k/{key}")).await.kvs.pop().map(|kv| kv.value);
        let is_lost = printed.contains(&format!("delete  \"/k/{key}\""));
        assert_eq!(found, (!is_lost).then(|| value(key).into()), "{printed}");
    }
    assert_eq!(get(&process, "/later").await.count, 1);
    assert!(hash(&process).await.is_some());
}

#[tokio::test]
async fn check_names_a_damaged_copy_of_a_key_table() {
    let site = Site::new(&[]).await;
    let file = site.files("values").remove(0).with_extension("keys");
    let name = file.file_name().unwrap().to_str().unwrap();
    assert!(!site.run("check /var/lib/meridian/data", 0).contains(name));

    let mut bytes = fs::read(&file).unwrap();
    bytes[40] ^= 1;
    fs::write(&file, bytes).unwrap();
    let printed = site.run("check /var/lib/meridian/data", 0);
    assert!(printed.contains(&format!("{name}: this copy")), "{printed}");
}

#[tokio::test]
async fn a_store_whose_keys_are_unknown_names_the_file_and_starts_once_that_is_back() {
    let site = Site::new(&[]).await;
    let file = site.files("values").remove(0);
    fs::rename(&file, site.path("backup")).unwrap();
    fs::remove_file(file.with_extension("keys")).unwrap();

    let name = file.file_name().unwrap().to_str().unwrap();
    site.spawn(false).ended().said(1, &[name, "put the file back"]);
    let printed = site.run("salvage /var/lib/meridian/data --yes", 2);
    assert!(printed.contains(name) && printed.contains("cannot tell which keys"), "{printed}");

    fs::rename(site.path("backup"), &file).unwrap();
    assert!(hash(&site.start(false)).await.is_some());
}

/// Commits two commands that need the value of `/k/0`. Returns the revision after them.
async fn depend_on_first_value(site: &Site) -> i64 {
    let (engine, tasks) = site.open_engine(u64::MAX).await;
    let condition = Compare {
        range: KeyRange::point("/k/0".into()),
        result: CompareResult::Equal,
        target: CompareTarget::Value(value(0).into()),
    };
    let success = vec![Op::Put(put("/held", value(0)))];
    let txn = Txn { compare: vec![condition], success, failure: Vec::new() };
    let keep = Put { ignore_value: true, ..put("/k/0", Vec::new()) };
    for command in [state::Command::Txn(txn), state::Command::Put(keep)] {
        engine.commit(command).await.unwrap();
    }
    let seen = engine.view().revision().0;
    engine.stop();
    tasks.await.unwrap();
    seen
}

#[tokio::test]
async fn a_replay_that_has_stopped_continues_under_an_assumption_at_new_revisions() {
    let site = Site::new(&[]).await;
    let seen = depend_on_first_value(&site).await;
    site.damage(0);
    assert!(site.run("check /var/lib/meridian/data", 1).contains("no data is lost"));
    site.files("spare").iter().for_each(|file| fs::remove_file(file).unwrap());
    assert!(site.run("check /var/lib/meridian/data", 1).contains("meridian salvage"));
    let process = site.start(false);
    assert!(doctor(&process).contains("/k/0"));
    stop(process);

    assert!(site.run("salvage /var/lib/meridian/data --yes", 1).contains("--assume=true"));
    let printed = site.run("salvage /var/lib/meridian/data --assume=true --yes", 0);
    assert!(printed.contains("delete  \"/k/0\""), "{printed}");
    site.run("check /var/lib/meridian/data", 0);

    let process = site.start(false);
    assert_eq!(get(&process, "/k/0").await.count, 0);
    assert_eq!(get(&process, "/held").await.count, 1);
    let old = pb::RangeRequest { key: "/held".into(), revision: seen, ..Default::default() };
    assert!(process.client().await.range(old).await.is_err(), "no revision has two contents");
}

#[tokio::test]
async fn a_salvage_that_was_killed_before_its_trim_is_finished_by_the_next_start() {
    let site = Site::new(&[]).await;
    let seen = depend_on_first_value(&site).await;
    site.damage(0);
    site.files("spare").iter().for_each(|file| fs::remove_file(file).unwrap());
    let mut before = journal_files(&site);
    before.extend(site.files("checkpoint"));
    let before: Vec<_> = before.into_iter().map(|path| (fs::read(&path).unwrap(), path)).collect();
    site.run("salvage /var/lib/meridian/data --assume=true --yes", 0);

    // Takes back the last steps: the trim, and the checkpoint's move from the folder in which it
    // was written.
    let salvaged = site.files("checkpoint").remove(0);
    let waiting = site.path("data/member/meridian/checkpoints/salvaged");
    fs::create_dir(&waiting).unwrap();
    fs::rename(&salvaged, waiting.join(salvaged.file_name().unwrap())).unwrap();
    before.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
    assert!(site.run("check /var/lib/meridian/data", 2).contains("was interrupted"));

    let process = site.start(false);
    assert!(get(&process, "/held").await.header.unwrap().revision > seen);
    assert_eq!(journal_files(&site).len(), 1, "no archive can continue the old history");
    stop(process);
    site.run("check /var/lib/meridian/data", 0);
}

fn journal_files(site: &Site) -> Vec<PathBuf> {
    let paths =
        fs::read_dir(site.path("data/member/meridian")).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|end| end == "journal")).collect()
}

fn recover(site: &Site, flags: &str) -> (i32, String) {
    super::rollback::program(&format!("recover --data-dir {} {flags}", site.path("data").display()))
}

#[tokio::test(flavor = "multi_thread")]
async fn recover_gives_up_a_value_that_has_no_copy() {
    let site = Site::new(&[]).await;
    site.damage(0);
    assert_says(&recover(&site, ""), 1, &["delete  \"/k/0\"", "add --yes"]);
    assert_says(&recover(&site, "--yes"), 0, &["Recovered."]);
    assert_says(&recover(&site, "--yes"), 0, &["is healthy"]);

    let process = site.start(false);
    assert_eq!((get(&process, "/k/0").await.count, get(&process, "/k/2").await.count), (0, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn recover_gives_up_no_value_that_the_archive_has() {
    let site = Site::new(&[]).await;
    let process = site.start(true);
    process.says(&["archived a checkpoint"]);
    stop(process);
    site.damage(0);

    let archive = format!("--archive=file://{}", site.path("archive").display());
    assert_says(&recover(&site, &format!("{archive} --yes")), 0, &["from the archive"]);
    assert_eq!(get(&site.start(true), "/k/0").await.kvs[0].value, value(0));
}
