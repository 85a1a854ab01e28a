//! Shared checkpoints that are listed in the journal's database while their contents may be in a
//! folder. The list is as durable and as current as the journal, so a member with another folder
//! than the others notices missing objects.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use futures::stream::{self, StreamExt};
use futures::{FutureExt, TryStreamExt};
use parking_lot::Mutex;
use rand::Rng;

use crate::{JournalError, Object, Objects, Pieces};

/// Objects whose names begin with this always stay in the database.
pub const INLINE_PREFIX: &str = "archive.";
/// So do the members' reports about encryption keys, and the store's identity.
const INLINE: [&str; 3] = [INLINE_PREFIX, "keys.", "store."];
/// The operator puts this name into an empty folder to say that it replaces one that was lost.
pub const REPLACED: &str = "replaced";
/// The beginning of a pointer, which the database holds in place of an object.
const MAGIC: &str = "meridian: this object is kept in an archive\n";
/// The maximum size of a pointer.
const MAX_POINTER: u64 = 1 << 10;
/// The suffix of the object that announces an upload in progress.
const PENDING: &str = ".pending";
/// An upload of this age was interrupted.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 3600);

/// The external store for the contents of objects.
#[derive(Clone)]
struct External {
    objects: Arc<dyn Objects>,
    /// Its URL, for messages.
    name: String,
}

/// Objects that are listed in one store and whose contents may be in another.
#[derive(Clone)]
pub struct Archive {
    list: Arc<dyn Objects>,
    place: Option<External>,
}

impl Archive {
    /// Stores contents in `list` itself. Objects in an external store cannot be read.
    #[must_use]
    pub fn beside(list: Arc<dyn Objects>) -> Self {
        Self { list, place: None }
    }

    /// Stores the contents of new objects in `place`. `name` is its URL, for messages.
    #[must_use]
    pub fn elsewhere(list: Arc<dyn Objects>, place: Arc<dyn Objects>, name: String) -> Self {
        Self { list, place: Some(External { objects: place, name }) }
    }

    /// Checks that the contents of all listed objects exist.
    ///
    /// # Errors
    /// An object is missing, or a store is unavailable.
    pub async fn check(&self) -> Result<(), JournalError> {
        self.pointers().await.map(drop)
    }

    /// All pointers. Fails if the target of one is missing, unless the folder is known to replace a
    /// lost one.
    async fn pointers(&self) -> Result<Vec<Pointer>, JournalError> {
        let held = match &self.place {
            Some(place) => place.objects.list().await?,
            None => Vec::new(),
        };
        let is_replacement = held.iter().any(|object| object.name == REPLACED);

        let mut listed = self.list.list().await?;
        listed.retain(|object| !is_pending(object));
        let found = try_join_all(listed.iter().map(|object| self.pointer(object))).await?;

        let mut pointers = Vec::new();
        for (listed, pointer) in listed.iter().zip(found) {
            let Some(pointer) = pointer else { continue };
            let there = held.iter().any(|object| object.name == pointer.name);
            // The object may have been written or deleted since the listing.
            if !there && !is_replacement && self.missing(listed, &pointer).await? {
                return Err(self.not_found(&listed.name));
            }
            pointers.push(pointer);
        }
        Ok(pointers)
    }

    async fn missing(&self, listed: &Object, pointer: &Pointer) -> Result<bool, JournalError> {
        if let Some(place) = &self.place
            && place.objects.get(&pointer.name).await?.is_some()
        {
            return Ok(false);
        }
        Ok(self.pointer(listed).await?.as_ref() == Some(pointer))
    }

    async fn pointer(&self, listed: &Object) -> Result<Option<Pointer>, JournalError> {
        // Reading an object takes two round trips.
        if listed.size > MAX_POINTER || is_inline(&listed.name) {
            return Ok(None);
        }
        let Some(pieces) = self.list.get(&listed.name).await? else { return Ok(None) };
        let pieces: Vec<Bytes> = pieces.try_collect().await?;
        Ok(Pointer::decode(&pieces.concat()))
    }

    fn not_found(&self, name: &str) -> JournalError {
        JournalError::Unavailable(match &self.place {
            Some(place) => format!(
                "{name:?} was put into an archive and is not in {}: all members must name the same \
                 --archive, and it must be mounted. If the folder was lost, create the subfolder \
                 TOKEN/{REPLACED} in the new one, with the cluster's token, and wait until the \
                 leader has shared a new checkpoint. That takes a member that still has its data \
                 directory; without one, only a snapshot or another backup brings the store back",
                place.name
            ),
            None => format!(
                "{name:?} was put into an archive, and this member has none: start it with the \
                 --archive that the others have"
            ),
        })
    }

    async fn write(&self, name: &str, pieces: Pieces) -> Result<(), JournalError> {
        let place = if is_inline(name) { None } else { self.place.as_ref() };
        let Some(place) = place else { return self.list.put(name, pieces).await };
        let taken = self.list.list().await?.iter().any(|object| object.name == name);
        if taken {
            return Err(JournalError::Occupied(format!("object {name:?} already exists")));
        }
        // Fails for a wrong folder: the journal would be trimmed behind a checkpoint that other
        // members cannot read.
        let pointers = self.pointers().await?;
        self.sweep(place, &pointers).await?;
        let random: u64 = rand::rng().random();
        let kept = format!("{name}.{:x}.{random:016x}", now().as_secs());
        let pending = format!("{kept}{PENDING}");
        self.list.put(&pending, stream::empty().boxed()).await?;
        let (measured, pieces) = measure(pieces);
        place.objects.put(&kept, pieces).await?;
        let (size, sum) = *measured.lock();
        let pointer = Pointer { name: kept.clone(), size, sum };
        let listed = self.list.put(name, stream::iter([Ok(pointer.encode())]).boxed()).await;
        if matches!(listed, Err(JournalError::Occupied(_))) {
            place.objects.delete(&kept).await?;
        }
        if matches!(listed, Ok(()) | Err(JournalError::Occupied(_))) {
            self.list.delete(&pending).await?;
        }
        listed
    }

    /// Removes interrupted uploads, but only those that were announced: other clusters may use the
    /// folder.
    async fn sweep(&self, place: &External, pointers: &[Pointer]) -> Result<(), JournalError> {
        let oldest = now().saturating_sub(ABANDONED_AFTER);
        for object in self.list.list().await?.iter().filter(|object| is_pending(object)) {
            let kept = object.name.trim_end_matches(PENDING);
            let began = kept.rsplit('.').nth(1).map(|text| u64::from_str_radix(text, 16));
            let old = matches!(began, Some(Ok(began)) if Duration::from_secs(began) < oldest);
            if !old {
                continue;
            }
            if !pointers.iter().any(|pointer| pointer.name == kept) {
                place.objects.delete(kept).await?;
            }
            self.list.delete(&object.name).await?;
        }
        Ok(())
    }

    async fn fetch(&self, name: &str) -> Result<Option<Pieces>, JournalError> {
        let Some(mut pieces) = self.list.get(name).await? else { return Ok(None) };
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
        let found = match &self.place {
            Some(place) => place.objects.get(&pointer.name).await?,
            None => None,
        };
        let found = found.ok_or_else(|| self.not_found(name))?;
        Ok(Some(checked(found, pointer)))
    }

    async fn fetch_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> Result<Option<Pieces>, JournalError> {
        let Some(start) = self.list.get_range(name, 0..MAX_POINTER).await? else { return Ok(None) };
        let start: Vec<Bytes> = start.try_collect().await?;
        let Some(pointer) = Pointer::decode(&start.concat()) else {
            return self.list.get_range(name, range).await;
        };

        let Some(place) = &self.place else { return Err(self.not_found(name)) };
        if let Some(found) = place.objects.get_range(&pointer.name, range).await? {
            return Ok(Some(found));
        }

        // A reader waits for a folder that is not mounted, but must not wait for one that is lost.
        if place.objects.names().await?.iter().any(|held| held == REPLACED) {
            let lost = format!("{name:?} was in the folder that {} has replaced", place.name);
            return Err(JournalError::Damaged(lost));
        }
        Err(self.not_found(name))
    }

    async fn listed(&self) -> Result<Vec<Object>, JournalError> {
        let mut listed = self.list.list().await?;
        listed.retain(|object| !is_pending(object));
        for object in &mut listed {
            if let Some(pointer) = self.pointer(object).await? {
                object.size = pointer.size;
            }
        }
        Ok(listed)
    }

    async fn remove(&self, name: &str) -> Result<(), JournalError> {
        let listed = self.list.list().await?.into_iter().find(|object| object.name == name);
        let Some(listed) = listed else { return Ok(()) };
        let pointer = self.pointer(&listed).await?;
        self.list.delete(name).await?;
        if let (Some(pointer), Some(place)) = (pointer, &self.place) {
            place.objects.delete(&pointer.name).await?;
        }
        Ok(())
    }
}

impl Objects for Archive {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        let name = name.to_owned();
        async move { self.write(&name, pieces).await }.boxed()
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

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        self.listed().boxed()
    }

    /// Reads no pointer.
    fn names(&self) -> BoxFuture<'_, Result<Vec<String>, JournalError>> {
        async move {
            let mut names = self.list.names().await?;
            names.retain(|name| !name.ends_with(PENDING));
            Ok(names)
        }
        .boxed()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        let name = name.to_owned();
        async move { self.remove(&name).await }.boxed()
    }
}

/// The name, size and checksum of an object in the external store.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pointer {
    name: String,
    size: u64,
    sum: u32,
}

impl Pointer {
    fn encode(&self) -> Bytes {
        format!("{MAGIC}{} {:08x}\n{}", self.size, self.sum, self.name).into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(bytes).ok()?.strip_prefix(MAGIC)?;
        let (numbers, name) = text.split_once('\n')?;
        let (size, sum) = numbers.split_once(' ')?;
        let size = size.parse().ok()?;
        let sum = u32::from_str_radix(sum, 16).ok()?;
        Some(Self { name: name.to_owned(), size, sum })
    }
}

fn is_inline(name: &str) -> bool {
    INLINE.iter().any(|prefix| name.starts_with(prefix))
}

fn is_pending(object: &Object) -> bool {
    object.name.ends_with(PENDING)
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

type Measured = Arc<Mutex<(u64, u32)>>;

/// Passes the pieces through and computes their size and checksum.
fn measure(pieces: Pieces) -> (Measured, Pieces) {
    let measured = Measured::default();
    let shared = Arc::clone(&measured);
    let pieces = pieces.inspect_ok(move |piece| {
        let mut so_far = shared.lock();
        so_far.0 += piece.len() as u64;
        so_far.1 = crc32c::crc32c_append(so_far.1, piece);
    });
    (measured, pieces.boxed())
}

/// Passes the pieces through and ends with an error if they do not match the pointer.
fn checked(pieces: Pieces, pointer: Pointer) -> Pieces {
    let (measured, pieces) = measure(pieces);
    let verdict = stream::once(async move {
        let right = *measured.lock() == (pointer.size, pointer.sum);
        let what = || format!("{:?} in the archive does not match its checksum", pointer.name);
        if right { Ok(Bytes::new()) } else { Err(JournalError::Damaged(what())) }
    });
    pieces.chain(verdict).boxed()
}
