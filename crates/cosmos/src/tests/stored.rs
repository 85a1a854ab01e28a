//! Items as released versions wrote them.

use bytes::Bytes;
use futures::TryStreamExt;
use journal::{Append, Journal, JournalError, Nonce, Objects, Slot, Successor};

use super::objects_suite::pieces;
use super::{append, open};
use crate::fake::Container;
use crate::item::{decode, encode};

#[tokio::test(start_paused = true)]
async fn a_log_of_version_1_opens_whole() {
    let container = Container::new(1);
    for line in include_str!("stored.jsonl").lines() {
        let item = decode(line.as_bytes()).expect("an item");
        assert_eq!(String::from_utf8(encode(&item)).expect("JSON"), line, "written as before");
        container.put(item);
    }
    let journal = open(&container).await;
    assert_eq!(journal.tail().await, Ok(Slot(4)));
    assert_eq!(journal.successor().await, Ok(Some(Successor("the next journal".into()))));
    assert_eq!(journal.read(Slot(1), 100).await, Err(JournalError::Trimmed { first: Slot(2) }));
    let read = journal.read(Slot(2), 100).await.expect("read");
    let read: Vec<_> = read.iter().map(|one| (one.slot.0, one.nonce, &*one.body)).collect();
    assert_eq!(read, [(2, Nonce(12), &b"second"[..]), (3, Nonce(13), b"a long body in parts")]);
    assert!(matches!(append(&journal, 3, 13).await, Append::Committed));
    assert!(matches!(append(&journal, 4, 15).await, Append::Refused(JournalError::Sealed(_))));

    let object = journal.get("checkpoint 1").await.expect("get").expect("there");
    let object: Vec<Bytes> = object.try_collect().await.expect("whole");
    assert_eq!(object.concat(), b"the bytes of an object");
    let count = container.names().len();
    journal.put("checkpoint 2", pieces(&[5])).await.expect("put");
    assert_eq!(
        container.names().len(),
        count,
        "an object more, and an upload that was broken off less"
    );
}
