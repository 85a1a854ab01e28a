//! Keeps requests going while temporary credentials cannot be renewed.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use object_store::CredentialProvider;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::error::Error;

/// Requests wait this long for a renewal, which is less than the journal waits for a request.
const WAIT: Duration = Duration::from_secs(1);

/// The pause after a failed renewal.
const PAUSE: Duration = Duration::from_secs(5);

type Source<T> = Arc<dyn CredentialProvider<Credential = T>>;

/// Returns the last credentials of a source when it fails or is slow.
///
/// The library's sources renew credentials some minutes before they expire, but they fail or delay
/// every request until the renewal succeeds. They do not tell the time of expiry, so the store
/// decides whether the old credentials are still valid.
pub(crate) struct Renewing<T> {
    source: Source<T>,
    /// `None` until the source has succeeded once.
    held: Mutex<Option<Held<T>>>,
}

struct Held<T> {
    credentials: Arc<T>,
    renewal: Option<Renewal<T>>,
    /// The source is not asked before this time.
    paused_until: Instant,
}

/// A renewal runs in a task of its own, so that it finishes although no request waits for it that
/// long.
struct Renewal<T> {
    task: JoinHandle<object_store::Result<Arc<T>>>,
    wait_until: Instant,
}

impl<T: Send + Sync + 'static> Renewing<T> {
    pub(crate) fn around(source: &Source<T>) -> Source<T> {
        Arc::new(Self { source: Arc::clone(source), held: Mutex::new(None) })
    }
}

impl<T> fmt::Debug for Renewing<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Renewing")
    }
}

#[async_trait]
impl<T: Send + Sync + 'static> CredentialProvider for Renewing<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let mut held = self.held.lock().await;
        if let Some(held) = &mut *held {
            held.renew(&self.source).await;
            return Ok(Arc::clone(&held.credentials));
        }

        let first = self.source.get_credential().await?;
        let credentials = Arc::clone(&first);
        *held = Some(Held { credentials, renewal: None, paused_until: Instant::now() });
        Ok(first)
    }
}

impl<T: Send + Sync + 'static> Held<T> {
    async fn renew(&mut self, source: &Source<T>) {
        if self.renewal.is_none() && Instant::now() >= self.paused_until {
            let source = Arc::clone(source);
            let mut asking = async move { source.get_credential().await }.boxed();
            // Nearly always the source answers from its cache.
            if let Some(outcome) = (&mut asking).now_or_never() {
                return self.adopt(outcome);
            }
            let task = tokio::spawn(asking);
            self.renewal = Some(Renewal { task, wait_until: Instant::now() + WAIT });
        }

        if let Some(renewal) = &mut self.renewal
            && let Ok(joined) = timeout_at(renewal.wait_until, &mut renewal.task).await
        {
            self.renewal = None;
            self.adopt(joined.unwrap_or_else(|source| Err(source.into())));
        }
    }

    fn adopt(&mut self, outcome: object_store::Result<Arc<T>>) {
        match outcome {
            Ok(credentials) => self.credentials = credentials,
            Err(error) => {
                let error = Error::from(error);
                tracing::warn!(%error, "cannot renew the bucket's credentials; using the old ones");
                self.paused_until = Instant::now() + PAUSE;
            }
        }
    }
}
