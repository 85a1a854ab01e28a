//! The contract suite of [`journal::Objects`]: every client sees an object completely or not at
//! all. Backends in other crates include this file.

use bytes::Bytes;
use futures::executor::block_on;
use futures::{StreamExt, TryStreamExt};
use journal::{JournalError, Objects, Pieces};

pub(crate) fn pieces(sizes: &[usize]) -> Pieces {
    let pieces: Vec<_> =
        sizes.iter().enumerate().map(|(at, size)| Ok(Bytes::from(vec![at as u8; *size]))).collect();
    futures::stream::iter(pieces).boxed()
}

pub(crate) fn bytes(objects: &dyn Objects, name: &str) -> Option<Vec<u8>> {
    let pieces = block_on(objects.get(name)).expect("get")?;
    let pieces: Vec<Bytes> = block_on(pieces.try_collect()).expect("the pieces");
    Some(pieces.concat())
}

/// Reads ranges at both ends, in the middle and beyond the end of an object with the content `all`.
pub(crate) fn ranges_are_parts_of_the_whole(objects: &dyn Objects, name: &str, all: &[u8]) {
    let end = all.len();
    for range in [0..0, 0..2, 0..end, 299_999..300_003, end / 2..end - 1, end - 12..end + 5] {
        let wanted = range.start as u64..range.end as u64;
        let pieces = block_on(objects.get_range(name, wanted)).expect("get").expect("it exists");
        let pieces: Vec<Bytes> = block_on(pieces.try_collect()).expect("the pieces");
        assert!(pieces.concat() == all[range.start..range.end.min(end)], "{range:?} differs");
    }
    assert!(block_on(objects.get_range("absent", 0..1)).expect("get").is_none());
}

pub(crate) fn an_object_is_whole_or_not_there(objects: &dyn Objects, other: &dyn Objects) {
    let sizes = [1, 300_000, 0, 700_000, 5];
    let all: Vec<u8> =
        sizes.iter().enumerate().flat_map(|(at, size)| vec![at as u8; *size]).collect();
    assert_eq!(bytes(objects, "one"), None);
    block_on(objects.put("one", pieces(&sizes))).expect("put");
    block_on(objects.put("an empty one", pieces(&[]))).expect("put");
    assert!(bytes(other, "one").as_ref() == Some(&all), "the content differs");
    assert_eq!(bytes(other, "an empty one"), Some(Vec::new()));
    let listed = |objects: &dyn Objects| -> Vec<_> {
        let listed = block_on(objects.list()).expect("list");
        listed.into_iter().map(|object| (object.name, object.size)).collect()
    };
    let both = [("an empty one".to_owned(), 0), ("one".to_owned(), all.len() as u64)];
    assert_eq!(listed(other), both);
    ranges_are_parts_of_the_whole(other, "one", &all);

    let taken = block_on(other.put("one", pieces(&[7])));
    assert!(matches!(taken, Err(JournalError::Occupied(_))), "{taken:?}");
    assert!(bytes(objects, "one") == Some(all), "an object was replaced");

    let broken = JournalError::Unavailable("broken off".into());
    let half = pieces(&[400_000]).chain(futures::stream::iter([Err(broken)])).boxed();
    block_on(objects.put("half", half)).expect_err("the upload was interrupted");
    assert_eq!(bytes(objects, "half"), None);
    assert_eq!(listed(other).len(), 2);

    block_on(other.delete("one")).expect("delete");
    block_on(objects.delete("one")).expect("delete is idempotent");
    assert_eq!(bytes(objects, "one"), None);
    assert_eq!(listed(objects).len(), 1);
    block_on(objects.put("one", pieces(&[3]))).expect("the name is free again");
    assert_eq!(bytes(other, "one"), Some(vec![0; 3]));
}

pub(crate) fn one_of_two_that_put_the_same_name_wins(one: &dyn Objects, other: &dyn Objects) {
    for round in 0..5 {
        let name = format!("object {round}");
        let puts = [one.put(&name, pieces(&[600_000])), other.put(&name, pieces(&[1, 1]))];
        let [first, second] =
            <[_; 2]>::try_from(block_on(futures::future::join_all(puts))).expect("two of them");
        assert!(first.is_ok() != second.is_ok(), "{first:?} {second:?}");
        let held = bytes(other, &name).expect("one of them").len();
        assert_eq!(held, if first.is_ok() { 600_000 } else { 2 });
    }
}
