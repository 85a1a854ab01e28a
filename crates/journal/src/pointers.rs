//! Reads the shared checkpoints that earlier releases have put into the folder of `--archive`.
//!
//! The database holds a *pointer* in the place of such an object. Nothing writes pointers, and the
//! leader replaces a checkpoint that is one. Nor is anything deleted in the folder: a dump of the
//! database has the same pointers, so the folder's files may be the original's.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt};
use futures::{FutureExt, TryStreamExt};
use parking_lot::Mutex;

use crate::{FolderObjects, JournalError, Object, Objects, Pieces};

/// The beginning of a pointer.
const MAGIC: &str = "meridian: this object is kept in an archive\n";
/// The maximum size of a pointer.
const MAX_POINTER: u64 = 1 << 10;

/// The objects beside a journal, with the contents of those that are pointers.
pub struct FollowingPointers {
    objects: Arc<dyn Objects>,
    /// The store's subfolder, if `--archive` names a folder.
    folder: Option<FolderObjects>,
}

impl FollowingPointers {
    /// Makes no request.
    #[must_use]
    pub const fn new(objects: Arc<dyn Objects>, folder: Option<FolderObjects>) -> Self {
        Self { objects, folder }
    }

    /// The first bytes of an object, which are all of a pointer.
    async fn start_of(&self, name: &str) -> Result<Option<Vec<u8>>, JournalError> {
        let Some(pieces) = self.objects.get_range(name, 0..MAX_POINTER).await? else {
            return Ok(None);
        };
        let pieces: Vec<Bytes> = pieces.try_collect().await?;
        Ok(Some(pieces.concat()))
    }

    async fn fetch(&self, name: &str) -> Result<Option<Pieces>, JournalError> {
        let Some(mut pieces) = self.objects.get(name).await? else { return Ok(None) };
        let mut first = Vec::new();
        while first.len() < MAGIC.len()
            && let Some(piece) = pieces.try_next().await?
        {
            first.extend_from_slice(&piece);
        }
        if !first.starts_with(MAGIC.as_bytes()) {
            return Ok(Some(stream::iter([Ok(first.into())]).chain(pieces).boxed()));
        }

        let rest: Vec<Bytes> = pieces.try_collect().await?;
        first.extend(rest.concat());
        let damaged = || JournalError::Damaged(format!("the pointer {name:?} is invalid"));
        let pointer = Pointer::decode(&first).ok_or_else(damaged)?;

        let folder = self.folder.as_ref().ok_or_else(|| not_found(name))?;
        let found = folder.get(&pointer.name).await?.ok_or_else(|| not_found(name))?;
        Ok(Some(checked(found, pointer)))
    }

    async fn fetch_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> Result<Option<Pieces>, JournalError> {
        let Some(start) = self.start_of(name).await? else { return Ok(None) };
        let Some(pointer) = Pointer::decode(&start) else {
            return self.objects.get_range(name, range).await;
        };

        let folder = self.folder.as_ref().ok_or_else(|| not_found(name))?;
        folder.get_range(&pointer.name, range).await?.map(Some).ok_or_else(|| not_found(name))
    }
}

fn not_found(name: &str) -> JournalError {
    JournalError::Unavailable(format!(
        "an earlier release has put {name:?} into the folder of its --archive, and this process \
         does not find it there: mount that folder and name it as --archive, or first start a \
         member that still has its data directory. The leader then stores a checkpoint in the \
         database. If both are lost, restore the store into an empty journal"
    ))
}

impl Objects for FollowingPointers {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        self.objects.put(name, pieces)
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let name = name.to_owned();
        async move { self.fetch(&name).await }.boxed()
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let name = name.to_owned();
        async move { self.fetch_range(&name, range).await }.boxed()
    }

    fn holds(&self, name: &str) -> BoxFuture<'_, Result<bool, JournalError>> {
        let name = name.to_owned();
        let is_no_pointer = |start: Vec<u8>| !start.starts_with(MAGIC.as_bytes());
        async move { Ok(self.start_of(&name).await?.is_some_and(is_no_pointer)) }.boxed()
    }

    /// A pointer is listed with its own size.
    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        self.objects.list()
    }

    fn names(&self) -> BoxFuture<'_, Result<Vec<String>, JournalError>> {
        self.objects.names()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        self.objects.delete(name)
    }
}

/// The name, size and checksum of a file in the folder.
struct Pointer {
    name: String,
    size: u64,
    sum: u32,
}

impl Pointer {
    fn decode(bytes: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(bytes).ok()?.strip_prefix(MAGIC)?;
        let (numbers, name) = text.split_once('\n')?;
        let (size, sum) = numbers.split_once(' ')?;
        let size = size.parse().ok()?;
        let sum = u32::from_str_radix(sum, 16).ok()?;
        Some(Self { name: name.to_owned(), size, sum })
    }
}

/// Passes the pieces through and ends with an error if they do not match the pointer.
fn checked(pieces: Pieces, pointer: Pointer) -> Pieces {
    let measured = Arc::new(Mutex::new((0, 0)));
    let so_far = Arc::clone(&measured);
    let pieces = pieces.inspect_ok(move |piece| {
        let (size, sum) = &mut *so_far.lock();
        *size += piece.len() as u64;
        *sum = crc32c::crc32c_append(*sum, piece);
    });

    let verdict = stream::once(async move {
        let right = *measured.lock() == (pointer.size, pointer.sum);
        let what = || format!("{:?} in the archive does not match its checksum", pointer.name);
        if right { Ok(Bytes::new()) } else { Err(JournalError::Damaged(what())) }
    });
    pieces.chain(verdict).boxed()
}
