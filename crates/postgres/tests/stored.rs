//! Rows as released versions wrote them.

use futures::executor::block_on;
use journal::{Append, Journal, JournalError, Nonce, Objects, Slot, Successor};
use postgres_journal::Options;

use crate::object_suite;
use crate::server::{count, name, open, run};

#[test]
#[ignore = "needs PostgreSQL"]
fn a_log_of_version_1_opens_whole() {
    drop(open(Options { log: name(), ..Options::default() }).expect("the tables are made"));
    let log = name();
    run(&include_str!("fixtures/stored.sql").replace(":log", &format!("'{log}'")));
    let journal = open(Options { log: log.clone(), ..Options::default() }).expect("open");
    assert_eq!(block_on(journal.tail()), Ok(Slot(4)));
    let next = Successor("the next journal".into());
    assert_eq!(block_on(journal.successor()), Ok(Some(next)));
    let trimmed = block_on(journal.read(Slot(1), 100));
    assert_eq!(trimmed, Err(JournalError::Trimmed { first: Slot(2) }));
    let read = block_on(journal.read(Slot(2), 100)).expect("read");
    let read: Vec<_> = read.iter().map(|one| (one.slot.0, one.nonce, &*one.body)).collect();
    assert_eq!(read, [(2, Nonce(12), &b"second"[..]), (3, Nonce(13), b"a long body in parts")]);
    let append = |slot, nonce| block_on(journal.append(Slot(slot), Nonce(nonce), vec![1].into()));
    assert!(matches!(append(3, 13), Append::Committed));
    assert!(matches!(append(4, 15), Append::Refused(JournalError::Sealed(_))));

    let object = object_suite::bytes(&journal, "checkpoint 1").expect("there");
    assert_eq!(object, b"the bytes of an object");
    block_on(journal.put("checkpoint 2", object_suite::pieces(&[5]))).expect("put");
    let left = format!("SELECT count(*) FROM meridian_object WHERE log = '{log}'");
    assert_eq!(count(&left), 2, "the upload that was broken off is gone");
    let left = format!("SELECT count(*) FROM meridian_chunk WHERE log = '{log}'");
    assert_eq!(count(&left), 3, "and so are its chunks");
}
