//! Values on disk: restarts, space, damage, and the memory limit.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use basics::settings::PROGRAM_MEMORY;
use budget::{MEMBER_BYTES, MemoryPool};
use engine::{Engine, EngineError, Options};
use futures::future::join_all;
use journal::MemoryJournal;
use state::{Command, Revision};
use storage::OpenError;
use storage::values::{Pressure, ValueOptions};
use tempfile::TempDir;

use crate::support::{Node, delete, get, memory, put, until};

pub(crate) fn small_memory() -> Options {
    let values = ValueOptions { recent_bytes: Some(64 << 10), ..ValueOptions::default() };
    Options { checkpoint_after: 32 << 10, values, ..Options::default() }
}

fn limited() -> Options {
    let memory_limit = Some(ValueOptions::MIN_MEMORY_LIMIT);
    Options {
        values: ValueOptions { memory_limit, ..ValueOptions::default() },
        ..Options::default()
    }
}

pub(crate) fn value(key: usize) -> String {
    format!("value {key:04}").repeat(100)
}

/// Writes 1,000 bytes to each key and waits until the values have moved.
pub(crate) async fn fill(engine: &Engine, keys: std::ops::Range<usize>) {
    for some in keys.collect::<Vec<_>>().chunks(50) {
        let puts = some.iter().map(|key| engine.commit(put(&key.to_string(), &value(*key))));
        assert!(join_all(puts).await.iter().all(Result::is_ok));
    }
    until("the values have moved", || engine.status().values.to_move == 0).await;
}

pub(crate) fn assert_filled(engine: &Engine, keys: impl Iterator<Item = usize>) {
    for key in keys {
        assert_eq!(get(engine, &key.to_string()).unwrap().value, value(key));
    }
}

pub(crate) fn value_files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|end| end == "values")).collect()
}

/// Changes the value of key 0 on disk. Returns its file.
pub(crate) fn damage_first_value(folder: &Path) -> PathBuf {
    let damage = |path: &PathBuf| {
        let mut bytes = fs::read(path).unwrap();
        let found = bytes.windows(10).position(|text| text == b"value 0000");
        found.inspect(|at| bytes[*at] ^= 1).is_some() && fs::write(path, bytes).is_ok()
    };
    value_files(folder).into_iter().find(damage).unwrap()
}

/// The error of reading key 0.
pub(crate) fn failed_read(engine: &Engine) -> String {
    engine.view().get(b"0").unwrap().value.try_read().unwrap_err().to_string()
}

/// Writes a large key until a checkpoint includes everything before.
pub(crate) async fn checkpoint(engine: &Engine) {
    let status = engine.status();
    let filler = "x".repeat(status.checkpoint_bytes.max(status.in_use_bytes) as usize * 2);
    engine.commit(delete(&filler)).await.unwrap();
    until("a checkpoint", || engine.status().checkpoint > status.applied).await;
}

pub(crate) struct Store(TempDir, Arc<MemoryJournal>);

impl Store {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap(), memory())
    }

    pub(crate) async fn filled(keys: usize) -> (Self, Node) {
        let store = Self::new();
        let node = store.start(small_memory()).await.unwrap();
        fill(&node.engine, 0..keys).await;
        checkpoint(&node.engine).await;
        (store, node)
    }

    pub(crate) fn folder(&self) -> PathBuf {
        self.0.path().join("checkpoints")
    }

    pub(crate) async fn start(&self, options: Options) -> Result<Node, OpenError> {
        Node::try_start(self.1.clone(), Some(self.folder()), options).await
    }

    fn value_bytes(&self) -> u64 {
        value_files(&self.folder()).iter().flat_map(fs::metadata).map(|file| file.len()).sum()
    }
}

pub(crate) async fn compact(engine: &Engine) {
    engine.commit(Command::Compact { revision: engine.view().revision() }).await.unwrap();
    engine.wait_for_compaction().await.unwrap();
}

#[tokio::test]
async fn a_store_whose_keys_are_all_in_value_files_is_not_loaded_without_room() {
    let (store, node) = Store::filled(1000).await;
    node.stop().await;

    let budget = MemoryPool::new(Some(PROGRAM_MEMORY + MEMBER_BYTES)).budget();
    let _seat = budget.admit(0).unwrap();
    let started = store.start(Options { budget: Some(budget), ..small_memory() }).await;
    assert!(matches!(started, Err(OpenError::NoRoom)));
}

#[tokio::test]
async fn a_checkpoint_repeats_no_value_file_and_restores_the_same_state() {
    let (store, node) = Store::filled(5_000).await;
    let status = node.engine.status();
    let hash = node.engine.view().hash(Revision(0));
    assert!(status.values.on_disk > 4_900_000 && status.checkpoint_bytes < 150_000, "{status:?}");
    node.stop().await;
    let orphan = store.folder().join("0123456789abcdef.values");
    fs::write(&orphan, "half of a file").unwrap();
    let orphaned_keys = store.folder().join("fedcba9876543210.keys");
    fs::write(&orphaned_keys, "of a file that an earlier version has removed").unwrap();
    let node = store.start(small_memory()).await.unwrap();
    assert_eq!(node.engine.view().hash(Revision(0)), hash);
    assert_filled(&node.engine, 0..5_000);
    assert!(!orphan.exists() && !orphaned_keys.exists());
    node.stop().await;
}

#[tokio::test]
async fn compaction_frees_the_disk_of_an_idle_store_while_old_views_stay_readable() {
    let (store, node) = Store::filled(1_000).await;
    let before = node.engine.view();
    let doomed = (0..1_000).filter(|key| key % 10 != 0);
    join_all(doomed.map(|key| node.engine.commit(delete(&key.to_string())))).await;
    compact(&node.engine).await;
    assert!(node.engine.status().values.on_disk <= 100_000);
    until("the files shrink", || store.value_bytes() < 250_000).await;
    assert_eq!(before.get(b"1").unwrap().value, &value(1));
    node.stop().await;
    let node = store.start(small_memory()).await.unwrap();
    assert_filled(&node.engine, (0..1_000).step_by(10));
    assert_eq!(node.engine.view().len(), 100);
    node.stop().await;
}

#[tokio::test]
async fn a_store_returns_to_full_checkpoints() {
    let (store, node) = Store::filled(500).await;
    node.stop().await;
    let mut options = small_memory();
    options.values.on_disk = false;
    for _ in 0..2 {
        let node = store.start(options.clone()).await.unwrap();
        until("the value files are gone", || store.value_bytes() == 0).await;
        assert_filled(&node.engine, 0..500);
        node.stop().await;
    }
    assert_eq!(fs::read_dir(store.folder()).unwrap().count(), 2, "a checkpoint and its parity");
}

#[tokio::test]
async fn damage_is_named_and_the_only_copy_is_kept() {
    let (store, node) = Store::filled(500).await;
    let file = damage_first_value(&store.folder());
    let name = file.to_str().unwrap();
    assert!(failed_read(&node.engine).starts_with(&format!("{name} is damaged at byte 12:")));
    node.stop().await;

    let whole = fs::read(&file).unwrap();
    let files = value_files(&store.folder());
    let other = fs::read(files.iter().find(|other| **other != file).unwrap()).unwrap();
    fs::remove_file(file.with_extension("keys")).unwrap();
    for bytes in [vec![], whole[..whole.len() / 2].to_vec(), other] {
        fs::write(&file, bytes).unwrap();
        let error = store.start(small_memory()).await.err().unwrap().to_string();
        assert!(error.contains(name), "{error}");
    }
    fs::write(&file, whole).unwrap();

    let node = store.start(small_memory()).await.unwrap();
    node.engine.commit(delete("0")).await.unwrap();
    compact(&node.engine).await;
    assert_eq!(node.engine.view().records().filter(|kv| !kv.value.read().is_empty()).count(), 499);
    node.stop().await;
}

#[tokio::test]
async fn writes_are_refused_while_the_limit_is_reached_and_the_disk_fails() {
    let store = Store::new();
    let node = store.start(limited()).await.unwrap();
    fs::write(store.folder(), "a file in the place of the folder").unwrap();
    for key in 0..17 {
        assert_eq!(node.engine.check_quota(1).await, Ok(true));
        node.put(&key.to_string(), &"v".repeat(1_000_000)).await.unwrap();
    }
    assert_eq!(node.engine.check_quota(1).await, Err(EngineError::NoSpace));
    assert_eq!(node.engine.check_quota(0).await, Ok(true), "reads and deletes pass");
    fs::remove_file(store.folder()).unwrap();
    node.clock.advance(Duration::from_secs(5));
    until("there is room", || node.engine.status().values.pressure == Pressure::None).await;
    assert_eq!(node.get("0").unwrap().value.len(), 1_000_000);
    node.stop().await;
}

#[tokio::test]
async fn keys_that_fill_the_limit_can_be_deleted() {
    let store = Store::new();
    let node = store.start(limited()).await.unwrap();
    let keys = || (10..40).map(|key| key.to_string().repeat(500_000));
    for key in keys() {
        node.put(&key, "").await.unwrap();
    }
    until("the keys fill it", || node.engine.status().values.pressure == Pressure::TooManyKeys)
        .await;
    assert_eq!(node.engine.check_quota(1).await, Err(EngineError::NoSpace));
    for key in keys() {
        node.engine.commit(delete(&key)).await.unwrap();
    }
    compact(&node.engine).await;
    assert_eq!(node.engine.check_quota(1).await, Ok(true));
    node.stop().await;
}

#[tokio::test]
async fn a_value_file_is_in_the_order_of_its_keys() {
    let (_store, node) = Store::filled(500).await;
    let view = node.engine.view();
    let stored = state::StoredValues::of(&view);
    let mut places: Vec<_> = stored
        .in_file(stored.files().next().unwrap())
        .map(|kv| match kv.value {
            state::Value::OnDisk { offset, .. } => (offset, kv.key),
            state::Value::InMemory(_) => unreachable!("the file has the value"),
        })
        .collect();

    // The keys were written as 8, 9, 10, and sort as 10, 8, 9.
    assert!(!places.is_sorted_by_key(|(_, key)| *key));
    places.sort_unstable();
    assert!(places.is_sorted_by_key(|(_, key)| *key));
}
