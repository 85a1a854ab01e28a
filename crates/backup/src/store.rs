//! Access to the objects of an archive, with checksums, encryption, time limits and a download cache.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use encryption::{Encryption, WriteKey};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use journal::{JournalError, Objects};

use crate::catalog::Catalog;
use crate::envelope;
use crate::error::Error;
use crate::name::{KeyId, Name};

/// The limit for one object or listing.
const TIMEOUT: Duration = Duration::from_secs(300);
const CONCURRENT_READS: usize = 8;
const CONCURRENT_DELETES: usize = 8;
/// A backend repeats a failed request itself, but not a response that breaks off.
const READ_ATTEMPTS: u32 = 3;

/// A handle to the archive of one cluster. A folder is accessed on the thread that polls, so a server uses the handle
/// only on a thread that may block.
#[derive(Clone)]
pub struct Store {
    objects: Arc<dyn Objects>,
    encryption: Encryption,
    cache: Option<Arc<dyn Objects>>,
}

impl Store {
    /// Makes no request.
    #[must_use]
    pub fn new(objects: Arc<dyn Objects>, encryption: Encryption) -> Self {
        Self { objects, encryption, cache: None }
    }

    /// Keeps each downloaded object in `cache`, as it is stored, and does not download those that are intact there.
    #[must_use]
    pub fn with_cache(self, cache: Arc<dyn Objects>) -> Self {
        Self { cache: Some(cache), ..self }
    }

    /// Lists the archive.
    ///
    /// # Errors
    /// The archive does not respond or denies the request.
    pub async fn catalog(&self) -> Result<Catalog, Error> {
        Ok(Catalog::new(&limited(self.objects.list()).await?))
    }

    /// Tests that objects can be written, read, listed and deleted.
    ///
    /// # Errors
    /// The first request that fails.
    pub async fn probe(&self) -> Result<(), Error> {
        let name = format!("probe-{:016x}", rand::random::<u64>());
        self.catalog().await?;
        put(&*self.objects, &name, Bytes::from_static(b"probe")).await?;
        let found = get(&*self.objects, &name).await;
        limited(self.objects.delete(&name)).await?;
        found?.map(drop).ok_or(Error::Missing(name))
    }

    pub(crate) fn objects(&self) -> &dyn Objects {
        &*self.objects
    }

    /// The key for new objects. It counts as in use while it is held.
    pub(crate) fn write_key(&self) -> Result<Arc<WriteKey>, Error> {
        if self.encryption.is_starting() {
            let text = "waiting until all members have the encryption key, so that no clear text is archived";
            return Err(Error::Unavailable(text.to_owned()));
        }
        Ok(self.encryption.write_key())
    }

    pub(crate) fn key(&self) -> KeyId {
        KeyId::of(&self.encryption.write_key())
    }

    /// Stores the name of a key, before the first object that is encrypted with it.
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
        key: &WriteKey,
        payload: &[u8],
    ) -> Result<u64, Error> {
        let name = name.to_string();
        let stored = envelope::wrap(key, &name, payload);
        let bytes = stored.len() as u64;
        put(&*self.objects, &name, stored).await.map(|()| bytes)
    }

    /// Reads and checks an object and returns its payload.
    pub(crate) async fn read(&self, name: Name) -> Result<Bytes, Error> {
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
        let payload = envelope::unwrap(&self.encryption, &name, &stored)?;
        if let Some(cache) = &self.cache {
            put(&**cache, &name, stored).await?;
        }
        Ok(payload)
    }

    async fn download(&self, name: &str) -> Result<Option<Bytes>, Error> {
        for _ in 1..READ_ATTEMPTS {
            match get(&*self.objects, name).await {
                Err(Error::Unavailable(_)) => {}
                result => return result,
            }
        }
        get(&*self.objects, name).await
    }

    /// The payloads of `names` in order, read ahead.
    pub(crate) fn read_all(
        &self,
        names: Vec<Name>,
    ) -> impl Stream<Item = Result<Bytes, Error>> + '_ {
        stream::iter(names).map(|name| self.read(name)).buffered(CONCURRENT_READS)
    }

    pub(crate) async fn delete_all(&self, names: Vec<Name>) -> Result<(), Error> {
        let delete = |name: Name| limited(self.objects.delete(&name.to_string()));
        Ok(stream::iter(names).map(delete).buffered(CONCURRENT_DELETES).try_collect().await?)
    }
}

/// Creates an object unless it exists, as it does after an attempt whose response was lost.
pub(crate) async fn put(objects: &dyn Objects, name: &str, bytes: Bytes) -> Result<(), Error> {
    match limited(objects.put(name, stream::iter([Ok(bytes)]).boxed())).await {
        Ok(()) | Err(JournalError::Occupied(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

pub(crate) async fn get(objects: &dyn Objects, name: &str) -> Result<Option<Bytes>, Error> {
    let whole = async {
        let Some(pieces) = objects.get(name).await? else { return Ok(None) };
        Ok(Some(pieces.try_collect::<Vec<Bytes>>().await?.concat().into()))
    };
    Ok(limited(whole).await?)
}

async fn limited<T>(
    request: impl Future<Output = Result<T, JournalError>>,
) -> Result<T, JournalError> {
    // Requests to a folder never wait, so a long series of them would starve the copier.
    tokio::task::yield_now().await;
    let late = |_| JournalError::Unavailable(format!("no response within {TIMEOUT:?}"));
    tokio::time::timeout(TIMEOUT, request).await.map_err(late)?
}
