//! The largest entry of the file journal.

use futures::executor::block_on;
use journal::{Append, FileJournal, FileOptions, Journal, Nonce, Slot};

#[test]
fn an_entry_over_64_mib_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let (journal, _) = FileJournal::open(dir.path(), FileOptions::default()).expect("open");
    let append = |bytes| block_on(journal.append(Slot(1), Nonce(1), vec![0; bytes].into()));

    assert!(matches!(append((64 << 20) + 1), Append::Refused(_)));
    assert!(matches!(append(64 << 20), Append::Committed));
}
