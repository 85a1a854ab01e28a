//! Requests to one prefix of a bucket. They run on this crate's own runtime, so callers may use any
//! executor, and a request or a name lookup that hangs never delays the end of the process.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use address::bucket::Address;
use basics::Backoff;
use bytes::Bytes;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use journal::remote::items::TrimsByLog;
use journal::{Object, Visitor};
use object_store::client::ReqwestConnector;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::{Instant, sleep};

use crate::config::{self, Environment};
use crate::error::{Error, ErrorKind};
use crate::stats::{Operation, Stats};
use crate::store::{Blob, Condition, Page, Store};

/// The least time between two reloads of the credentials.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The time after which [`Bucket::with_retries`] starts no further attempt.
const RETRY_FOR: Duration = Duration::from_secs(10);

/// The pauses between its attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));

/// The reads of an object that a listing shows, before the outcome counts as unknown.
const LISTED_READS: usize = 16;

/// Concurrent deletes of [`Bucket::clear`].
const CONCURRENT_DELETES: usize = 16;

static RUNTIME: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_multi_thread().worker_threads(2).thread_name("bucket").enable_all().build()
});

/// Builds a client from the current credentials.
pub(crate) type Connect = Box<dyn Fn() -> Result<Arc<dyn Store>, String> + Send + Sync>;

/// A prefix of a bucket; keys are relative to it. Clones share the client. Dropping a future
/// cancels its request.
#[derive(Clone)]
pub(crate) struct Bucket {
    shared: Arc<Shared>,
    place: Arc<Place>,
    /// Zero for the journal's requests, because its client decides what may be repeated.
    retry_for: Duration,
}

/// A prefix, and the counters of the requests to it.
struct Place {
    address: Address,
    stats: Stats,
}

/// The client, which all prefixes below the one that was opened share.
struct Shared {
    runtime: Handle,
    connect: Connect,
    store: Mutex<Arc<dyn Store>>,
    /// Locked during a reload, so that all requests that were denied are repeated with its result.
    reload: tokio::sync::Mutex<Reload>,
    has_written: AtomicBool,
    /// By the prefix of each journal.
    trims: TrimsByLog,
}

/// The last attempt to build a client.
struct Reload {
    at: Instant,
    failure: Option<String>,
}

impl Bucket {
    /// Finds the credentials. Sends no request.
    pub(crate) fn open(address: &Address) -> Result<Self, Error> {
        let runtime = RUNTIME.as_ref();
        let runtime = runtime.map_err(|error| {
            Error::new(ErrorKind::Invalid, format!("cannot start threads: {error}"))
        })?;

        let copy = address.clone();
        let env = Environment::of_process();
        let connect = move || config::build(&copy, &env, Arc::new(ReqwestConnector::default()));
        Self::new(address.clone(), runtime.handle(), Box::new(connect))
    }

    pub(crate) fn new(address: Address, runtime: &Handle, connect: Connect) -> Result<Self, Error> {
        let store = connect().map_err(|why| Error::new(ErrorKind::Invalid, why))?;
        let shared = Shared {
            runtime: runtime.clone(),
            connect,
            store: Mutex::new(store),
            reload: tokio::sync::Mutex::new(Reload { at: Instant::now(), failure: None }),
            has_written: AtomicBool::new(false),
            trims: TrimsByLog::default(),
        };
        let place = Arc::new(Place { address, stats: Stats::default() });
        Ok(Self { shared: Arc::new(shared), place, retry_for: Duration::ZERO })
    }

    /// The prefix one level below this one, with the same client and counters of its own.
    pub(crate) fn join(&self, segment: &str) -> Self {
        let place = Place { address: self.address().join(segment), stats: Stats::default() };
        Self { place: Arc::new(place), ..self.clone() }
    }

    /// A handle that repeats requests after transient failures. A repeated write may fail its own
    /// condition.
    pub(crate) fn with_retries(&self) -> Self {
        Self { retry_for: RETRY_FOR, ..self.clone() }
    }

    pub(crate) fn address(&self) -> &Address {
        &self.place.address
    }

    pub(crate) fn trims(&self) -> &TrimsByLog {
        &self.shared.trims
    }

    pub(crate) fn stats(&self) -> &Stats {
        &self.place.stats
    }

    pub(crate) fn store_name(&self) -> String {
        self.store().name()
    }

    /// See [`Store::is_receiving`].
    pub(crate) fn is_receiving(&self) -> bool {
        self.store().is_receiving()
    }

    /// See [`Store::may_miss`].
    pub(crate) fn may_miss(&self) -> bool {
        self.store().may_miss()
    }

    fn store(&self) -> Arc<dyn Store> {
        Arc::clone(&self.shared.store.lock())
    }

    /// Writes an object; false if the condition does not hold.
    pub(crate) async fn put(
        &self,
        key: &str,
        bytes: Bytes,
        only_if: Condition,
    ) -> Result<bool, Error> {
        let request = move |store: Arc<dyn Store>, key: String| {
            let bytes = bytes.clone();
            let only_if = only_if.clone();
            async move {
                let written = store.put(&key, bytes, only_if.clone()).await;
                written.map_err(|error| failed_write(error, &only_if))
            }
        };
        let written = self.send(Operation::Put, key, request).await?.is_some();

        if written && !self.shared.has_written.swap(true, Ordering::Relaxed) {
            self.shared.runtime.spawn(report_lifecycle(self.store(), self.address().clone()));
        }
        Ok(written)
    }

    /// Creates an object; false if it exists.
    ///
    /// Callers take an existing object for a stored one, so that is confirmed by a read. A proxy or
    /// a policy can answer 412 too.
    pub(crate) async fn create(&self, key: &str, bytes: Bytes) -> Result<bool, Error> {
        let refusal = match self.put(key, bytes, Condition::Absent).await {
            Ok(true) => return Ok(true),
            Ok(false) => {
                let address = self.address();
                let why = format!(
                    "cannot put {address}/{key}: the store says that the object exists, but does \
                     not return it"
                );
                Error::new(ErrorKind::Unknown, why)
            }
            Err(error) if basics::planted("refused-put-counts") && error.not_found.is_some() => {
                return Ok(false);
            }
            // A store may check the lock of an existing object before the condition.
            Err(error) if error.kind == ErrorKind::Locked => error,
            Err(error) => return Err(error),
        };

        if self.exists(key).await? {
            return Ok(false);
        }
        self.stats().count_failure();
        Err(refusal)
    }

    /// Returns true if the object exists, even if it cannot be read now.
    pub(crate) async fn exists(&self, key: &str) -> Result<bool, Error> {
        match self.beginning(key, 1).await {
            Err(error) if error.kind == ErrorKind::Cold => Ok(true),
            found => Ok(found?.is_some()),
        }
    }

    /// Reads the first `limit` bytes of an object that may be empty. The result can be longer.
    pub(crate) async fn beginning(&self, key: &str, limit: u64) -> Result<Option<Blob>, Error> {
        match self.get(key, Some(limit)).await {
            // Stores reject a range of an empty object, and not all in the same way.
            Err(error) if error.kind != ErrorKind::Cold => self.get(key, None).await,
            found => found,
        }
    }

    /// Reads an object, or its first `limit` bytes. While the store is known to miss new objects,
    /// this [insists](Self::insist).
    pub(crate) async fn get(&self, key: &str, limit: Option<u64>) -> Result<Option<Blob>, Error> {
        if self.may_miss() { self.insist(key, limit).await } else { self.glance(key, limit).await }
    }

    /// As [`Self::get`] with a single request, for a caller to whom a wrong `None` does no harm.
    pub(crate) async fn glance(
        &self,
        key: &str,
        limit: Option<u64>,
    ) -> Result<Option<Blob>, Error> {
        self.send(
            Operation::Get,
            key,
            move |store, key| async move { store.get(&key, limit).await },
        )
        .await
    }

    /// The objects directly in `folder`, by their names within it. What follows its last slash is a
    /// beginning that those names must have, and is left out of them too.
    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<Object>, Error> {
        let mut objects = Vec::new();
        self.scan(folder, &mut |object| objects.push(object)).await?;
        Ok(objects)
    }

    /// As [`Self::list`], with one page in memory at a time.
    pub(crate) async fn scan(&self, folder: &str, visit: Visitor<'_>) -> Result<(), Error> {
        let mut token = None;
        loop {
            let page = self.list_page(folder, token).await?;
            page.objects.into_iter().for_each(&mut *visit);
            token = page.next;
            if token.is_none() {
                return Ok(());
            }
        }
    }

    async fn list_page(&self, folder: &str, token: Option<String>) -> Result<Page, Error> {
        let request = move |store: Arc<dyn Store>, prefix: String| {
            let token = token.clone();
            async move {
                let relative = |Object { name, size }| {
                    Some(Object { name: name.strip_prefix(&prefix)?.to_owned(), size })
                };
                let page = store.list_page(&prefix, token).await;
                let page = page.map_err(|error| match error.kind {
                    // A prefix without objects has an empty listing. Taking this for one would hide
                    // every backup.
                    ErrorKind::NoKey => misplaced(error),
                    _ => error,
                })?;
                let objects = page.objects.into_iter().filter_map(relative).collect();
                Ok(Page { objects, next: page.next })
            }
        };
        Ok(self.send(Operation::List, folder, request).await?.unwrap_or_default())
    }

    /// Reads an object, and reports it as missing only if a listing lacks it too.
    pub(crate) async fn insist(
        &self,
        key: &str,
        limit: Option<u64>,
    ) -> Result<Option<Blob>, Error> {
        let listing = |store: Arc<dyn Store>, key: String| async move { store.lists(&key).await };
        for _ in 0..LISTED_READS {
            if let Some(blob) = self.glance(key, limit).await? {
                return Ok(Some(blob));
            }
            if self.send(Operation::List, key, listing).await? != Some(true) {
                return Ok(None);
            }
        }
        let why = format!("the store lists {}/{key} and does not return it", self.address());
        Err(Error::new(ErrorKind::Unknown, why))
    }

    /// Deletes an object if it exists.
    pub(crate) async fn delete(&self, key: &str) -> Result<(), Error> {
        let request = |store: Arc<dyn Store>, key: String| async move { store.delete(&key).await };
        self.send(Operation::Delete, key, request).await.map(drop)
    }

    /// Deletes the objects of all levels below the prefix.
    pub(crate) async fn clear(&self) -> Result<(), Error> {
        let request =
            |store: Arc<dyn Store>, prefix: String| async move { store.list_deep(&prefix).await };
        let listed = self.send(Operation::List, "", request).await?.unwrap_or_default();

        let delete = |object: Object| async move {
            match object.name.strip_prefix(&self.address().prefix) {
                Some(key) => self.delete(key).await,
                None => Ok(()),
            }
        };
        stream::iter(listed).map(delete).buffer_unordered(CONCURRENT_DELETES).try_collect().await
    }

    /// Runs `request` with the full key. `None` if the key does not exist, or the condition of a
    /// write fails.
    async fn send<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send>(
        &self,
        operation: Operation,
        key: &str,
        request: impl Fn(Arc<dyn Store>, String) -> F + Send + Sync + 'static,
    ) -> Result<Option<T>, Error> {
        let this = self.clone();
        let full_key = format!("{}{key}", self.address().prefix);
        let work =
            async move { this.attempts(operation, |store| request(store, full_key.clone())).await };
        let (task, result) = work.remote_handle();
        self.shared.runtime.spawn(task);

        result.await.map_err(|error| {
            let place = match error.kind {
                ErrorKind::Cold | ErrorKind::Locked => format!("{}/{key}", self.address()),
                _ => format!("in {}", self.address()),
            };
            error.reworded(|message| format!("cannot {} {place}: {message}", operation.name()))
        })
    }

    /// Sends a request until it succeeds or may not be repeated.
    async fn attempts<T, F: Future<Output = Result<T, Error>>>(
        &self,
        operation: Operation,
        request: impl Fn(Arc<dyn Store>) -> F,
    ) -> Result<Option<T>, Error> {
        let began = Instant::now();
        let mut backoff = BACKOFF;
        let mut reloaded = false;
        loop {
            self.stats().count_request(operation);
            let error = match request(self.store()).await {
                Ok(response) => return Ok(Some(response)),
                Err(error) => error,
            };

            // Only these pairs are answers. A 404 to a create, for example, says nothing about the
            // object, and taking it for "exists" would count an object as stored that is not.
            if matches!(
                (error.kind, operation),
                (ErrorKind::NoKey, Operation::Get | Operation::Delete)
                    | (ErrorKind::Condition, Operation::Put)
            ) {
                return Ok(None);
            }

            self.stats().count_failure();
            if error.kind == ErrorKind::Denied && !reloaded {
                // A denied request had no effect, so even a handle without retries repeats it.
                if let Err(why) = self.reload_credentials().await {
                    return Err(error.because(&why));
                }
                reloaded = true;
            } else if error.is_transient() && began.elapsed() + backoff.peek() < self.retry_for {
                sleep(backoff.next_pause()).await;
            } else {
                return Err(error);
            }
        }
    }

    /// Rebuilds the client, so that a replaced credentials file takes effect without a restart.
    ///
    /// The old client stays unless the new one has credentials: one request may lack a permission
    /// while the old credentials are valid for all others.
    async fn reload_credentials(&self) -> Result<(), String> {
        let mut last = self.shared.reload.lock().await;
        if last.at.elapsed() >= RELOAD_INTERVAL {
            // Set first, because the caller may give up during the reload.
            last.at = Instant::now();
            let reloaded = async {
                let store = (self.shared.connect)()?;
                store.authenticate().await.map_err(|error| error.message)?;
                *self.shared.store.lock() = store;
                Ok(())
            };
            last.failure = reloaded.await.err();
            last.at = Instant::now();
        }
        last.failure.clone().map_or(Ok(()), Err)
    }
}

/// Leaves [`ErrorKind::Condition`] only to the responses that say that `condition` does not hold.
fn failed_write(error: Error, condition: &Condition) -> Error {
    match (error.kind, condition) {
        // S3 answers 404, not 412, if the object whose version is required has been deleted.
        (ErrorKind::NoKey, Condition::Version(_)) => Error { kind: ErrorKind::Condition, ..error },
        (ErrorKind::NoKey, _) | (ErrorKind::Condition, Condition::Always) => misplaced(error),
        _ => error,
    }
}

/// The failure for a response that would be no failure of another request.
fn misplaced(error: Error) -> Error {
    let why = format!("the store refused the request with an answer that does not fit it: {error}");
    Error { kind: ErrorKind::Invalid, message: why, ..error }
}

/// Warns of the settings under which a bucket loses data or grows without limit.
async fn report_lifecycle(store: Arc<dyn Store>, bucket: Address) {
    let lifecycle = store.lifecycle().await;
    if lifecycle.keeps_versions {
        tracing::warn!(
            %bucket,
            "the bucket keeps deleted objects as old versions: it grows without limit unless a \
             lifecycle rule expires noncurrent versions \
             (docs/deploy/backends.md#lifecycle-rules-and-versions)"
        );
    }
    if lifecycle.expires_objects {
        tracing::warn!(
            %bucket,
            "a lifecycle rule of the bucket will delete objects that are still needed: let it \
             expire only noncurrent versions \
             (docs/deploy/backends.md#lifecycle-rules-and-versions)"
        );
    }
}
