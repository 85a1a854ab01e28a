//! Named objects directly below a prefix, for the archive.
//!
//! A small object is stored as it is. A large one is stored as parts, and becomes visible when its
//! [`Manifest`] is created. Multipart uploads are not used, because `object_store` cannot complete
//! one conditionally.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use address::bucket::Address;
use address::bucket::{escape, unescape};
use bytes::{Bytes, BytesMut};
use futures::future::{BoxFuture, ready};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use journal::{JournalError, Object, Objects, Pieces, Visitor, cut_to};
use parking_lot::Mutex;

use crate::bucket::Bucket;
use crate::error::{Error, ErrorKind};
use crate::format::{MANIFEST_MAGIC, Manifest, PartOwner};
use crate::store::{Blob, Condition};

/// Bytes of a part.
pub(crate) const PART: usize = 8 << 20;

/// Concurrent requests for one object.
const CONCURRENCY: usize = 3;

/// Seconds that an upload may take. Parts without a manifest are deleted after twice that time.
const MAX_UPLOAD_SECONDS: u64 = 24 * 3600;

/// [`Objects`] in a bucket, usable from any thread and executor. Requests are retried for about ten
/// seconds. A transfer may take any time while it makes progress, so callers need no time limit.
///
/// On a store without conditional writes, two concurrent puts of one name can both succeed.
#[derive(Clone)]
pub struct BucketObjects {
    bucket: Bucket,
    /// Set when the store has refused a conditional write and accepted it without the condition.
    lacks_conditions: Arc<AtomicBool>,
    /// The key that was last found missing.
    missing: Arc<Mutex<String>>,
}

impl std::fmt::Debug for BucketObjects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "BucketObjects({})", self.bucket.address())
    }
}

impl BucketObjects {
    /// Finds the credentials. Sends no request.
    ///
    /// # Errors
    /// [`JournalError::Occupied`] if credentials are missing or a setting is invalid.
    pub fn open(address: &Address) -> Result<Self, JournalError> {
        Ok(Self::new(&Bucket::open(address).map_err(Error::at_open)?))
    }

    pub(crate) fn new(bucket: &Bucket) -> Self {
        Self {
            bucket: bucket.with_retries(),
            lacks_conditions: Arc::default(),
            missing: Arc::default(),
        }
    }

    async fn write(&self, key: String, pieces: Pieces) -> Result<(), JournalError> {
        let mut parts = into_parts(pieces);
        let first = parts.try_next().await?.unwrap_or_default();
        // A small object that begins like a manifest would be read as one, so it gets parts too.
        if first.len() < PART && !first.starts_with(MANIFEST_MAGIC) {
            return self.create(&key, first).await;
        }

        // A bucket that refuses deletes still takes new objects.
        if let Err(error) = self.delete_abandoned_parts().await {
            tracing::warn!(%error, "cannot delete the parts of interrupted uploads");
        }

        let upload = u128::from(now()) << 64 | u128::from(rand::random::<u64>());
        let mut manifest = Manifest { upload, parts: 0, size: 0 };
        let parts = stream::once(ready(Ok(first))).chain(parts).boxed();
        let error = match self.write_parts(&key, parts, &mut manifest).await {
            Err(error) => error,
            Ok(()) => match self.create(&key, manifest.encode()).await {
                Err(error @ JournalError::Occupied(_)) => error,
                // After any other error the manifest may exist, so the parts must stay.
                result => return result,
            },
        };
        // A later upload deletes the parts that cannot be deleted now.
        drop(self.delete_parts(&key, manifest).await);
        Err(error)
    }

    async fn write_parts(
        &self,
        key: &str,
        parts: Pieces,
        manifest: &mut Manifest,
    ) -> Result<(), JournalError> {
        let write = |part: Bytes| {
            let key = manifest.part_key(key, manifest.parts);
            manifest.parts += 1;
            manifest.size += part.len() as u64;
            async move { self.create(&key, part).await }
        };
        parts.try_for_each_concurrent(CONCURRENCY, write).await?;

        // After more time, another upload could take the parts for abandoned ones.
        if age(manifest.upload) > MAX_UPLOAD_SECONDS {
            return Err(JournalError::Unavailable(format!("uploading {key} took more than a day")));
        }
        Ok(())
    }

    /// Creates a key. If an attempt failed, a key with the same content counts as created by that
    /// attempt.
    async fn create(&self, key: &str, bytes: Bytes) -> Result<(), JournalError> {
        let failures = self.bucket.stats().failures();
        let mut created = self.create_if_absent(key, bytes.clone()).await?;
        if !created && self.bucket.stats().failures() != failures {
            created = match self.bucket.get(key, None).await {
                Err(error) if error.kind == ErrorKind::Cold => false,
                stored => stored?.is_some_and(|stored| stored.bytes == bytes),
            };
        }
        let taken =
            || JournalError::Occupied(format!("{}/{key} already exists", self.bucket.address()));
        created.then_some(()).ok_or_else(taken)
    }

    /// Writes an object unless it exists. A store without conditional writes, such as Backblaze B2,
    /// is asked first. That is enough for an archive, because the name of a backup determines what
    /// it holds.
    async fn create_if_absent(&self, key: &str, bytes: Bytes) -> Result<bool, Error> {
        if !self.lacks_conditions.load(Ordering::Relaxed) {
            match self.bucket.create(key, bytes.clone()).await {
                Err(error) if error.kind == ErrorKind::Unsupported => {}
                created => return created,
            }
        }

        if self.bucket.exists(key).await? {
            return Ok(false);
        }
        let written = self.bucket.put(key, bytes, Condition::Always).await?;
        if !self.lacks_conditions.swap(true, Ordering::Relaxed) {
            let bucket = self.bucket.address();
            tracing::info!(
                %bucket,
                "the store has no conditional writes; reading before each write"
            );
        }
        Ok(written)
    }

    /// Reads an object. A restore may not have met any new object yet, and so does not know
    /// whether the store misses those. It therefore insists. But a leader asks for one missing
    /// object each second, which must not cost a listing each time.
    async fn find(&self, key: &str) -> Result<Option<Blob>, Error> {
        if *self.missing.lock() == key {
            return self.bucket.get(key, None).await;
        }

        let found = self.bucket.insist(key, None).await?;
        if found.is_none() {
            key.clone_into(&mut self.missing.lock());
        }
        Ok(found)
    }

    async fn read(&self, key: String, range: Range<u64>) -> Result<Option<Pieces>, JournalError> {
        let Some(blob) = self.find(&key).await? else { return Ok(None) };
        if !blob.bytes.starts_with(MANIFEST_MAGIC) {
            return Ok(Some(cut_to(range, 0, stream::once(ready(Ok(blob.bytes))).boxed())));
        }
        let manifest = Manifest::decode(&blob.bytes).ok_or_else(|| self.damaged(&key))?;
        let this = self.clone();
        let read_part = move |number: u64| {
            let this = this.clone();
            let key = manifest.part_key(&key, number);
            let length = manifest.size.saturating_sub(number * PART as u64).min(PART as u64);
            async move {
                let part = this.bucket.insist(&key, None).await?.map(|part| part.bytes);
                part.filter(|part| part.len() as u64 == length).ok_or_else(|| this.damaged(&key))
            }
        };

        let part = PART as u64;
        let first = range.start / part;
        let numbers = first..range.end.div_ceil(part).min(manifest.parts);
        let parts = stream::iter(numbers).map(read_part).buffered(CONCURRENCY).boxed();
        Ok(Some(cut_to(range, first * part, parts)))
    }

    fn damaged(&self, key: &str) -> JournalError {
        JournalError::Damaged(format!("{}/{key} was deleted or modified", self.bucket.address()))
    }

    async fn manifest(&self, key: &str) -> Result<Option<Manifest>, JournalError> {
        let blob = match self.bucket.beginning(key, Manifest::LENGTH as u64).await {
            // An object in a cold storage class must still be listed and deleted. If it has parts,
            // they are then deleted as abandoned ones.
            Err(error) if error.kind == ErrorKind::Cold => None,
            blob => blob?,
        };
        Ok(blob.and_then(|blob| Manifest::decode(&blob.bytes)))
    }

    async fn list_objects(&self) -> Result<Vec<Object>, JournalError> {
        let mut objects = Vec::new();
        self.visit_all(&mut |object| objects.push(object)).await?;
        objects.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(objects)
    }

    async fn visit_all(&self, visit: Visitor<'_>) -> Result<(), JournalError> {
        // A key that has the length of a manifest is one only if there are parts too, and those may
        // come later in the listing.
        let mut undecided = Vec::new();
        let mut large = BTreeSet::new();
        let mut sort = |Object { name: key, size }| {
            if let Some(owner) = Manifest::parse_part_key(&key) {
                large.insert(owner.key.to_owned());
            } else if size == Manifest::LENGTH as u64 {
                undecided.push(key);
            } else if let Some(name) = unescape(&key) {
                visit(Object { name, size });
            }
        };
        self.bucket.scan("", &mut sort).await?;

        for key in undecided {
            let Some(name) = unescape(&key) else { continue };
            let manifest = if large.contains(&key) { self.manifest(&key).await? } else { None };
            visit(Object { name, size: manifest.map_or(Manifest::LENGTH as u64, |it| it.size) });
        }
        Ok(())
    }

    /// Deletes the manifest before its parts, so that no visible object ever lacks one.
    async fn remove(&self, key: String) -> Result<(), JournalError> {
        let manifest = self.manifest(&key).await?;
        self.bucket.delete(&key).await?;
        let Some(manifest) = manifest else { return Ok(()) };
        self.delete_parts(&key, manifest).await
    }

    async fn delete_parts(&self, key: &str, manifest: Manifest) -> Result<(), JournalError> {
        let delete =
            |number| async move { self.bucket.delete(&manifest.part_key(key, number)).await };
        let numbers = stream::iter(0..manifest.parts).map(Ok);
        Ok(numbers.try_for_each_concurrent(CONCURRENCY, delete).await?)
    }

    /// Deletes the parts that interrupted uploads and deletions have left.
    async fn delete_abandoned_parts(&self) -> Result<(), JournalError> {
        let listed = self.bucket.list("").await?;
        let mut uploads = BTreeMap::<_, Vec<&str>>::new();
        for Object { name, .. } in &listed {
            let owner = Manifest::parse_part_key(name);
            if let Some(owner) = owner.filter(|owner| age(owner.upload) > 2 * MAX_UPLOAD_SECONDS) {
                uploads.entry(owner).or_default().push(name);
            }
        }

        // An upload gives up after half that age, so these parts will get no manifest any more.
        // They stay only if the object exists and may be theirs.
        for (PartOwner { key, upload }, parts) in uploads {
            let exists = listed.iter().any(|object| object.name == key);
            if !exists || self.manifest(key).await?.is_some_and(|found| found.upload != upload) {
                for part in parts {
                    self.bucket.delete(part).await?;
                }
            }
        }
        Ok(())
    }
}

impl Objects for BucketObjects {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        self.write(escape(name), pieces).boxed()
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        self.read(escape(name), 0..u64::MAX).boxed()
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        self.read(escape(name), range).boxed()
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        self.list_objects().boxed()
    }

    fn scan<'a>(&'a self, visit: Visitor<'a>) -> BoxFuture<'a, Result<(), JournalError>> {
        self.visit_all(visit).boxed()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        self.remove(escape(name)).boxed()
    }
}

/// Regroups a stream into pieces of [`PART`] bytes. Only the last one is shorter, and none is
/// empty.
fn into_parts(pieces: Pieces) -> Pieces {
    let parts =
        stream::try_unfold((pieces.fuse(), BytesMut::new()), |(mut pieces, mut buffer)| async {
            while buffer.len() < PART
                && let Some(piece) = pieces.try_next().await?
            {
                buffer.extend_from_slice(&piece);
            }
            let part = buffer.split_to(buffer.len().min(PART)).freeze();
            Ok((!part.is_empty()).then_some((part, (pieces, buffer))))
        });
    parts.boxed()
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Seconds since an upload began.
fn age(upload: u128) -> u64 {
    now().saturating_sub((upload >> 64) as u64)
}
