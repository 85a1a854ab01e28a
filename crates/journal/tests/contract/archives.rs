//! The places for objects that the suite runs over, and the pointers of earlier releases.

use std::path::Path;
use std::sync::Arc;

use futures::executor::block_on;
use futures::{StreamExt, stream};
use journal::{FolderObjects, FollowingPointers, JournalError, MemoryObjects, Objects};

use crate::objects::{
    an_object_is_whole_or_not_there, bytes, one_of_two_that_put_the_same_name_wins, pieces,
};

fn both(one: &dyn Objects, other: &dyn Objects) {
    an_object_is_whole_or_not_there(one, other);
    one_of_two_that_put_the_same_name_wins(one, other);
}

fn folder(of: &Path) -> FolderObjects {
    FolderObjects::open(of, "a cluster/of ours").expect("open")
}

fn following(list: &MemoryObjects, of: &Path) -> FollowingPointers {
    FollowingPointers::new(Arc::new(list.clone()), Some(folder(of)))
}

/// Stores the object "one" as an earlier release did: its bytes in the folder, as "kept".
fn point_to_folder(list: &MemoryObjects, of: &Path) -> Vec<u8> {
    block_on(folder(of).put("kept", pieces(&[5]))).expect("put");
    let held = bytes(&folder(of), "kept").expect("it is there");
    let sum = crc32c::crc32c(&held);
    let pointer = format!("meridian: this object is kept in an archive\n5 {sum:08x}\nkept");
    block_on(list.put("one", stream::iter([Ok(pointer.into())]).boxed())).expect("put");
    held
}

#[test]
fn in_memory() {
    let objects = MemoryObjects::default();
    both(&objects, &objects.clone());
}

#[test]
fn in_a_folder() {
    let shared = tempfile::tempdir().expect("a folder");
    both(&folder(shared.path()), &folder(shared.path()));
    let others = FolderObjects::open(shared.path(), "another cluster").expect("open");
    assert_eq!(block_on(others.list()), Ok(Vec::new()));
}

#[test]
fn new_objects_stay_out_of_the_folder() {
    let list = MemoryObjects::default();
    let shared = tempfile::tempdir().expect("a folder");
    both(&following(&list, shared.path()), &following(&list, shared.path()));
    assert_eq!(block_on(folder(shared.path()).list()), Ok(Vec::new()));
}

#[test]
fn a_pointer_is_followed_but_does_not_count_as_held() {
    let list = MemoryObjects::default();
    let shared = tempfile::tempdir().expect("a folder");
    let held = point_to_folder(&list, shared.path());
    let objects = following(&list, shared.path());
    block_on(objects.put("two", pieces(&[5]))).expect("put");

    assert_eq!(bytes(&objects, "one"), Some(held));
    assert_eq!(
        ["one", "two", "three"].map(|it| block_on(objects.holds(it))),
        [false, true, false].map(Ok)
    );

    block_on(objects.delete("one")).expect("deleted");
    assert!(bytes(&folder(shared.path()), "kept").is_some(), "the original may point there too");
}

#[test]
fn a_folder_that_is_not_there_is_not_made() {
    let shared = tempfile::tempdir().expect("a folder");
    let refused = FolderObjects::open(&shared.path().join("not mounted"), "cluster");
    assert!(matches!(refused, Err(JournalError::Unavailable(_))), "{refused:?}");
}

#[test]
fn a_pointer_without_its_folder_names_the_remedy() {
    let [right, wrong] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let list = MemoryObjects::default();
    point_to_folder(&list, right.path());

    let none = FollowingPointers::new(Arc::new(list.clone()), None);
    for objects in [following(&list, wrong.path()), none] {
        let error = block_on(objects.get("one")).err().expect("it cannot be read");
        assert!(error.to_string().contains("mount that folder"), "{error}");
    }
}

#[test]
fn bytes_that_changed_are_not_an_object() {
    let shared = tempfile::tempdir().expect("a folder");
    let list = MemoryObjects::default();
    let objects = folder(shared.path());
    let read = |objects: &dyn Objects| {
        let pieces = block_on(objects.get("one"))?.expect("it is there");
        block_on(futures::TryStreamExt::try_collect::<Vec<_>>(pieces)).map(drop)
    };
    let file = shared.path().join("a%20cluster%2fof%20ours/one");
    let len = 300_000;
    for at in [0, len - 1, len, len + 8, len + 15] {
        block_on(objects.put("one", pieces(&[0, len]))).expect("put");
        let mut held = std::fs::read(&file).expect("the file");
        held[at] ^= 1;
        std::fs::write(&file, held).expect("written");
        let damaged = read(&objects);
        assert!(matches!(damaged, Err(JournalError::Damaged(_))), "{at}: {damaged:?}");
        block_on(objects.delete("one")).expect("deleted");
    }
    // A whole object, but not the one that was put.
    point_to_folder(&list, shared.path());
    block_on(objects.delete("kept")).expect("deleted");
    block_on(objects.put("kept", pieces(&[0, 5]))).expect("put");
    let damaged = read(&following(&list, shared.path()));
    assert!(matches!(damaged, Err(JournalError::Damaged(_))), "{damaged:?}");
}
