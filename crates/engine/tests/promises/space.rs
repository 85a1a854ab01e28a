//! A full disk and a lack of descriptors: deletes and compaction go on and free space, and writes
//! return by themselves.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;
use std::{fs, io, thread};

use engine::{EngineError, Options, WritesRefused};
use futures::future::join_all;
use journal::file::{Disk, DiskFaults, FaultyDisk, Footprint, Operation, Reserve, UnsyncedDisk};
use journal::{FileJournal, FileOptions, JournalError};
use parking_lot::Mutex;
use rustix::io::Errno;
use state::Command;
use storage::values::ValueOptions;
use tempfile::TempDir;

use crate::support::{Node, delete, memory, put, put_on, until};

const MIB: u64 = 1 << 20;
const SEGMENT: u64 = 4 * MIB;
const VALUE: usize = 100_000;

/// The limits of a small disk.
struct Limits {
    dir: PathBuf,
    /// The bytes that the directory may hold. With 0, another program takes whatever becomes free.
    capacity: AtomicU64,
    /// A file can always grow by this much, as into the rest of its last block.
    slack: AtomicU64,
    lacks_descriptors: AtomicBool,
    sync_fails: AtomicBool,
    /// A checkpoint that begins meanwhile waits before it takes any room.
    holds_checkpoints: AtomicBool,
    /// A checkpoint waits when it has been written.
    holds_checkpoint_syncs: AtomicBool,
}

impl Limits {
    fn free_bytes(&self) -> u64 {
        self.capacity.load(SeqCst).saturating_sub(bytes_in(&self.dir))
    }

    /// Other operations than these two may have the reserve's lock.
    fn hold_checkpoint(&self, operation: &Operation<'_>) {
        thread_local!(static HAS_BEGUN: Cell<bool> = const { Cell::new(false) });
        let is_held = match operation {
            _ if thread::current().name() != Some("checkpoint") => return,
            _ if !HAS_BEGUN.replace(true) => &self.holds_checkpoints,
            Operation::Sync => &self.holds_checkpoint_syncs,
            _ => return,
        };
        while is_held.load(SeqCst) {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

impl DiskFaults for Limits {
    fn check(&self, operation: Operation<'_>) -> io::Result<()> {
        self.hold_checkpoint(&operation);
        match operation {
            Operation::Open if self.lacks_descriptors.load(SeqCst) => Err(Errno::MFILE.into()),
            Operation::Extend(bytes) if bytes > self.free_bytes().max(self.slack.load(SeqCst)) => {
                Err(Errno::NOSPC.into())
            }
            Operation::CreateDir if self.free_bytes() == 0 => Err(Errno::NOSPC.into()),
            Operation::Sync if self.sync_fails.load(SeqCst) => Err(Errno::IO.into()),
            _ => Ok(()),
        }
    }

    fn available(&self) -> Option<u64> {
        Some(self.free_bytes())
    }
}

fn bytes_in(dir: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path()),
        Ok(metadata) => metadata.len(),
        Err(_) => 0,
    };
    fs::read_dir(dir).into_iter().flatten().flatten().map(size).sum()
}

/// A single server with a file journal on a disk with [`Limits`].
struct Store {
    dir: TempDir,
    limits: Arc<Limits>,
    values: ValueOptions,
    /// Otherwise a checkpoint or value file needs a piece of the reserve, but may outgrow it.
    limits_every_write: bool,
}

impl Store {
    fn new(values: ValueOptions) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let limits = Arc::new(Limits {
            dir: dir.path().to_owned(),
            capacity: AtomicU64::new(u64::MAX),
            slack: AtomicU64::new(0),
            lacks_descriptors: AtomicBool::new(false),
            sync_fails: AtomicBool::new(false),
            holds_checkpoints: AtomicBool::new(false),
            holds_checkpoint_syncs: AtomicBool::new(false),
        });
        Self { dir, limits, values, limits_every_write: false }
    }

    fn with_value_files() -> Self {
        Self::new(ValueOptions { recent_bytes: Some(2 * MIB), ..ValueOptions::default() })
    }

    async fn start(&self) -> Node {
        let disk: Arc<dyn Disk> = Arc::new(FaultyDisk::new(UnsyncedDisk, self.limits.clone()));
        let reserve = Reserve::new(Arc::clone(&disk), self.dir.path());
        let file = FileOptions {
            segment_bytes: SEGMENT,
            retry_full: Duration::ZERO,
            reserve: reserve.clone(),
            ..FileOptions::default()
        };
        let mut journal = None;
        until("the last run has released the directory", || {
            match FileJournal::open_on(Arc::clone(&disk), self.dir.path(), file.clone()) {
                Err(JournalError::Occupied(_)) => {}
                opened => journal = Some(opened.unwrap().0),
            }
            journal.is_some()
        })
        .await;

        let mut options = Options { reserve, values: self.values, ..Options::default() };
        if self.limits_every_write {
            options.disk = disk;
            // A checkpoint of a later slot can be a few bytes longer than the one that it reuses.
            self.limits.slack.store(64, SeqCst);
        }
        let folder = Some(self.dir.path().join("checkpoints"));
        Node::try_start(Arc::new(journal.unwrap()), folder, options).await.unwrap()
    }

    /// Starts with `keys` values, and waits for the reserve that goes with them.
    async fn start_filled(&self, keys: usize) -> Node {
        let node = self.start().await;
        for key in 0..keys {
            node.put(&key.to_string(), &value(key)).await.unwrap();
        }
        eventually(&node, "the reserve is complete", || {
            let status = node.engine.status();
            status.values.to_move == 0 && status.reserved_bytes > status.values.in_memory + 3 * MIB
        })
        .await;
        node
    }

    async fn fill_disk(&self, node: &Node) {
        self.limits.capacity.store(0, SeqCst);
        eventually(node, "the disk is full", || refused(node) == Some(WritesRefused::Disk)).await;
    }

    fn bytes(&self) -> u64 {
        bytes_in(self.dir.path())
    }

    fn segments(&self) -> usize {
        let files = fs::read_dir(self.dir.path()).unwrap().flatten();
        files.filter(|file| file.path().extension().is_some_and(|it| it == "journal")).count()
    }

    /// The bytes of the journal, the checkpoints and the value files.
    fn stored_bytes(&self) -> u64 {
        self.bytes().saturating_sub(bytes_in(&self.dir.path().join(Reserve::FOLDER)))
    }
}

fn value(key: usize) -> String {
    format!("value {key:04}").repeat(VALUE / 10)
}

fn refused(node: &Node) -> Option<WritesRefused> {
    WritesRefused::of(&node.engine.status())
}

/// Lets the member's time pass until `condition` holds.
async fn eventually(node: &Node, what: &str, mut condition: impl FnMut() -> bool) {
    until(what, || {
        node.clock.advance(Duration::from_millis(20));
        condition()
    })
    .await;
}

async fn delete_and_compact(node: &Node, keys: impl Iterator<Item = usize>) {
    for outcome in join_all(keys.map(|key| node.engine.commit(delete(&key.to_string())))).await {
        outcome.unwrap().result.unwrap();
    }
    let revision = node.engine.view().revision();
    node.engine.commit(Command::Compact { revision }).await.unwrap().result.unwrap();
}

/// A delete can be refused until the checkpoint that trims the journal is durable.
async fn delete_until_accepted(node: &Node, key: &str) {
    let mut tries = 0;
    while node.engine.commit(delete(key)).await.is_err() {
        tries += 1;
        assert!(tries < 10_000, "the journal stays full");
        pass_a_moment(node).await;
    }
}

async fn pass_a_moment(node: &Node) {
    node.clock.advance(Duration::from_millis(20));
    tokio::time::sleep(Duration::from_millis(5)).await;
}

fn assert_has_only(node: &Node, keys: impl Iterator<Item = usize>) {
    let mut count = 0;
    for key in keys {
        assert!(node.get(&key.to_string()).unwrap().value == value(key), "key {key}");
        count += 1;
    }
    assert_eq!(node.engine.view().len(), count);
}

#[tokio::test]
async fn deleting_and_compacting_brings_writes_back_on_a_full_disk() {
    let in_memory = ValueOptions { on_disk: false, ..ValueOptions::default() };
    for store in [Store::with_value_files(), Store::new(in_memory)] {
        let node = store.start_filled(100).await;
        store.fill_disk(&node).await;
        assert_eq!(node.engine.check_quota(1).await, Err(EngineError::NoSpace));
        assert_eq!(node.put("admitted", "before").await, Err(EngineError::NoSpace));

        // From now on, what the server frees stays free.
        store.limits.capacity.store(store.bytes(), SeqCst);
        delete_and_compact(&node, 10..100).await;
        eventually(&node, "the space is back", || store.stored_bytes() < SEGMENT + 3 * MIB).await;
        eventually(&node, "writes are back", || refused(&node).is_none()).await;
        node.put("10", &value(10)).await.unwrap();
        node.stop().await;

        let node = store.start().await;
        assert_has_only(&node, 0..11);
        node.stop().await;
    }
}

#[tokio::test]
async fn the_first_checkpoint_gets_its_folder_on_a_full_disk() {
    let in_memory = ValueOptions { on_disk: false, ..ValueOptions::default() };
    let store = Store { limits_every_write: true, ..Store::new(in_memory) };
    let node = store.start_filled(50).await;
    store.fill_disk(&node).await;
    assert!(!store.dir.path().join("checkpoints").exists());

    delete_and_compact(&node, 1..50).await;
    eventually(&node, "a checkpoint", || node.engine.status().checkpoint.0 > 0).await;
    node.stop().await;

    let node = store.start().await;
    assert_has_only(&node, 0..1);
    node.stop().await;
}

#[tokio::test]
async fn value_files_shrink_while_another_program_takes_every_free_byte() {
    let store = Store::with_value_files();
    let node = store.start_filled(80).await;
    store.fill_disk(&node).await;

    // No file dies, so each one has to be rewritten.
    let before = node.engine.view();
    delete_and_compact(&node, (0..80).filter(|key| key % 4 != 0)).await;
    eventually(&node, "files are rewritten", || node.engine.status().values.on_disk < 2 * MIB)
        .await;
    assert!(before.get(b"1").unwrap().value == &value(1), "a file with a reader was overwritten");
    drop(before);
    eventually(&node, "the space is back", || store.stored_bytes() < SEGMENT + 3 * MIB).await;
    node.stop().await;

    let node = store.start().await;
    assert_has_only(&node, (0..80).step_by(4));
    delete_and_compact(&node, (4..80).step_by(4)).await;
    eventually(&node, "the rest is back", || store.stored_bytes() < SEGMENT + MIB).await;
    node.stop().await;
    let held = fs::read_dir(store.dir.path().join(Reserve::FOLDER)).unwrap();
    for piece in held.map(|it| it.unwrap().path()).filter(|path| path.is_file()) {
        let bytes = fs::read(piece).unwrap();
        assert!(bytes == vec![0; bytes.len()], "deleted data is left in the reserve");
    }
}

#[tokio::test]
async fn the_journal_takes_more_deletes_than_the_reserve_holds() {
    let store = Store::new(ValueOptions::default());
    let node = store.start_filled(3).await;
    node.grant(7, 1000).await;
    node.engine.commit(put_on("leased", 7)).await.unwrap();
    store.fill_disk(&node).await;
    let held = store.bytes();

    let absent = "k".repeat(VALUE);
    for _ in 0..2 * held / VALUE as u64 {
        delete_until_accepted(&node, &absent).await;
    }
    node.clock.advance(Duration::from_secs(1000));
    eventually(&node, "the lease expires", || node.get("leased").is_none()).await;
    node.stop().await;

    let node = store.start().await;
    assert_has_only(&node, 0..3);
    node.stop().await;
}

/// Fills the journal again and again, while checkpoints run only once it refuses a delete.
async fn delete_faster_than_checkpoints_are_written(keys: usize) {
    let in_memory = ValueOptions { on_disk: false, ..ValueOptions::default() };
    let store = Store { limits_every_write: true, ..Store::new(in_memory) };
    let node = store.start_filled(keys).await;
    store.fill_disk(&node).await;

    let absent = "k".repeat(VALUE);
    for _ in 0..4 {
        store.limits.holds_checkpoints.store(true, SeqCst);
        while node.engine.commit(delete(&absent)).await.is_ok() {}
        store.limits.holds_checkpoints.store(false, SeqCst);

        // Meanwhile a checkpoint can end just where the segment does that is still being written.
        for _ in 0..40 {
            pass_a_moment(&node).await;
        }
        delete_until_accepted(&node, &absent).await;
        eventually(&node, "the older segments are freed", || store.segments() == 1).await;
    }
    node.stop().await;

    let node = store.start().await;
    assert_has_only(&node, 0..keys);
    node.stop().await;
}

#[tokio::test]
async fn a_segment_is_freed_although_a_checkpoint_has_ended_with_it() {
    delete_faster_than_checkpoints_are_written(3).await;
}

#[tokio::test]
async fn the_journal_leaves_its_piece_to_a_checkpoint_that_is_late() {
    delete_faster_than_checkpoints_are_written(30).await;
}

#[tokio::test]
async fn the_journal_has_both_of_its_pieces_while_a_checkpoint_is_written() {
    let store = Store { limits_every_write: true, ..Store::new(ValueOptions::default()) };
    let node = store.start_filled(3).await;
    store.limits.holds_checkpoint_syncs.store(true, SeqCst);
    store.fill_disk(&node).await;

    let absent = "k".repeat(VALUE);
    while store.segments() == 1 {
        delete_until_accepted(&node, &absent).await;
    }
    let checkpoints = store.dir.path().join("checkpoints");
    eventually(&node, "the checkpoint has its piece", || bytes_in(&checkpoints) > 0).await;
    while node.engine.commit(delete(&absent)).await.is_ok() {}

    let segments = store.segments();
    store.limits.holds_checkpoint_syncs.store(false, SeqCst);
    node.stop().await;
    assert_eq!(segments, 3);
}

#[tokio::test]
async fn writes_return_once_there_are_descriptors_again() {
    let store = Store::new(ValueOptions::default());
    let node = store.start_filled(1).await;
    store.limits.lacks_descriptors.store(true, SeqCst);

    let mut keys = 1;
    while node.engine.commit(put(&keys.to_string(), &value(keys))).await.is_ok() {
        keys += 1;
    }
    assert_eq!(refused(&node), Some(WritesRefused::Descriptors));
    assert!(!node.engine.stopping());

    store.limits.lacks_descriptors.store(false, SeqCst);
    eventually(&node, "writes are back", || refused(&node).is_none()).await;
    for key in keys..50 {
        node.put(&key.to_string(), &value(key)).await.unwrap();
    }
    assert_has_only(&node, 0..50);
    node.stop().await;
}

#[tokio::test]
async fn a_failed_sync_stops_the_store_with_its_reason() {
    let store = Store::new(ValueOptions::default());
    let node = store.start_filled(1).await;
    store.limits.sync_fails.store(true, SeqCst);

    let error = node.put("a", "1").await.unwrap_err().to_string();
    assert!(error.contains("disk failed") && error.contains(".journal"), "{error}");
    assert!(node.engine.stopping());
    node.stop().await;
}

#[tokio::test]
async fn a_reserve_that_was_deleted_comes_back() {
    let store = Store::new(ValueOptions::default());
    let node = store.start_filled(3).await;
    let reserve = store.dir.path().join(Reserve::FOLDER);

    // One step, so that the server cannot add a piece in the middle of it.
    let elsewhere = tempfile::tempdir().unwrap();
    fs::rename(&reserve, elsewhere.path().join("removed")).unwrap();
    eventually(&node, "the reserve is back", || bytes_in(&reserve) > 3 * MIB).await;
    node.stop().await;
}

/// Records for each sync of a directory the names that were in it.
#[derive(Default)]
struct SyncedNames(Mutex<Vec<PathBuf>>);

impl DiskFaults for SyncedNames {
    fn check(&self, operation: Operation<'_>) -> io::Result<()> {
        if let Operation::SyncDir(dir) = operation {
            self.0.lock().extend(fs::read_dir(dir)?.flatten().map(|entry| entry.path()));
        }
        Ok(())
    }
}

/// Otherwise a power loss could take the folder away after the journal has been trimmed behind its
/// checkpoint.
#[tokio::test]
async fn the_folder_of_the_first_checkpoint_has_a_durable_name() {
    let dir = tempfile::tempdir().unwrap();
    let parent = dir.path().join("member");
    let folder = parent.join("checkpoints");
    let synced = Arc::new(SyncedNames::default());
    let disk: Arc<dyn Disk> = Arc::new(FaultyDisk::new(UnsyncedDisk, synced.clone()));
    let reserve = Reserve::new(Arc::clone(&disk), dir.path());

    let options = Options { disk, reserve, checkpoint_after: 1, ..Options::default() };
    let node = Node::try_start(memory(), Some(folder.clone()), options).await.unwrap();
    node.put("a", "1").await.unwrap();
    until("a checkpoint", || node.engine.status().checkpoint.0 > 0).await;
    node.stop().await;

    let synced = synced.0.lock();
    assert!(synced.contains(&parent) && synced.contains(&folder), "{synced:?}");
}

/// As after a start on a disk that was full already.
#[tokio::test]
async fn space_comes_back_with_no_reserve_or_only_one_piece() {
    let in_memory = ValueOptions { on_disk: false, ..ValueOptions::default() };
    for (store, pieces_left) in [(Store::with_value_files(), 0), (Store::new(in_memory), 1)] {
        let node = store.start_filled(50).await;
        store.fill_disk(&node).await;
        let pieces = fs::read_dir(store.dir.path().join(Reserve::FOLDER)).unwrap().flatten();
        let mut pieces: Vec<_> = pieces.map(|it| it.path()).filter(|it| it.is_file()).collect();
        pieces.sort_by_cached_key(|piece| piece.metadata().map_or(0, |file| file.len()));
        // One of them may be a probe, which the server removes itself.
        pieces.iter().rev().skip(pieces_left).for_each(|piece| drop(fs::remove_file(piece)));

        delete_and_compact(&node, 0..50).await;
        eventually(&node, "the space is back", || store.stored_bytes() < 2 * SEGMENT).await;
        eventually(&node, "a checkpoint", || node.engine.status().checkpoint.0 > 0).await;
        node.stop().await;

        let node = store.start().await;
        assert_has_only(&node, 0..0);
        node.stop().await;
    }
}

/// Starts an account of a host whose directory is that of `host`, as the crate `server` does.
async fn start_account(host: &Store, reserve: &Reserve, name: &str) -> Node {
    let disk: Arc<dyn Disk> = Arc::new(FaultyDisk::new(UnsyncedDisk, host.limits.clone()));
    let dir = host.dir.path().join(name);
    let reserve = reserve.share();
    let file = FileOptions {
        segment_bytes: SEGMENT,
        footprint: Footprint::Small,
        retry_full: Duration::ZERO,
        reserve: reserve.clone(),
        ..FileOptions::default()
    };
    let (journal, _) = FileJournal::open_on(disk, &dir, file).unwrap();
    let options = Options { reserve, checkpoint_after: MIB, ..Options::default() };
    Node::try_start(Arc::new(journal), Some(dir.join("checkpoints")), options).await.unwrap()
}

#[tokio::test]
async fn accounts_delete_and_compact_on_a_full_disk_with_one_reserve() {
    let host = Store::new(ValueOptions::default());
    let disk = Arc::new(FaultyDisk::new(UnsyncedDisk, host.limits.clone()));
    let reserve = Reserve::for_many(disk, host.dir.path());
    let held = || host.bytes() - host.stored_bytes();

    let large = start_account(&host, &reserve, "large").await;
    for key in 0..150 {
        large.put(&key.to_string(), &value(key)).await.unwrap();
    }
    eventually(&large, "the reserve covers the large account", || held() > 34 * MIB).await;

    // A small account that starts later does not shrink the reserve.
    let small = start_account(&host, &reserve, "small").await;
    eventually(&small, "it has asked", || small.engine.status().reserved_bytes > 34 * MIB).await;
    assert!(bytes_in(&host.dir.path().join("small")) < MIB / 8);

    host.fill_disk(&large).await;
    host.fill_disk(&small).await;

    // These deletes need further segments, while another program takes every free byte.
    let long_key = "k".repeat(20_000);
    for _ in 0..20 {
        small.engine.commit(delete(&long_key)).await.unwrap().result.unwrap();
    }

    host.limits.capacity.store(host.bytes(), SeqCst);
    delete_and_compact(&large, 10..150).await;
    for node in [&large, &small] {
        eventually(node, "writes are back", || refused(node).is_none()).await;
        node.put("10", &value(10)).await.unwrap();
    }
    assert_has_only(&large, 0..11);
    large.stop().await;
    small.stop().await;
}
