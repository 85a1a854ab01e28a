//! Requests to one prefix of a bucket. They run on this crate's own runtime, so callers may use any executor, and a
//! request or a name lookup that hangs never delays the end of the process.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use journal::Object;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::{Instant, sleep};

use crate::address::Address;
use crate::config::{self, Environment};
use crate::error::{Error, Kind};
use crate::stats::{Operation, Stats};
use crate::store::{Blob, Condition, Store};

/// The least time between two reloads of the credentials.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The time after which [`Bucket::with_retries`] starts no further attempt, and the pauses between attempts.
const RETRY_FOR: Duration = Duration::from_secs(10);
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(1);

static RUNTIME: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_multi_thread().worker_threads(2).thread_name("bucket").enable_all().build()
});

/// Builds a client from the current credentials.
pub(crate) type Connect = Box<dyn Fn() -> Result<Arc<dyn Store>, String> + Send + Sync>;

/// A prefix of a bucket; keys are relative to it. Clones share the client. Dropping a future cancels its request.
#[derive(Clone)]
pub(crate) struct Bucket {
    shared: Arc<Shared>,
    retry_for: Duration,
}

struct Shared {
    address: Address,
    runtime: Handle,
    connect: Connect,
    /// The client, and when it was built.
    store: Mutex<(Arc<dyn Store>, Instant)>,
    stats: Stats,
}

impl Bucket {
    /// Finds the credentials. Sends no request.
    pub(crate) fn open(address: &Address) -> Result<Self, Error> {
        let runtime = RUNTIME.as_ref();
        let runtime = runtime
            .map_err(|error| Error::new(Kind::Invalid, format!("cannot start threads: {error}")))?;
        let (copy, env) = (address.clone(), Environment::of_process());
        Self::new(address.clone(), runtime.handle(), Box::new(move || config::build(&copy, &env)))
    }

    pub(crate) fn new(address: Address, runtime: &Handle, connect: Connect) -> Result<Self, Error> {
        let store = connect().map_err(|why| Error::new(Kind::Invalid, why))?;
        let (store, runtime) = (Mutex::new((store, Instant::now())), runtime.clone());
        let shared = Shared { address, runtime, connect, store, stats: Stats::default() };
        Ok(Self { shared: Arc::new(shared), retry_for: Duration::ZERO })
    }

    /// A handle that repeats requests after transient failures. A repeated write may fail its own condition.
    pub(crate) fn with_retries(&self) -> Self {
        Self { retry_for: RETRY_FOR, ..self.clone() }
    }

    pub(crate) fn address(&self) -> &Address {
        &self.shared.address
    }

    pub(crate) fn stats(&self) -> &Stats {
        &self.shared.stats
    }

    pub(crate) fn store_name(&self) -> String {
        self.shared.store.lock().0.name()
    }

    /// Writes an object; false if the condition does not hold.
    pub(crate) async fn put(
        &self,
        key: &str,
        bytes: Bytes,
        only_if: Condition,
    ) -> Result<bool, Error> {
        let request = move |store: Arc<dyn Store>, key: String| {
            let (bytes, only_if) = (bytes.clone(), only_if.clone());
            async move { store.put(&key, bytes, only_if).await }
        };
        Ok(self.send(Operation::Put, key, request).await?.is_some())
    }

    /// Reads an object, or its first `limit` bytes.
    pub(crate) async fn get(&self, key: &str, limit: Option<u64>) -> Result<Option<Blob>, Error> {
        self.send(
            Operation::Get,
            key,
            move |store, key| async move { store.get(&key, limit).await },
        )
        .await
    }

    /// The objects directly in `folder`, which is empty or ends with a slash, by their names within it.
    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<Object>, Error> {
        let request = |store: Arc<dyn Store>, prefix: String| async move {
            let relative = |Object { name, size }| {
                Some(Object { name: name.strip_prefix(&prefix)?.to_owned(), size })
            };
            Ok(store.list(&prefix).await?.into_iter().filter_map(relative).collect::<Vec<_>>())
        };
        Ok(self.send(Operation::List, folder, request).await?.unwrap_or_default())
    }

    /// Deletes an object if it exists.
    pub(crate) async fn delete(&self, key: &str) -> Result<(), Error> {
        let request = |store: Arc<dyn Store>, key: String| async move { store.delete(&key).await };
        self.send(Operation::Delete, key, request).await.map(drop)
    }

    /// Runs `request` with the full key. `None` if the key does not exist, or the condition of a write fails.
    async fn send<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send>(
        &self,
        operation: Operation,
        key: &str,
        request: impl Fn(Arc<dyn Store>, String) -> F + Send + Sync + 'static,
    ) -> Result<Option<T>, Error> {
        let (this, key) = (self.clone(), format!("{}{key}", self.address().prefix));
        let work =
            async move { this.attempts(operation, |store| request(store, key.clone())).await };
        let (task, result) = work.remote_handle();
        self.shared.runtime.spawn(task);
        result.await.map_err(|Error { kind, message }| {
            Error::new(
                kind,
                format!("cannot {} in {}: {message}", operation.name(), self.address()),
            )
        })
    }

    async fn attempts<T, F: Future<Output = Result<T, Error>>>(
        &self,
        operation: Operation,
        request: impl Fn(Arc<dyn Store>) -> F,
    ) -> Result<Option<T>, Error> {
        let (began, mut pause, mut reloaded) = (Instant::now(), FIRST_PAUSE, false);
        loop {
            self.stats().count_request(operation);
            let store = Arc::clone(&self.shared.store.lock().0);
            let error = match request(store).await {
                Ok(response) => return Ok(Some(response)),
                Err(error) => error,
            };
            if matches!(
                (error.kind, operation),
                (Kind::NoKey, _) | (Kind::Condition, Operation::Put)
            ) {
                return Ok(None);
            }
            self.stats().count_failure();
            if error.kind == Kind::Denied && !reloaded {
                self.reload_credentials();
                reloaded = true;
            } else if error.is_transient() && began.elapsed() + pause < self.retry_for {
                sleep(pause).await;
                pause = (pause * 2).min(MAX_PAUSE);
            } else {
                return Err(error);
            }
        }
    }

    /// Rebuilds the client, so that a replaced credentials file takes effect without a restart.
    fn reload_credentials(&self) {
        let mut current = self.shared.store.lock();
        if current.1.elapsed() < RELOAD_INTERVAL {
            return;
        }
        match (self.shared.connect)() {
            Ok(store) => current.0 = store,
            Err(error) => tracing::warn!(error, "cannot reload the credentials of the bucket"),
        }
        current.1 = Instant::now();
    }
}
