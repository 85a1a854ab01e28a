//! If a segment cannot be removed, later ones must stay until it is gone, or the log would have a
//! gap.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::executor::block_on;
use journal::file::{DiskFaults, FaultyDisk, FileJournal, FileOptions, Operation, RealDisk};
use journal::{Append, Journal, Nonce, Slot};

/// Fails the next removal or directory sync.
#[derive(Default)]
struct Failures {
    removal: AtomicBool,
    sync: AtomicBool,
}

fn fail_once(once: &AtomicBool) -> io::Result<()> {
    if once.swap(false, Ordering::Relaxed) {
        Err(io::Error::other("injected error"))
    } else {
        Ok(())
    }
}

impl DiskFaults for Failures {
    fn check(&self, operation: Operation<'_>) -> io::Result<()> {
        match operation {
            Operation::Remove => fail_once(&self.removal),
            Operation::SyncDir(_) => fail_once(&self.sync),
            _ => Ok(()),
        }
    }
}

fn options() -> FileOptions {
    FileOptions { segment_bytes: 16 << 10, ..FileOptions::default() }
}

#[test]
fn failed_removal_is_retried_before_later_segments() {
    for at_sync in [false, true] {
        let dir = tempfile::tempdir().expect("a directory");
        let failures = Arc::new(Failures::default());
        let disk = Arc::new(FaultyDisk::new(RealDisk, failures.clone()));
        let (journal, _) = FileJournal::open_on(disk, dir.path(), options()).expect("opened");
        for slot in 1..=30 {
            let body = Bytes::from(vec![7; 6 << 10]);
            let done = block_on(journal.append(Slot(slot), Nonce(slot.into()), body));
            assert!(matches!(done, Append::Committed), "{slot}: {done:?}");
        }
        let once = if at_sync { &failures.sync } else { &failures.removal };
        once.store(true, Ordering::Relaxed);
        assert!(block_on(journal.trim(Slot(10))).is_err(), "it was refused");
        block_on(journal.trim(Slot(20))).expect("trimmed");
        drop(journal);
        let (journal, opening) = FileJournal::open(dir.path(), options()).expect("no gap");
        assert!(opening.first > Slot(10), "all that was trimmed has gone: {opening:?}");
        let records = block_on(journal.read(Slot(20), 1)).expect("read");
        assert_eq!(records.first().map(|record| record.slot), Some(Slot(20)));
    }
}

#[test]
fn trim_keeps_a_segment_that_replaced_an_empty_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let (journal, _) = FileJournal::open(dir.path(), options()).expect("opened");
    let larger_than_a_segment = Bytes::from(vec![7; 64 << 10]);
    for (slot, body) in [(1, larger_than_a_segment), (2, Bytes::from("kept"))] {
        let done = block_on(journal.append(Slot(slot), Nonce(slot.into()), body));
        assert!(matches!(done, Append::Committed), "{slot}: {done:?}");
    }
    block_on(journal.trim(Slot(2))).expect("trimmed");
    drop(journal);
    let (journal, _) = FileJournal::open(dir.path(), options()).expect("opened again");
    let records = block_on(journal.read(Slot(2), 1)).expect("read");
    assert_eq!(records.first().map(|record| &record.body[..]), Some(&b"kept"[..]));
}
