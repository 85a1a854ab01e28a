//! Checks a bucket before it is used: permissions, space, and above all conditional writes. Some
//! S3-compatible stores accept the condition and ignore it; two leaders would then both commit the
//! same slot.

use bytes::Bytes;
use futures::future::join_all;

use crate::bucket::Bucket;
use crate::error::{Error, ErrorKind};
use crate::store::{Blob, Condition};

/// Concurrent creates of one key, of which at most one may succeed.
const CONTENDERS: u8 = 4;

/// A store is refused if concurrent creates overwrite each other this many times in a row. A rarer
/// race is only logged, because a start that fails by chance would succeed when it is repeated.
const RACES: usize = 3;

/// Writes, reads, lists and deletes an object with a random name.
pub(crate) async fn check(bucket: &Bucket) -> Result<(), Error> {
    let bucket = bucket.with_retries();
    // S3 answers 403 instead of 404 for a missing key unless listing is permitted.
    bucket.list("~probe/").await?;
    for _ in 0..RACES {
        let key = format!("~probe-{:032x}", rand::random::<u128>());
        let winners = check_conditions(&bucket, &key).await;
        let deleted = bucket.delete(&key).await.map_err(|error| {
            error.reworded(|message| format!("{message}; {}/{key} is left", bucket.address()))
        });
        if winners? <= 1 {
            return deleted;
        }
        let store = bucket.store_name();
        tracing::warn!(store, "conditional writes are not atomic: this store can lose data");
    }
    Err(unsafe_store(&bucket, "ignores the condition of concurrent creates"))
}

/// Returns the number of concurrent creates that succeeded.
///
/// A repeated write may fail its own condition, so only a success or the stored content proves a
/// fault.
async fn check_conditions(bucket: &Bucket, key: &str) -> Result<u8, Error> {
    let put = |content: u8, condition| bucket.put(key, Bytes::from(vec![content]), condition);
    let created = join_all((0..CONTENDERS).map(|content| put(content, Condition::Absent))).await;
    let winners = created.into_iter().map(|won| won.map(u8::from)).sum::<Result<u8, _>>()?;

    // A create must not overwrite: a slot is written once.
    let first = read(bucket, key).await?;
    let overwritten = put(CONTENDERS, Condition::Absent).await?;
    if overwritten || read(bucket, key).await?.bytes != first.bytes {
        return Err(unsafe_store(bucket, "ignores the condition of a create (If-None-Match)"));
    }

    // A replace must fail on an old version: the beginning of a log must never move back.
    put(CONTENDERS + 1, Condition::Version(first.version.clone())).await?;
    if put(CONTENDERS + 2, Condition::Version(first.version)).await? {
        return Err(unsafe_store(bucket, "ignores the condition of an update (If-Match)"));
    }
    if read(bucket, key).await?.bytes[..] != [CONTENDERS + 1] {
        return Err(unsafe_store(bucket, "does not return the result of a conditional update"));
    }
    Ok(winners)
}

async fn read(bucket: &Bucket, key: &str) -> Result<Blob, Error> {
    let blob = bucket.get(key, None).await?;
    blob.ok_or_else(|| unsafe_store(bucket, "does not return an object that was just written"))
}

fn unsafe_store(bucket: &Bucket, fault: &str) -> Error {
    let message = format!(
        "the store at {} {fault}, so {} could lose data: use a store or a version that supports \
         conditional writes",
        bucket.store_name(),
        bucket.address()
    );
    Error::new(ErrorKind::Invalid, message)
}
