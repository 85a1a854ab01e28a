//! The four requests that Meridian sends to an object store. An implementation never retries.

pub(crate) mod google;
pub(crate) mod library;
pub(crate) mod transport;

use async_trait::async_trait;
use bytes::Bytes;
use journal::Object;

use crate::error::Error;

/// The condition of a write. There is no unconditional write.
#[derive(Clone, Debug)]
pub(crate) enum Condition {
    /// The key does not exist.
    Absent,
    /// The object still has this version.
    Version(String),
}

/// An object as it was read.
#[derive(Clone, Debug)]
pub(crate) struct Blob {
    pub(crate) bytes: Bytes,
    /// The entity tag, or Google's generation.
    pub(crate) version: String,
}

/// A client of one bucket, with fixed settings. Keys are relative to the bucket.
#[async_trait]
pub(crate) trait Store: Send + Sync + 'static {
    /// Writes an object, or fails with `Kind::Condition`.
    async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<(), Error>;

    /// Reads an object, or its first `limit` bytes, or fails with `Kind::NoKey`.
    async fn get(&self, key: &str, limit: Option<u64>) -> Result<Blob, Error>;

    /// The objects directly below `prefix`, which is empty or ends with a slash, with full keys and in any order.
    async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error>;

    /// Deletes an object. May fail with `Kind::NoKey`.
    async fn delete(&self, key: &str) -> Result<(), Error>;

    /// The host and the product name of the store, as far as they are known.
    fn name(&self) -> String;
}
