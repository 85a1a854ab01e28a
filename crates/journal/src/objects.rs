//! Immutable named objects: shared checkpoints and backups. They are streamed in both directions,
//! so an object may be larger than memory.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use futures::stream::{self, BoxStream, StreamExt};
use futures::{FutureExt, TryFutureExt, TryStreamExt};
use parking_lot::Mutex;

use crate::JournalError;

/// An object's bytes, in pieces of any size. A stream that ends with an error is not an object.
pub type Pieces = BoxStream<'static, Result<Bytes, JournalError>>;

/// An object, as listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// Its name.
    pub name: String,
    /// Its size in bytes.
    pub size: u64,
}

/// Receives the objects of a [`scan`](Objects::scan).
pub type Visitor<'a> = &'a mut (dyn FnMut(Object) + Send);

/// A store of immutable named objects.
///
/// All methods may be called from any thread, and by many members at once.
pub trait Objects: Send + Sync + 'static {
    /// Creates an object. It becomes visible atomically and is durable on return; after an error it
    /// is complete or absent. An object is never replaced: an existing name is
    /// [`JournalError::Occupied`].
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>>;

    /// The object's bytes; `None` if there is none of this name. The stream ends with an error when
    /// the object is deleted meanwhile.
    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>>;

    /// The bytes of an object that lie in `range`, as [`get`](Objects::get) gives them. The cost
    /// does not grow with the rest of the object. Its checksum covers the whole and is therefore
    /// not verified, so the caller needs one of its own.
    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>>;

    /// True if the object exists, and reading it needs nothing but this store.
    fn holds(&self, name: &str) -> BoxFuture<'_, Result<bool, JournalError>> {
        self.get_range(name, 0..0).map(|found| Ok(found?.is_some())).boxed()
    }

    /// All objects, by name. May lag a moment behind another member's `put` or `delete`.
    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>>;

    /// Hands the objects of [`list`](Objects::list) to `visit`, in any order. A store that can be
    /// an archive, and so have a great many, holds only a few of them in memory at a time.
    fn scan<'a>(&'a self, visit: Visitor<'a>) -> BoxFuture<'a, Result<(), JournalError>> {
        self.list().map_ok(|listed| listed.into_iter().for_each(visit)).boxed()
    }

    /// The names of [`list`](Objects::list), which may cost less than their sizes.
    fn names(&self) -> BoxFuture<'_, Result<Vec<String>, JournalError>> {
        let listed = self.list();
        async { Ok(listed.await?.into_iter().map(|object| object.name).collect()) }.boxed()
    }

    /// Deletes an object. Succeeds if it does not exist.
    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>>;

    /// False while these stand for the objects beside a journal that has none: that of a single
    /// server, which may later move to a shared one.
    fn is_shared(&self) -> bool {
        true
    }
}

impl std::fmt::Debug for dyn Objects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Objects")
    }
}

/// The objects, if the journal has any at present.
#[must_use]
pub fn if_shared(objects: Option<&Arc<dyn Objects>>) -> Option<Arc<dyn Objects>> {
    objects.filter(|objects| objects.is_shared()).cloned()
}

/// The bytes in `range` of an object, of which `pieces` has those from `offset` on.
pub fn cut_to(range: Range<u64>, mut offset: u64, pieces: Pieces) -> Pieces {
    let cut = move |piece: Bytes| {
        let length = piece.len() as u64;
        let start = range.start.saturating_sub(offset).min(length);
        let end = range.end.saturating_sub(offset).clamp(start, length);
        offset += length;
        piece.slice(start as usize..end as usize)
    };
    pieces.map_ok(cut).try_filter(|piece| ready(!piece.is_empty())).boxed()
}

/// Objects in memory. A clone sees the same ones.
#[derive(Clone, Debug, Default)]
pub struct MemoryObjects(Arc<Mutex<BTreeMap<String, Vec<Bytes>>>>);

impl Objects for MemoryObjects {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        let name = name.to_owned();
        async move {
            let pieces = pieces.try_collect().await?;
            let mut held = self.0.lock();
            if held.contains_key(&name) {
                return Err(JournalError::Occupied(format!("object {name:?} already exists")));
            }
            held.insert(name, pieces);
            Ok(())
        }
        .boxed()
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let found = self.0.lock().get(name).cloned();
        async move { Ok(found.map(|pieces| stream::iter(pieces).map(Ok).boxed())) }.boxed()
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let whole = self.get(name);
        async move { Ok(whole.await?.map(|pieces| cut_to(range, 0, pieces))) }.boxed()
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        async move {
            let mut objects = Vec::new();
            self.scan(&mut |object| objects.push(object)).await?;
            Ok(objects)
        }
        .boxed()
    }

    fn scan<'a>(&'a self, visit: Visitor<'a>) -> BoxFuture<'a, Result<(), JournalError>> {
        async move {
            for (name, pieces) in &*self.0.lock() {
                let size = pieces.iter().map(|piece| piece.len() as u64).sum();
                visit(Object { name: name.clone(), size });
            }
            Ok(())
        }
        .boxed()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        self.0.lock().remove(name);
        async { Ok(()) }.boxed()
    }
}
