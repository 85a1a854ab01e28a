//! The contract suite for objects on a real database, also with their bytes in a folder.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use journal::{JournalError, Objects};
use postgres_journal::Options;

use crate::object_suite::{
    an_object_is_whole_or_not_there, one_of_two_that_put_the_same_name_wins,
};
use crate::server::{name, open, run, runtime};

/// Returns two clients of one log.
fn openers() -> [Arc<dyn Objects>; 2] {
    let options = Options { log: name(), ..Options::default() };
    [options.clone(), options].map(|options| {
        let opened: Arc<dyn Objects> = Arc::new(open(options).expect("open"));
        opened
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn in_a_database() {
    let [one, other] = openers();
    an_object_is_whole_or_not_there(&*one, &*other);
    one_of_two_that_put_the_same_name_wins(&*one, &*other);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_object_that_lacks_a_chunk_is_damaged() {
    let log = name();
    let objects = open(Options { log: log.clone(), ..Options::default() }).expect("open");
    let content = stream::iter([Ok(Bytes::from(vec![7; 1 << 20]))]).boxed();
    runtime().block_on(objects.put("pack", content)).expect("put");
    run(&format!("DELETE FROM meridian_chunk WHERE log = '{log}' AND part = 2"));

    let read = runtime().block_on(async {
        let pieces = objects.get_range("pack", 1000..900_000).await?.expect("it is listed");
        pieces.try_for_each(async |_| Ok(())).await
    });
    assert!(matches!(read, Err(JournalError::Damaged(_))), "{read:?}");
}
