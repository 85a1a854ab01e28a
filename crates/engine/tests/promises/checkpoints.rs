//! Invariant 7, and restarts from the newest checkpoint and the entries after it. Unfinished
//! checkpoints are removed, and damaged ones mended, rebuilt or refused.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use engine::{Encryption, Options};
use journal::{Journal, MemoryJournal};
use offline::restore::Destination;
use state::{Command, Entry, Epoch, MemberId, Revision, Slot, State};
use storage::OpenError;

use crate::support::{Node, TestJournal, eventually, memory, put, put_on, reopen, until};

fn frequent_checkpoints() -> Options {
    Options { checkpoint_after: 4 << 10, ..Options::default() }
}

/// Returns the positions of the finished checkpoints.
fn slots(folder: &Path) -> Vec<u64> {
    let Ok(files) = std::fs::read_dir(folder) else { return Vec::new() };
    let mut found: Vec<u64> = files
        .filter_map(|file| {
            file.unwrap().file_name().to_str()?.strip_suffix(".checkpoint")?.parse().ok()
        })
        .collect();
    found.sort_unstable();
    found
}

async fn write_until_checkpointed(node: &Node, times: usize) {
    let mut seen = node.engine.status().checkpoint;
    let mut times = times;
    // Limit the time, not the count: on a busy disk many puts commit during one checkpoint.
    let begun = std::time::Instant::now();
    for n in 0.. {
        assert!(begun.elapsed().as_secs() < 60, "no checkpoint was written within a minute");
        node.put(&format!("k{}", n % 50), &"v".repeat(100)).await.unwrap();
        let now = node.engine.status().checkpoint;
        if now > seen {
            (seen, times) = (now, times - 1);
            if times == 0 {
                return;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trim_stays_behind_the_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("checkpoints");
    let trims = Arc::new(AtomicU64::new(0));
    let watched = folder.clone();
    let counted = Arc::clone(&trims);
    let on_trim = Box::new(move |before: journal::Slot| {
        let newest = slots(&watched).last().copied().unwrap_or(0);
        assert!(before.0 <= newest + 1, "trim before {before} with a checkpoint at {newest}");
        let file = watched.join(format!("{newest:020}.checkpoint"));
        assert!(std::fs::metadata(file).unwrap().len() > 0);
        counted.fetch_add(1, Ordering::SeqCst);
    });
    let backend = Arc::new(TestJournal { on_trim, ..TestJournal::memory() });
    let journal: Arc<dyn Journal> = Arc::<TestJournal>::clone(&backend);
    let node = Node::try_start(Arc::clone(&journal), Some(folder.clone()), frequent_checkpoints())
        .await
        .unwrap();
    write_until_checkpointed(&node, 4).await;
    let (_, digest) = node.digest().await;
    node.stop().await;
    assert!(trims.load(Ordering::SeqCst) >= 4);
    assert_eq!(slots(&folder).len(), 1, "older checkpoints are gone");
    // The remaining checkpoint and entries suffice for a restart.
    let node = Node::try_start(journal, Some(folder), frequent_checkpoints()).await.unwrap();
    let keys = node.engine.view().hash(Revision(0)).unwrap().hash;
    assert_eq!(keys, digest.keys);
    node.stop().await;
}

/// A restart changes no hash, whether it starts from a checkpoint or from the journal.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_from_checkpoint_and_tail_is_the_same_state() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let folder = dir.path().join("checkpoints");
    let node =
        Node::try_start(reopen(&log), Some(folder.clone()), frequent_checkpoints()).await.unwrap();
    node.grant(7, 1_000).await;
    node.engine.commit(put_on("leased", 7)).await.unwrap();
    write_until_checkpointed(&node, 2).await;
    let revision = Revision(node.engine.view().revision().0 - 5);
    node.engine.commit(state::Command::Compact { revision }).await.unwrap().result.unwrap();
    node.put("tail", "1").await.unwrap();
    let (slot, digest) = node.digest().await;
    let lease = node.engine.inspect(|state| state.leases().get(state::LeaseId(7))).await.unwrap();
    let view = node.engine.view();
    let past: Vec<_> =
        (revision.0..=view.revision().0).map(|at| view.hash(Revision(at)).unwrap()).collect();
    node.stop().await;
    // Only the key digest can be compared, because a restart adds a claim.
    let journal = reopen(&log);
    let newest = *slots(&folder).last().unwrap();
    assert!(newest > 0 && newest < slot.0, "{newest} < {slot}");
    let node = Node::try_start(journal, Some(folder), frequent_checkpoints()).await.unwrap();
    let (_, again) = node.digest().await;
    assert_eq!(again.keys, digest.keys);
    let view = node.engine.view();
    let now: Vec<_> =
        (revision.0..=view.revision().0).map(|at| view.hash(Revision(at)).unwrap()).collect();
    assert_eq!(now, past, "HashKV at every revision that can be read");
    assert_eq!(
        node.engine.inspect(|state| state.leases().get(state::LeaseId(7))).await.unwrap(),
        lease
    );
    assert_eq!(node.engine.leases().by_expiry(), [state::LeaseId(7)]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unfinished_checkpoint_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let journal = memory();
    let unfinished = dir.path().join("00000000000000000099.unfinished");
    std::fs::write(&unfinished, b"half of").unwrap();
    let node =
        Node::try_start(journal, Some(dir.path().into()), frequent_checkpoints()).await.unwrap();
    assert!(!unfinished.exists());
    node.stop().await;
}

async fn checkpointed() -> (tempfile::TempDir, Arc<MemoryJournal>, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let journal = memory();
    let shared: Arc<dyn Journal> = Arc::<MemoryJournal>::clone(&journal);
    let node =
        Node::try_start(shared, Some(dir.path().into()), frequent_checkpoints()).await.unwrap();
    write_until_checkpointed(&node, 1).await;
    node.stop().await;
    let newest = *slots(dir.path()).last().unwrap();
    let file = dir.path().join(format!("{newest:020}.checkpoint"));
    (dir, journal, file)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_checkpoint_is_mended_from_its_parity() {
    let (dir, journal, file) = checkpointed().await;
    let start = async || {
        let options = Options { checkpoint_after: u64::MAX, ..Options::default() };
        let node =
            Node::try_start(journal.clone(), Some(dir.path().into()), options).await.unwrap();
        let hash = node.engine.view().hash(Revision(0));
        node.stop().await;
        hash
    };
    // A checkpoint without a parity, as an earlier version has written it, gets one at the start.
    std::fs::remove_file(file.with_extension("parity")).unwrap();
    let hash = start().await;

    let whole = std::fs::read(&file).unwrap();
    for at in (0..whole.len()).step_by(whole.len() / 23).chain([whole.len() - 1]) {
        let mut changed = whole.clone();
        changed[at] ^= 0x40;
        for damaged in [&changed[..], &whole[..at]] {
            std::fs::write(&file, damaged).unwrap();
            assert_eq!(start().await, hash, "byte {at}");
            assert!(std::fs::read(&file).unwrap() == whole, "byte {at}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_newest_checkpoint_keeps_a_parity() {
    let (dir, journal, first) = checkpointed().await;
    assert!(first.with_extension("parity").exists());
    let left_behind = dir.path().join("00000000000000000001.parity");
    std::fs::write(left_behind, "by an earlier version that has removed the checkpoint").unwrap();

    let node =
        Node::try_start(journal, Some(dir.path().into()), frequent_checkpoints()).await.unwrap();
    write_until_checkpointed(&node, 1).await;
    node.stop().await;
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 2);
}

/// A restored store's journal begins at slot 1 too, but not with the empty state.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_journal_of_a_restored_store_never_replaces_its_checkpoint() {
    let mut state = State::new();
    let claim = Command::Claim { epoch: Epoch(3), member: MemberId(1) };
    let commands = vec![claim, put("restored", "v")];
    let entry = Entry { epoch: Epoch(0), clock: state.clock(), commands, origins: Vec::new() };
    state.apply(Slot(1), &entry);
    state.start_new_journal();

    let dir = tempfile::tempdir().unwrap();
    let destination = Destination::claim(dir.path(), &Encryption::default()).unwrap();
    destination.write(&state, &mut |_| {}).unwrap();
    destination.finish().unwrap();
    let folder = dir.path().join("checkpoints");
    let file = folder.join("00000000000000000000.checkpoint");
    let whole = std::fs::read(&file).unwrap();
    let journal = memory();
    let start = || Node::try_start(journal.clone(), Some(folder.clone()), Options::default());

    // The first round has an empty journal, the second one has entries.
    for _ in 0..2 {
        std::fs::remove_file(file.with_extension("parity")).unwrap();
        std::fs::write(&file, "damaged").unwrap();
        assert!(matches!(start().await.err(), Some(OpenError::Checkpoint(_))));

        std::fs::write(&file, &whole).unwrap();
        let node = start().await.unwrap();
        assert!(node.get("restored").is_some());
        node.stop().await;
    }

    // The same after a later checkpoint has taken the place of the restored one, and without any.
    let later = folder.join("00000000000000000001.checkpoint");
    std::fs::remove_file(&file).unwrap();
    std::fs::write(&later, "damaged").unwrap();
    assert!(matches!(start().await.err(), Some(OpenError::Checkpoint(_))));
    std::fs::remove_file(&later).unwrap();
    assert!(start().await.err().unwrap().to_string().contains("continues a restored store"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_that_is_damaged_beyond_repair_is_refused_with_file_and_offset() {
    let (dir, journal, file) = checkpointed().await;
    std::fs::remove_file(file.with_extension("parity")).unwrap();
    let whole = std::fs::read(&file).unwrap();
    let name = file.file_name().unwrap().to_str().unwrap().to_owned();
    let steps = (0..whole.len()).step_by((whole.len() / 97).max(1));
    for at in steps.clone().chain([whole.len() - 1]) {
        let mut damaged = whole.clone();
        damaged[at] ^= 0x40;
        std::fs::write(&file, &damaged).unwrap();
        assert_refused(&dir, &journal, &name, &format!("byte {at} changed")).await;
    }
    for length in steps {
        std::fs::write(&file, &whole[..length]).unwrap();
        assert_refused(&dir, &journal, &name, &format!("cut to {length}")).await;
    }
    std::fs::write(&file, &whole).unwrap();
    let shared: Arc<dyn Journal> = journal;
    let node =
        Node::try_start(shared, Some(dir.path().into()), frequent_checkpoints()).await.unwrap();
    node.stop().await;
}

/// For a newer file format or content format, the file is left alone and the error does not advise
/// a restore.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_of_a_newer_version_is_refused_and_left_alone() {
    let (dir, journal, file) = checkpointed().await;
    let whole = std::fs::read(&file).unwrap();
    let mut newer_file = whole.clone();
    newer_file[7] = b'3';
    let mut newer_content = whole.clone();
    let length = u32::from_le_bytes(whole[8..12].try_into().unwrap());
    let block = &mut newer_content[16..16 + length as usize];
    assert_eq!(block[9..17], *b"MERIDIAN");
    block[17] = 9;
    let sum = crc32c::crc32c_append(crc32c::crc32c(&block[..5]), &block[9..]);
    block[5..9].copy_from_slice(&sum.to_le_bytes());
    let sum = crc32c::crc32c(block);
    newer_content[12..16].copy_from_slice(&sum.to_le_bytes());
    for (newer, words) in
        [(newer_file, "its format at byte 7 is 3"), (newer_content, "checkpoint format 9")]
    {
        std::fs::write(&file, &newer).unwrap();
        let shared: Arc<dyn Journal> = Arc::<MemoryJournal>::clone(&journal);
        let opened = Node::try_start(shared, Some(dir.path().into()), frequent_checkpoints()).await;
        let Err(OpenError::Newer(text)) = opened.map(|_| ()) else { panic!("{words}") };
        assert!(text.contains(words) && text.contains("start the version"), "{text}");
        assert!(text.contains("newer version") && !text.contains("backup"), "{text}");
        assert_eq!(std::fs::read(&file).unwrap(), newer, "{words}");
    }
}

async fn assert_refused(
    dir: &tempfile::TempDir,
    journal: &Arc<MemoryJournal>,
    name: &str,
    what: &str,
) {
    let shared: Arc<dyn Journal> = Arc::<MemoryJournal>::clone(journal);
    let before = journal.tail().await.unwrap();
    let opened = Node::try_start(shared, Some(dir.path().into()), frequent_checkpoints()).await;
    let Err(OpenError::Checkpoint(fault)) = opened.map(|_| ()) else { panic!("{what}: accepted") };
    let text = fault.cause;
    assert!(text.contains(name) && text.contains("at byte "), "{what}: {text}");
    assert_eq!(journal.tail().await.unwrap(), before, "{what}: nothing was changed");
}

/// If no checkpoint covers the trimmed entries, the start fails instead of giving an empty store.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_checkpoint_is_refused() {
    let (dir, journal, file) = checkpointed().await;
    std::fs::remove_file(file).unwrap();
    let opened = Node::try_start(journal, Some(dir.path().into()), frequent_checkpoints()).await;
    assert!(opened.is_err());
    // A checkpoint of another journal is refused too.
    let (dir, _, _) = checkpointed().await;
    let opened = Node::try_start(memory(), Some(dir.path().into()), frequent_checkpoints()).await;
    let Err(OpenError::Entry(text)) = opened.map(|_| ()) else { panic!("accepted") };
    assert!(text.contains("belong"), "{text}");
}

/// Another member writes a checkpoint and trims the journal while this one recovers from an older
/// checkpoint. Recovery must restart from the newer one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_restarts_after_a_concurrent_trim() {
    let (dir, journal, file) = checkpointed().await;
    let other_dir = tempfile::tempdir().unwrap();
    let older = other_dir.path().join(file.file_name().unwrap());
    std::fs::copy(&file, &older).unwrap();
    let shared: Arc<dyn Journal> = Arc::<MemoryJournal>::clone(&journal);
    let node =
        Node::try_start(shared, Some(dir.path().into()), frequent_checkpoints()).await.unwrap();
    write_until_checkpointed(&node, 1).await;
    node.put("last", "1").await.unwrap();
    node.stop().await;
    let newest = *slots(dir.path()).last().unwrap();
    let name = format!("{newest:020}.checkpoint");
    // The older checkpoint alone is not enough, because the entries after it are trimmed.
    let shared: Arc<dyn Journal> = Arc::<MemoryJournal>::clone(&journal);
    let alone =
        Node::try_start(shared, Some(other_dir.path().into()), frequent_checkpoints()).await;
    let Err(OpenError::Checkpoint(fault)) = alone.map(|_| ()) else { panic!("accepted") };
    let text = fault.cause;
    assert!(text.contains(&format!("the journal begins at slot {}", newest + 1)), "{text}");
    let from = dir.path().join(&name);
    let to = other_dir.path().join(&name);
    let on_tail = Box::new(move || drop(std::fs::copy(&from, &to)));
    let backend = Arc::new(TestJournal { on_tail, ..TestJournal::over(journal) });
    let node = Node::try_start(backend, Some(other_dir.path().into()), frequent_checkpoints())
        .await
        .unwrap();
    assert_eq!(node.engine.status().checkpoint.0, newest);
    assert!(node.get("last").is_some());
    node.stop().await;
}

/// A failed checkpoint does not affect requests and trims nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_that_fails_is_tried_again() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("checkpoints");
    let trims = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&trims);
    let on_trim = Box::new(move |_| {
        counted.fetch_add(1, Ordering::SeqCst);
    });
    let backend = Arc::new(TestJournal { on_trim, ..TestJournal::memory() });
    let node =
        Node::try_start(backend, Some(folder.clone()), frequent_checkpoints()).await.unwrap();
    std::fs::write(&folder, b"a file where a folder should be").unwrap();
    for _ in 0..200 {
        node.put("k", &"v".repeat(100)).await.unwrap();
    }
    until("the checkpoint fails", || node.engine.status().checkpoint_error.is_some()).await;
    assert_eq!(trims.load(Ordering::SeqCst), 0);
    std::fs::remove_file(&folder).unwrap();
    eventually(&node, "a checkpoint is written", || node.engine.status().checkpoint.0 > 0).await;
    assert_eq!(trims.load(Ordering::SeqCst), 1);
    node.stop().await;
}
