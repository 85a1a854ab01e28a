//! A disk that is full, and one that fails.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::executor::block_on;
use futures::future::join_all;
use journal::{Append, FileJournal, FileOptions, Journal, JournalError, Nonce, Slot, Successor};

use super::disk::{Keeps, Recorder};
use super::history::{DIR, SEGMENT, open, options, read_all};

fn append(journal: &FileJournal, slot: u64, size: usize) -> Append {
    block_on(journal.append(Slot(slot), Nonce(slot.into()), Bytes::from(vec![1; size])))
}

/// Appends 1000-byte records from `slot` on and returns the first slot that is refused.
fn fill(journal: &FileJournal, mut slot: u64) -> u64 {
    loop {
        match append(journal, slot, 1000) {
            Append::Committed => slot += 1,
            Append::Refused(JournalError::Full(_)) => return slot,
            outcome => panic!("slot {slot}: {outcome:?}"),
        }
    }
}

#[test]
fn full_disk_refuses_appends_until_there_is_space() {
    let disk = Recorder::default();
    let (journal, _) = open(&disk).expect("open");
    disk.faults.capacity.store(3 * SEGMENT + 100, Ordering::SeqCst);
    let slot = fill(&journal, 1);
    assert!(slot > 5, "filled at {slot}");
    assert_eq!(fill(&journal, slot), slot, "still full");
    assert_eq!(block_on(journal.tail()), Ok(Slot(slot)));
    assert_eq!(read_all(&journal, Slot(1)).expect("reads go on").len() as u64, slot - 1);
    let names: Vec<_> = disk.files().into_keys().collect();
    assert_eq!(names.len(), 3, "a partial file remains: {names:?}");

    // A record that fits in the last segment is still accepted.
    assert!(matches!(append(&journal, slot, 10), Append::Committed), "a small one fits");
    let slot = fill(&journal, slot + 1);
    disk.faults.capacity.store(5 * SEGMENT, Ordering::SeqCst);
    let next = fill(&journal, slot);
    assert!(next > slot + 3, "went on from {slot} to {next}");
    drop(journal);
    let (journal, opening) = open(&disk).expect("open");
    assert_eq!((opening.tail, opening.cut), (Slot(next), None));
    assert_eq!(read_all(&journal, Slot(1)).expect("read").len() as u64, next - 1);
}

#[test]
fn a_full_disk_makes_room_by_trimming() {
    let disk = Recorder::default();
    let (journal, _) = open(&disk).expect("open");
    disk.faults.capacity.store(3 * SEGMENT, Ordering::SeqCst);
    let slot = fill(&journal, 1);
    block_on(journal.trim(Slot(slot))).expect("trim");
    assert!(fill(&journal, slot) > slot + 3, "the trim freed no space");
}

#[test]
fn appends_waiting_for_a_refused_slot_are_refused() {
    let disk = Recorder::default();
    let (journal, _) = open(&disk).expect("open");
    disk.faults.capacity.store(SEGMENT, Ordering::SeqCst);
    assert!(matches!(append(&journal, 1, 10), Append::Committed));
    let appends = [4, 3, 2, 5]
        .map(|slot| journal.append(Slot(slot), Nonce(99), Bytes::from(vec![2; SEGMENT as usize])));
    for outcome in block_on(join_all(appends)) {
        assert!(matches!(outcome, Append::Refused(JournalError::Full(_))), "{outcome:?}");
    }
    disk.faults.capacity.store(u64::MAX, Ordering::SeqCst);
    for slot in 2..6 {
        assert!(matches!(append(&journal, slot, 1000), Append::Committed));
    }
}

#[test]
fn a_new_log_without_room_is_refused_and_begins_later() {
    let disk = Recorder::default();
    disk.faults.capacity.store(SEGMENT - 1, Ordering::SeqCst);
    assert!(matches!(open(&disk), Err(JournalError::Full(_))));
    assert!(disk.files().is_empty(), "nothing is left behind");
    disk.faults.capacity.store(u64::MAX, Ordering::SeqCst);
    assert!(open(&disk).expect("open").1.created);
}

fn failing() -> (Recorder, FileJournal, Arc<Mutex<Vec<String>>>) {
    let disk = Recorder::default();
    let messages = Arc::new(Mutex::new(Vec::new()));
    let sink = Arc::clone(&messages);
    let on_fault = Arc::new(move |message: &str| sink.lock().unwrap().push(message.into()));
    // Large enough that no spare is prepared meanwhile.
    let options = FileOptions { on_fault, segment_bytes: 8 * SEGMENT, ..options() };
    let opened = FileJournal::open_on(Arc::new(disk.clone()), Path::new(DIR), options);
    let (journal, _) = opened.expect("open");
    for slot in 1..=5 {
        assert!(matches!(append(&journal, slot, 100), Append::Committed));
    }
    (disk, journal, messages)
}

/// Asserts that the failed journal acknowledges and writes nothing, and that a restart finds an
/// intact log.
fn assert_stopped(disk: &Recorder, journal: FileJournal, messages: &Mutex<Vec<String>>) {
    let ops = disk.ops();
    disk.faults.sync_fails.store(false, Ordering::SeqCst);
    disk.faults.write_fails.store(false, Ordering::SeqCst);
    for slot in [3, 6, 7, 9] {
        let outcome = append(&journal, slot, 100);
        assert!(
            matches!(outcome, Append::Unknown(JournalError::Failed(_))),
            "slot {slot}: {outcome:?}"
        );
    }
    assert!(block_on(journal.tail()).is_err(), "the tail is not known any more");
    assert!(block_on(journal.seal(Successor("x".into()))).is_err());
    assert_eq!(block_on(journal.read(Slot(1), 10_000)).map(|found| found.len()), Ok(5));
    drop(journal);
    assert_eq!(disk.ops(), ops, "something was written after the fault");
    let messages = messages.lock().unwrap();
    assert_eq!(messages.len(), 1, "{messages:?}");
    assert!(messages[0].contains(".journal") && messages[0].contains("injected"), "{messages:?}");
    for keeps in [Keeps::Nothing, Keeps::Everything, Keeps::Some(1)] {
        let image = Recorder::with(disk.crash(ops, keeps));
        let (_, opening) = open(&image).expect("open");
        assert!(opening.tail >= Slot(6), "{keeps:?}: {opening:?}");
    }
}

#[test]
fn failed_sync_stops_the_journal_and_is_not_retried() {
    let (disk, journal, messages) = failing();
    disk.faults.sync_fails.store(true, Ordering::SeqCst);
    assert!(matches!(append(&journal, 6, 100), Append::Unknown(_)));
    assert_eq!(disk.faults.syncs_failed.load(Ordering::SeqCst), 1);
    assert_stopped(&disk, journal, &messages);
}

/// After a failed sync, pages are readable and clean but not on the disk. The next open must
/// rewrite them before it returns them.
#[test]
fn open_rewrites_pages_left_by_a_failed_sync() {
    let (disk, journal, _) = failing();
    disk.faults.sync_fails.store(true, Ordering::SeqCst);
    assert!(matches!(append(&journal, 6, 100), Append::Unknown(_)));
    drop(journal);
    disk.faults.sync_fails.store(false, Ordering::SeqCst);
    let (_journal, opening) = open(&disk).expect("open");
    assert_eq!(opening.tail, Slot(7), "the record is in the page cache");
    let (_, opening) = open(&Recorder::with(disk.crash(disk.ops(), Keeps::Nothing))).expect("open");
    assert_eq!(opening.tail, Slot(7), "the record was visible but not durable");
}

#[test]
fn failed_write_stops_the_journal() {
    let (disk, journal, messages) = failing();
    disk.faults.write_fails.store(true, Ordering::SeqCst);
    assert!(matches!(append(&journal, 6, 100), Append::Unknown(_)));
    assert_stopped(&disk, journal, &messages);
}

#[test]
fn waiting_appends_fail_when_the_journal_stops() {
    let (disk, journal, messages) = failing();
    let waiting = journal.append(Slot(8), Nonce(8), Bytes::new());
    disk.faults.sync_fails.store(true, Ordering::SeqCst);
    assert!(matches!(append(&journal, 6, 100), Append::Unknown(_)));
    assert!(matches!(block_on(waiting), Append::Unknown(_)));
    assert_stopped(&disk, journal, &messages);
}

#[test]
fn an_idle_journal_marks_what_is_durable() {
    let disk = Recorder::default();
    let options = FileOptions { confirm_after: Duration::from_millis(5), ..options() };
    let opened = FileJournal::open_on(Arc::new(disk.clone()), Path::new(DIR), options);
    let (journal, _) = opened.expect("open");
    let before = disk.ops();
    assert!(matches!(append(&journal, 1, 100), Append::Committed));
    let began = Instant::now();
    while disk.ops() - before < 4 {
        assert!(
            began.elapsed() < Duration::from_secs(60),
            "timed out waiting for the confirmation"
        );
        std::thread::sleep(Duration::from_millis(5));
    }
    std::thread::sleep(Duration::from_millis(30));
    assert_eq!(
        disk.ops() - before,
        4,
        "a write and a sync for the append, and for one confirmation"
    );
    disk.corrupt(&Path::new(DIR).join("00000000000000000001.journal"), 4096 + 60, 1);
    let mut files = disk.crash(disk.ops(), Keeps::Everything);
    let first = files.values_mut().next().expect("file");
    first[4096 + 60] ^= 1;
    assert!(matches!(open(&Recorder::with(files)), Err(JournalError::Damaged(_))));
}

#[test]
fn start_segment_rolls_unless_the_segment_is_empty_or_the_disk_is_full() {
    let disk = Recorder::default();
    let (journal, _) = open(&disk).expect("open");
    disk.faults.capacity.store(2 * SEGMENT, Ordering::SeqCst);
    for slot in 1..=3 {
        journal.start_segment();
        assert!(matches!(append(&journal, slot, 10), Append::Committed));
        block_on(journal.trim(Slot(1))).expect("trim");
        assert_eq!(disk.files().len() as u64, slot.min(2));
    }
    block_on(journal.trim(Slot(3))).expect("trim");
    drop(journal);
    let (_, opening) = open(&disk).expect("open");
    assert_eq!((opening.first, opening.tail), (Slot(2), Slot(4)));
}
