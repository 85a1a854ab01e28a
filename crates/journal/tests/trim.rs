//! If a segment cannot be removed, later ones must stay until it is gone, or the log would have a
//! gap.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::executor::block_on;
use journal::file::{Disk, DiskFile, FileJournal, FileOptions, Lock, RealDisk};
use journal::{Append, Journal, Nonce, Slot};

/// A disk that fails the next removal or directory sync.
#[derive(Default)]
struct FailingDisk {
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

impl Disk for FailingDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        RealDisk.create_dir(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(dir)
    }

    fn exists(&self, path: &Path) -> bool {
        RealDisk.exists(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Lock> {
        RealDisk.lock(path)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        RealDisk.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        RealDisk.open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fail_once(&self.removal)?;
        RealDisk.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        fail_once(&self.sync)?;
        RealDisk.sync_dir(dir)
    }
}

fn options() -> FileOptions {
    FileOptions { segment_bytes: 16 << 10, ..FileOptions::default() }
}

#[test]
fn failed_removal_is_retried_before_later_segments() {
    for at_sync in [false, true] {
        let dir = tempfile::tempdir().expect("a directory");
        let disk = Arc::new(FailingDisk::default());
        let shared: Arc<dyn Disk> = Arc::<FailingDisk>::clone(&disk);
        let (journal, _) = FileJournal::open_on(shared, dir.path(), options()).expect("opened");
        for slot in 1..=30 {
            let body = Bytes::from(vec![7; 6 << 10]);
            let done = block_on(journal.append(Slot(slot), Nonce(slot.into()), body));
            assert!(matches!(done, Append::Committed), "{slot}: {done:?}");
        }
        let once = if at_sync { &disk.sync } else { &disk.removal };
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
