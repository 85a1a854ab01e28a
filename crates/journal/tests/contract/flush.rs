//! The `on_flush` callback of the file journal.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures::executor::block_on;
use journal::{Append, FileJournal, FileOptions, Flush, Journal, Nonce, Slot};

#[test]
fn on_flush_runs_before_the_append_completes() {
    let dir = tempfile::tempdir().expect("a directory");
    let flushes = Arc::new(Mutex::new(Vec::<Flush>::new()));
    let sink = Arc::clone(&flushes);
    let options = FileOptions {
        on_flush: Arc::new(move |flush| sink.lock().expect("no poison").push(*flush)),
        ..FileOptions::default()
    };
    let (journal, _) = FileJournal::open(dir.path(), options).expect("open");
    for slot in 1..=3 {
        let body = Bytes::from(vec![b'x'; slot as usize]);
        let append = block_on(journal.append(Slot(slot), Nonce(slot.into()), body.clone()));
        assert!(matches!(append, Append::Committed), "slot {slot}: {append:?}");
        let flushes = flushes.lock().expect("no poison");
        let records: usize = flushes.iter().map(|flush| flush.records).sum();
        let last = flushes.last().expect("a flush");
        assert_eq!((records as u64, last.durable), (slot, Slot(slot)));
        assert!(last.bytes > body.len() as u64 && !last.sync.is_zero(), "{last:?}");
    }
}
