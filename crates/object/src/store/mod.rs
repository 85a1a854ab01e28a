//! The requests that Meridian sends to an object store. An implementation never repeats one
//! that may have had an effect.

pub(crate) mod container;
pub(crate) mod google;
pub(crate) mod library;
pub(crate) mod patience;
pub(crate) mod renewal;
pub(crate) mod transport;

use async_trait::async_trait;
use bytes::Bytes;
use journal::Object;

use crate::error::{Error, ErrorKind};

/// The condition of a write.
#[derive(Clone, Debug)]
pub enum Condition {
    /// The key does not exist.
    Absent,
    /// The object still has this version.
    Version(String),
    /// No condition. Only the archive writes so, on a store that has no conditional writes.
    Always,
}

/// The settings of a bucket that decide how long it keeps data, as far as the store reveals them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lifecycle {
    /// A deleted object stays as an old version.
    pub(crate) keeps_versions: bool,
    /// A rule deletes objects that are in use.
    pub(crate) expires_objects: bool,
}

/// An object as it was read.
#[derive(Clone, Debug)]
pub struct Blob {
    /// The content.
    pub bytes: Bytes,
    /// The entity tag, or Google's generation.
    pub version: String,
}

/// A part of a listing.
#[derive(Default)]
pub(crate) struct Page {
    pub(crate) objects: Vec<Object>,
    /// The token that asks for the next one; `None` on the last.
    pub(crate) next: Option<String>,
}

/// A client of one bucket, with fixed settings. Keys are relative to the bucket.
#[async_trait]
pub(crate) trait Store: Send + Sync + 'static {
    /// Writes an object, or fails with `ErrorKind::Condition`.
    async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<(), Error>;

    /// Reads an object, or its first `limit` bytes, or fails with `ErrorKind::NoKey`.
    async fn get(&self, key: &str, limit: Option<u64>) -> Result<Blob, Error>;

    /// The objects directly below `prefix`, which is empty or ends with a slash, with full keys and
    /// in any order.
    async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error>;

    /// The page of [`list`](Store::list) that `token` asks for, or else the first. `prefix` may end
    /// within a name.
    async fn list_page(&self, prefix: &str, _token: Option<String>) -> Result<Page, Error> {
        Ok(Page { objects: self.list(prefix).await?, next: None })
    }

    /// As [`list`](Store::list), with the objects of all levels below `prefix`.
    async fn list_deep(&self, _prefix: &str) -> Result<Vec<Object>, Error> {
        Err(Error::new(ErrorKind::Unsupported, "the store cannot list all levels of a prefix"))
    }

    /// True if a listing shows the object `key`.
    async fn lists(&self, key: &str) -> Result<bool, Error> {
        is_in_folder(self, key).await
    }

    /// Deletes an object. May fail with `ErrorKind::NoKey`.
    async fn delete(&self, key: &str) -> Result<(), Error>;

    /// Obtains temporary credentials, if the client uses any and has none yet.
    async fn authenticate(&self) -> Result<(), Error> {
        Ok(())
    }

    /// The bucket's settings. Known only after a successful write.
    async fn lifecycle(&self) -> Lifecycle {
        Lifecycle::default()
    }

    /// True while [`get`](Store::get) may answer that a new object does not exist.
    fn may_miss(&self) -> bool {
        false
    }

    /// True while the body of a response is arriving slowly.
    fn is_receiving(&self) -> bool {
        false
    }

    /// The host and the product name of the store, as far as they are known.
    fn name(&self) -> String;
}

/// Looks for `key` in a listing of its whole folder.
async fn is_in_folder(store: &(impl Store + ?Sized), key: &str) -> Result<bool, Error> {
    let folder = key.trim_end_matches(|character| character != '/');
    Ok(store.list(folder).await?.iter().any(|object| object.name == key))
}
