//! Tests on the real file system: locking, etcd's data directory, and the default options.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::executor::block_on;
use journal::{Append, FileJournal, FileOptions, Journal, JournalError, Nonce, Slot};

use super::disk::Recorder;

fn small() -> FileOptions {
    FileOptions { segment_bytes: 1 << 20, ..FileOptions::default() }
}

#[test]
fn second_open_reports_the_lock_holder() {
    let dir = tempfile::tempdir().expect("a directory");
    let (journal, opening) = FileJournal::open(dir.path(), small()).expect("open");
    assert!(opening.created);
    match FileJournal::open(dir.path(), small()) {
        Err(JournalError::Occupied(message)) => {
            assert!(message.contains(&std::process::id().to_string()), "{message}");
        }
        other => panic!("{other:?}"),
    }
    drop(journal);
    assert!(!FileJournal::open(dir.path(), small()).expect("free again").1.created);
}

#[test]
fn open_creates_missing_directories() {
    let dir = tempfile::tempdir().expect("a directory");
    let deep = dir.path().join("a/b/c");
    assert_eq!(FileJournal::open(&deep, small()).expect("open").1.tail, Slot(1));
    assert!(deep.join("LOCK").exists());
}

#[test]
fn by_default_a_failed_sync_is_returned_with_its_reason() {
    let disk = Recorder::default();
    let opened = FileJournal::open_on(Arc::new(disk.clone()), Path::new("/j"), small());
    let (journal, _) = opened.expect("open");
    disk.faults.sync_fails.store(true, Ordering::SeqCst);

    match block_on(journal.append(Slot(1), Nonce(1), Bytes::new())) {
        Append::Unknown(JournalError::Failed(reason)) => {
            assert!(reason.contains("injected") && reason.contains(".journal"), "{reason}");
        }
        other => panic!("{other:?}"),
    }
}
