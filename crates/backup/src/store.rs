//! Access to the objects of an archive, with checksums, encryption, time limits and a download
//! cache.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use boxed::boxed;
use bytes::Bytes;
use encryption::{Encryption, WriteKey};
use engine::StoreId;
use futures::stream::FuturesOrdered;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use journal::{JournalError, Objects, Visitor};
use tokio::time::Instant;

use crate::catalog::{Catalog, CatalogBuilder};
use crate::envelope::{self, Opened, Version};
use crate::error::Error;
use crate::name::{Content, KeyId, Name};
use crate::note::Note;

/// The limit for a listing or a deletion.
const TIMEOUT: Duration = Duration::from_secs(300);
/// The limit for the transfer of one object. The largest takes nine minutes at 1 Mbit/s if it has
/// the link to itself. A bucket's client gives up much sooner on a transfer that stalls.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);
const CONCURRENT_READS: usize = 8;
/// Downloads run side by side as far as the link has been seen to carry them in this time. On a
/// slow link each would otherwise take eight times as long, and an interruption would lose them
/// all.
const READ_AHEAD: Duration = Duration::from_secs(4);
/// The bytes that may be on their way before anything is known of the link.
const MIN_READ_AHEAD: u64 = 256 << 10;
const CONCURRENT_DELETES: usize = 8;
/// A backend repeats a failed request itself, but not a response that breaks off.
const READ_ATTEMPTS: u32 = 3;

/// An object and its size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    pub(crate) name: Name,
    /// About its size.
    pub(crate) bytes: u64,
}

/// A handle to the archive of one cluster. A folder is accessed on the thread that polls, so a
/// server uses the handle only on a thread that may block.
#[derive(Clone)]
pub struct Store {
    objects: Arc<dyn Objects>,
    encryption: Encryption,
    cache: Option<Arc<dyn Objects>>,
    /// The most bytes that are downloaded side by side. One object may be larger.
    max_read_ahead: u64,
    /// The store on whose behalf the archive is used. A new one gets its id during its start.
    writer: Arc<OnceLock<StoreId>>,
    /// For an account, the archive of its service's catalogue.
    catalogue: Option<Arc<Self>>,
}

impl Store {
    /// Makes no request.
    #[must_use]
    pub fn new(objects: Arc<dyn Objects>, encryption: Encryption) -> Self {
        let writer = Arc::default();
        Self { objects, encryption, cache: None, max_read_ahead: u64::MAX, writer, catalogue: None }
    }

    /// Makes this the archive of an account. The writer of its timelines is the service, which the
    /// id of its catalogue stands for.
    #[must_use]
    pub fn of_service(self, catalogue: &Self) -> Self {
        let writer = Arc::clone(&catalogue.writer);
        Self { writer, catalogue: Some(Arc::new(catalogue.clone())), ..self }
    }

    /// Names the store on whose behalf this handle and its clones work, unless they have one.
    pub fn set_writer(&self, writer: StoreId) {
        self.writer.get_or_init(|| writer);
    }

    /// The store on whose behalf this handle works.
    #[must_use]
    pub fn writer(&self) -> Option<StoreId> {
        self.writer.get().copied()
    }

    /// Keeps each downloaded object in `cache`, as it is stored, and does not download those that
    /// are intact there.
    #[must_use]
    pub fn with_cache(self, cache: Arc<dyn Objects>) -> Self {
        Self { cache: Some(cache), ..self }
    }

    /// Has only one large object in memory at a time, for a reader inside a member.
    #[must_use]
    pub fn sparing_memory(self) -> Self {
        Self { max_read_ahead: MIN_READ_AHEAD, ..self }
    }

    /// Lists the archive.
    ///
    /// # Errors
    /// The archive does not respond or denies the request.
    #[boxed]
    pub async fn catalog(&self) -> Result<Catalog, Error> {
        self.catalog_showing(&mut |_| {}).await
    }

    /// As [`Store::catalog`], and hands each object to `visit` as well.
    pub(crate) async fn catalog_showing(&self, visit: Visitor<'_>) -> Result<Catalog, Error> {
        let mut catalog = self.own_catalog(visit).await?;
        if let Some(catalogue) = &self.catalogue
            && catalog.succession().has_several_writers()
        {
            let of_service = catalogue.own_catalog(&mut |_| {}).await?;
            catalog.succession_mut().follow(of_service.succession(), self.writer());
        }
        Ok(catalog)
    }

    async fn own_catalog(&self, visit: Visitor<'_>) -> Result<Catalog, Error> {
        let mut builder = CatalogBuilder::default();
        let mut add = |object| {
            builder.add(&object);
            visit(object);
        };
        self.scan(&mut add).await?;
        Ok(builder.finish())
    }

    /// Deletes the timelines of this handle's writer. Returns true if there are others.
    ///
    /// # Errors
    /// The archive does not respond, or refuses.
    #[boxed]
    pub async fn erase_own_timelines(&self) -> Result<bool, Error> {
        let catalog = self.catalog().await?;
        let is_own = |name: &Name| {
            catalog
                .succession()
                .writer(name.end.timeline)
                .is_some_and(|it| Some(it) == self.writer())
        };
        self.delete_history(catalog.names().filter(is_own).collect()).await?;
        Ok(!catalog.names().all(|name| is_own(&name)))
    }

    /// Deletes objects in an order in which an interruption leaves no checkpoint without its parts
    /// and segments.
    pub(crate) async fn delete_history(&self, mut names: Vec<Name>) -> Result<(), Error> {
        let is_checkpoint = |name: &mut Name| matches!(name.content, Content::Checkpoint { .. });
        let checkpoints = Vec::from_iter(names.extract_if(.., is_checkpoint));
        self.delete_all(checkpoints).await?;
        self.delete_all(names).await
    }

    /// Hands all objects to `visit`, in any order.
    pub(crate) async fn scan(&self, visit: Visitor<'_>) -> Result<(), Error> {
        Ok(limited(TIMEOUT, self.objects.scan(visit)).await?)
    }

    /// Tests that objects can be written, read and listed. An archive that refuses deletes is of
    /// use, so that only warns.
    ///
    /// # Errors
    /// The first request that fails.
    pub async fn probe(&self) -> Result<(), Error> {
        let name = format!("probe-{:016x}", rand::random::<u64>());
        self.catalog().await?;
        put(&*self.objects, &name, Bytes::from_static(b"probe")).await?;

        let found = get(&*self.objects, &name).await;
        if let Err(error) = self.delete_all(vec![&name]).await {
            tracing::warn!(
                %error,
                "the archive refuses to delete a new object; backups expire only if it deletes \
                 old ones"
            );
        }
        found?.map(drop).ok_or(Error::Missing(name))
    }

    pub(crate) async fn write_note(&self, note: Note) -> Result<(), Error> {
        put(&*self.objects, &note.to_string(), Bytes::from_static(b"\n")).await
    }

    pub(crate) async fn has_note(&self, note: Note) -> Result<bool, Error> {
        let name = note.to_string();
        match get(&*self.objects, &name).await {
            Ok(found) => Ok(found.is_some()),
            // An object that has moved to a cold storage class cannot be read, but is still listed.
            Err(_) => {
                let mut is_listed = false;
                self.scan(&mut |object| is_listed |= object.name == name).await?;
                Ok(is_listed)
            }
        }
    }

    pub(crate) fn objects(&self) -> &dyn Objects {
        &*self.objects
    }

    pub(crate) const fn encryption(&self) -> &Encryption {
        &self.encryption
    }

    /// The key for new objects. It counts as in use while it is held.
    pub(crate) fn write_key(&self) -> Result<Arc<WriteKey>, Error> {
        if self.encryption.is_starting() {
            let text = "waiting until all members have the encryption key, so that no clear text \
                        is archived";
            return Err(Error::Unavailable(text.to_owned()));
        }
        Ok(self.encryption.write_key())
    }

    /// The id of the write key, for noticing that it has changed.
    pub(crate) fn key(&self) -> KeyId {
        KeyId::of(&self.encryption.write_key())
    }

    /// Stores the name of a key, before the first object that is encrypted with it. Objects have
    /// only the key's id, and a rotation must be able to name every key that one of them needs.
    pub(crate) async fn register_key(&self, key: &WriteKey) -> Result<(), Error> {
        put(&*self.objects, &KeyId::of(key).object(), key.name().to_owned().into()).await
    }

    pub(crate) async fn key_name(&self, key: KeyId) -> Result<String, Error> {
        let name =
            self.download(&key.object()).await?.ok_or_else(|| Error::Missing(key.object()))?;
        Ok(String::from_utf8_lossy(&name).into_owned())
    }

    /// Writes an object and returns its stored size.
    pub(crate) async fn write(
        &self,
        name: Name,
        version: Version,
        key: &WriteKey,
        payload: &[u8],
    ) -> Result<u64, Error> {
        let name = name.to_string();
        let stored = envelope::wrap(version, key, &name, payload);
        let bytes = stored.len() as u64;
        put(&*self.objects, &name, stored).await.map(|()| bytes)
    }

    /// Reads and checks an object and returns its payload.
    pub(crate) async fn read(&self, name: Name) -> Result<Bytes, Error> {
        self.open(name).await?.expand(name)
    }

    /// True if an object has [`Version::First`]. Reads only its first bytes.
    pub(crate) async fn has_first_version(&self, name: Name) -> Result<bool, Error> {
        let name = name.to_string();
        let start = async {
            let range = 0..envelope::FIRST_MAGIC.len() as u64;
            let Some(pieces) = self.objects.get_range(&name, range).await? else { return Ok(None) };
            pieces.try_collect::<Vec<Bytes>>().await.map(Some)
        };
        let start = limited(TIMEOUT, start).await?.ok_or(Error::Missing(name))?;
        Ok(start.concat() == envelope::FIRST_MAGIC)
    }

    /// Reads and checks an object.
    async fn open(&self, name: Name) -> Result<Opened, Error> {
        let name = name.to_string();
        if let Some(cache) = &self.cache
            && let Some(cached) = get(&**cache, &name).await.transpose()
        {
            match cached.and_then(|stored| envelope::unwrap(&self.encryption, &name, &stored)) {
                Err(Error::Damaged(_)) => cache.delete(&name).await?,
                result => return result,
            }
        }

        let stored = self.download(&name).await?.ok_or_else(|| Error::Missing(name.clone()))?;
        let opened = envelope::unwrap(&self.encryption, &name, &stored)?;
        // Only an object that has passed its check goes into the cache.
        if let Some(cache) = &self.cache {
            put(&**cache, &name, stored).await?;
        }
        Ok(opened)
    }

    /// Reads an object as it is stored, in up to [`READ_ATTEMPTS`] attempts.
    async fn download(&self, name: &str) -> Result<Option<Bytes>, Error> {
        for _ in 1..READ_ATTEMPTS {
            match get(&*self.objects, name).await {
                Err(Error::Unavailable(_)) => {}
                result => return result,
            }
        }
        get(&*self.objects, name).await
    }

    /// The payloads of `wanted` in order, read ahead as far as the link allows.
    pub(crate) fn read_all(
        &self,
        wanted: Vec<Wanted>,
    ) -> impl Stream<Item = Result<Bytes, Error>> + '_ {
        let began = Instant::now();
        let mut waiting = VecDeque::from(wanted);
        let mut running = FuturesOrdered::new();
        let mut running_bytes = 0;
        let mut done_bytes = 0;

        stream::poll_fn(move |task| {
            // The rate so far tells how many bytes may be on their way. One download always may.
            let rate = done_bytes as f64 / began.elapsed().as_secs_f64().max(0.001);
            let room = (rate * READ_AHEAD.as_secs_f64()) as u64;
            let room = room.clamp(MIN_READ_AHEAD, self.max_read_ahead);
            while let Some(&next) = waiting.front()
                && running.len() < CONCURRENT_READS
                && (running.is_empty() || running_bytes + next.bytes <= room)
            {
                waiting.pop_front();
                running_bytes += next.bytes;
                running.push_back(Box::pin(async move { (next, self.open(next.name).await) }));
            }

            running.poll_next_unpin(task).map(|finished| {
                let (object, opened) = finished?;
                running_bytes -= object.bytes;
                done_bytes += object.bytes;
                // Only now is it expanded, because the room above counts stored bytes.
                Some(opened.and_then(|opened| opened.expand(object.name)))
            })
        })
    }

    /// Deletes objects, and stops at the first that cannot be deleted.
    pub(crate) async fn delete_all(&self, names: Vec<impl fmt::Display>) -> Result<(), Error> {
        // A name is spelled out only at its turn, because a shorter retention can make a year of
        // them expire at once.
        let mut names = names.into_iter();
        let mut running = FuturesOrdered::new();
        loop {
            while running.len() < CONCURRENT_DELETES
                && let Some(name) = names.next()
            {
                let name = name.to_string();
                running
                    .push_back(async move { limited(TIMEOUT, self.objects.delete(&name)).await });
            }
            if running.try_next().await?.is_none() {
                return Ok(());
            }
        }
    }
}

/// Creates an object unless it exists, as it does after an attempt whose response was lost.
pub(crate) async fn put(objects: &dyn Objects, name: &str, bytes: Bytes) -> Result<(), Error> {
    match limited(TRANSFER_TIMEOUT, objects.put(name, stream::iter([Ok(bytes)]).boxed())).await {
        Ok(()) | Err(JournalError::Occupied(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Reads a whole object; `None` if it does not exist.
pub(crate) async fn get(objects: &dyn Objects, name: &str) -> Result<Option<Bytes>, Error> {
    let whole = async {
        let Some(pieces) = objects.get(name).await? else { return Ok(None) };
        let pieces: Vec<Bytes> = pieces.try_collect().await?;
        Ok(Some(match &pieces[..] {
            [whole] => whole.clone(),
            several => several.concat().into(),
        }))
    };
    Ok(limited(TRANSFER_TIMEOUT, whole).await?)
}

/// Runs a request with a time limit.
async fn limited<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, JournalError>>,
) -> Result<T, JournalError> {
    // Requests to a folder never wait, so a long series of them would starve the copier.
    tokio::task::yield_now().await;
    let late = |_| JournalError::Unavailable(format!("no response within {limit:?}"));
    tokio::time::timeout(limit, request).await.map_err(late)?
}
