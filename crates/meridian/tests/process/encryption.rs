//! `--encryption-config` on a file journal. `conformance/judge encryption` covers clusters.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian, run};
use super::values::{assert_whole, unpack_old_store};
use crate::support::{clears, everything, finds};

const OLD: &str = "aescbc: {keys: [{name: old, secret: c2VjcmV0IGlzIHNlY3VyZQ==}]}";
const NEW: &str = "aesgcm: {keys: [{name: new, secret: dGhpcyBpcyBwYXNzd29yZA==}]}";
const IDENTITY: &str = "identity: {}";
const VALUE: &str = "a-known-value";
pub(super) const FLAG: &str = "--encryption-config=keys.yaml";

/// A working directory with `keys.yaml` and the data directory `data`.
pub(super) struct Store(TempDir);

impl Store {
    pub(super) fn new(providers: &[&str]) -> Self {
        let store = Self(tempfile::tempdir().expect("a directory"));
        store.configure(providers);
        store
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(super) fn configure(&self, providers: &[&str]) {
        let providers = providers.join(", ");
        let text = format!("kind: EncryptionConfiguration\nresources: [providers: [{providers}]]");
        fs::write(self.path("keys.yaml"), text).expect("written");
    }

    pub(super) fn spawn(&self, flags: &[&str]) -> Process {
        let address = free_address();
        let mut command = meridian(Path::new("data"), address);
        command.current_dir(&self.0).args(flags);
        Process::spawn(command, address)
    }

    /// Starts the server, expects `keys` keys, and adds one.
    pub(super) async fn start(&self, flags: &[&str], keys: usize) -> Process {
        let process = self.spawn(flags);
        process.says(&["ready to serve client requests"]);
        let mut client = process.client().await;
        assert_eq!(client.range(everything()).await.expect("a range").kvs.len(), keys);
        client.put(&format!("{VALUE}-{keys}"), VALUE).await;
        process
    }

    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        command.current_dir(&self.0).args(arguments);
        command.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::piped());
        command
    }

    /// The journal segments and checkpoints of a data directory.
    pub(super) fn files(&self, data: &str) -> BTreeMap<PathBuf, Vec<u8>> {
        let folder = journal::stored::folder_of(&self.path(data));
        let folders = [folder.clone(), folder.join("checkpoints")];
        let paths = folders.iter().flat_map(fs::read_dir).flatten().flatten().map(|e| e.path());
        let paths = paths.filter(|path| path.extension().is_some());
        paths.map(|path| (path.clone(), fs::read(path).expect("readable"))).collect()
    }

    pub(super) fn contains(&self, data: &str, text: &str) -> bool {
        let mut grep = Command::new("grep");
        grep.arg("-rqF").arg(text).arg(self.path(data)).status().expect("grep").success()
    }
}

pub(super) fn await_status(process: &Process, words: &[&str]) {
    let started = Instant::now();
    loop {
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        let output = command.args(["status", &process.address.to_string()]).output().unwrap();
        let status = String::from_utf8(output.stdout).unwrap();
        if status.lines().any(|line| words.iter().all(|word| line.contains(word))) {
            return;
        }
        assert!(started.elapsed() < Duration::from_secs(120), "no {words:?} in {status}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[tokio::test]
async fn encryption_is_turned_on_rotated_and_turned_off() {
    let store = Store::new(&[OLD]);
    drop(store.start(&[], 0).await);
    assert!(store.contains("data", VALUE));
    store.spawn(&[FLAG]).ended().said(1, &["slot 1", "identity"]);

    store.configure(&[OLD, IDENTITY]);
    let process = store.start(&[FLAG], 1).await;
    await_status(&process, &["identity may be removed"]);
    assert!(!store.contains("data", VALUE) && store.contains("data", "aescbc:old"));

    store.configure(&["aesgcm: {}"]);
    await_status(&process, &["keys is missing", "not reloaded"]);
    assert!(finds(process.address, "warning encryption").await.problem.contains("keys is missing"));
    // The old key is removed too early. The running member still has it, and rewrites the data.
    store.configure(&[NEW]);
    await_status(&process, &["aescbc:old", "may be destroyed"]);
    clears(process.address, "encryption").await;
    drop(process);
    assert!(!store.contains("data", VALUE) && !store.contains("data", "aescbc:old"));

    let process = store.start(&[FLAG], 2).await;
    store.configure(&[IDENTITY, NEW]);
    await_status(&process, &["aesgcm:new", "may be destroyed"]);
    drop(process);
    store.start(&[], 3).await;
}

#[tokio::test]
async fn value_files_are_encrypted_and_rotated() {
    let store = Store::new(&[IDENTITY]);
    unpack_old_store(store.0.path());
    let process = store.spawn(&[FLAG]);
    process.says(&["checkpoint is durable"]);
    assert!(store.contains("data", "value-30"));
    store.configure(&[OLD, IDENTITY]);
    await_status(&process, &["identity may be removed"]);
    store.configure(&[NEW, OLD]);
    await_status(&process, &["aescbc:old", "may be destroyed"]);
    drop(process);
    assert!(store.contains("data", "MRDNVAL1"));
    assert!(!["value-30", "/old/", "aescbc:old"].iter().any(|text| store.contains("data", text)));
    store.configure(&[NEW]);
    assert_whole(&store.spawn(&[FLAG])).await;
}

#[tokio::test]
async fn keys_rotate_with_authentication_on() {
    let store = Store::new(&[OLD]);
    let process = store.start(&[FLAG], 0).await;
    let mut client = process.client().await;
    let mut user = pb::AuthUserAddRequest { name: "root".into(), ..Default::default() };
    user.options.get_or_insert_default().no_password = true;
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    client.call::<_, ()>("/etcdserverpb.Auth/UserAdd", user).await.expect("added");
    client.call::<_, ()>("/etcdserverpb.Auth/UserGrantRole", grant).await.expect("granted");
    client.call::<_, ()>("/etcdserverpb.Auth/AuthEnable", ()).await.expect("enabled");
    store.configure(&[NEW, OLD]);
    await_status(&process, &["aescbc:old", "may be destroyed"]);
    assert!(!store.contains("data", "aescbc:old"));
}

#[tokio::test]
async fn a_wrong_or_missing_key_is_named_and_nothing_is_written() {
    let store = Store::new(&[OLD]);
    let process = store.start(&[FLAG], 0).await;
    process.signal("TERM");
    drop(process.ended());
    let before = store.files("data");
    store.spawn(&[]).ended().said(1, &["aescbc:old", "--encryption-config"]);
    run(store.command(&["check", "data"])).said(2, &["aescbc:old"]);
    store.configure(&[&OLD.replace("c2Vj", "AAAA")]);
    store.spawn(&[FLAG]).ended().said(1, &["aescbc:old", "another secret"]);
    store.configure(&["kms: {apiVersion: v2, name: k, endpoint: 'unix://SOCKET', timeout: 200ms}"
        .replace("SOCKET", &store.path("absent.sock").to_string_lossy())
        .as_str()]);
    store.spawn(&[FLAG]).ended().said(1, &["kms:k", "absent.sock"]);
    assert!(store.files("data") == before, "the data directory has changed");
}

#[tokio::test]
async fn restore_encrypts_and_a_changed_block_is_named() {
    let store = Store::new(&[OLD]);
    drop(store.start(&[FLAG], 0).await);
    fs::rename(store.path("data"), store.path("source")).expect("renamed");
    store.configure(&[NEW, OLD]);
    let restored = store
        .command(&["restore", "source", "--data-dir=data", FLAG])
        .output()
        .expect("the binary");
    let log = String::from_utf8_lossy(&restored.stderr);
    assert!(restored.status.success() && log.contains("replaying the journal: 100 %"), "{log}");
    assert!(!store.contains("data", VALUE));
    store.configure(&[NEW]);
    drop(store.start(&[FLAG], 1).await);
    run(store.command(&["check", "data", FLAG])).said(0, &[]);
    run(store.command(&["check", "data"])).said(2, &[".checkpoint", "aesgcm:new"]);

    // Changes the block after the header, and corrects its checksum.
    let mut files = store.files("data");
    fs::remove_file(files.pop_last().expect("the checkpoint's parity").0).expect("removed");
    let (path, mut bytes) = files.pop_last().expect("a checkpoint");
    let end_of = |at: usize| at + 8 + usize::from(u16::from_le_bytes([bytes[at], bytes[at + 1]]));
    let block = end_of(8);
    let end = end_of(end_of(8));
    bytes[block + 8] ^= 1;
    let checksum = crc32c::crc32c(&bytes[block + 8..end]);
    bytes[block + 4..block + 8].copy_from_slice(&checksum.to_le_bytes());
    fs::write(path, bytes).expect("written");
    store.spawn(&[FLAG]).ended().said(1, &[&format!("at byte {block}"), "was changed"]);
    run(store.command(&["check", "data", FLAG])).said(1, &[]);
}
