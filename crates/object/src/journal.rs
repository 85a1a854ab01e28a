//! Opens the journal in a bucket: the checks at the start, then the shared client over
//! [`BucketItems`].

use std::sync::Arc;
use std::time::Duration;

use address::bucket::Address;
use boxed::boxed;
use futures::future::join;
use journal::remote::items::{
    Beginning, ItemBackend, ItemOptions, ItemSizes, Items, Layout, Purpose,
};
use journal::remote::{Client, Failure, Options, Remote};
use journal::{FailureSignal, JournalError};
use tokio::time::{Instant, sleep, timeout};

use crate::bucket::Bucket;
use crate::error::{Error, ErrorKind};
use crate::items::{BucketItems, key};
use crate::probe;
use crate::stats::Stats;

/// The folder of the journal. It does not depend on the cluster, so a second cluster on the same
/// prefix is refused.
pub(crate) const LOG: &str = "journal";

/// The most bytes of an entry or a checkpoint in one object.
pub(crate) const OBJECT_SIZE: usize = 4 << 20;

/// The time that the start of a member waits for a store that does not answer.
pub const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The limit of each attempt in that time, and the pause after it.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const START_PAUSE: Duration = Duration::from_secs(1);

/// The journal and the shared checkpoints of one cluster, below a prefix of a bucket.
pub struct BucketJournal {
    bucket: Bucket,
    client: Client,
}

impl std::fmt::Debug for BucketJournal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "BucketJournal({})", self.bucket.address())
    }
}

pub(crate) fn options(cluster: &str) -> ItemOptions {
    let sizes = ItemSizes { inline: OBJECT_SIZE, chunk: OBJECT_SIZE };
    ItemOptions::new(LOG.to_owned(), cluster.to_owned(), sizes)
}

impl BucketJournal {
    /// Opens the journal of `cluster`, or creates it. Waits up to a minute for a store that does
    /// not answer.
    ///
    /// # Errors
    /// If the bucket is unreachable, missing, full or not permitted, ignores conditions, or holds a
    /// damaged journal or that of another cluster. The journal is unchanged then.
    pub async fn open(address: &Address, cluster: &str) -> Result<Self, JournalError> {
        Self::open_for(address, cluster, FailureSignal::default()).await
    }

    /// As [`open`](Self::open), for a store that stops if one of the journal's tasks panics.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    #[boxed]
    pub async fn open_for(
        address: &Address,
        cluster: &str,
        failure: FailureSignal,
    ) -> Result<Self, JournalError> {
        let bucket = Bucket::open(address).map_err(Error::at_open)?;
        Self::open_in(bucket, options(cluster), failure).await
    }

    /// True if a journal was ever opened at this address. Unlike opening, it does not reserve the
    /// prefix for a cluster.
    ///
    /// # Errors
    /// As [`BucketJournal::open_for`].
    #[boxed]
    pub async fn exists(address: &Address) -> Result<bool, JournalError> {
        let bucket = Bucket::open(address).map_err(Error::at_open)?;
        let beginning = Layout::new(LOG).map_err(Failure::into_journal)?.beginning();
        wait_for_store(&bucket, &key(&beginning), START_TIMEOUT).await.map_err(Error::at_open)?;

        Ok(bucket.with_retries().insist(&key(&beginning), None).await?.is_some())
    }

    pub(crate) async fn open_in(
        bucket: Bucket,
        options: ItemOptions,
        failure: FailureSignal,
    ) -> Result<Self, JournalError> {
        let layout = Layout::new(LOG).map_err(Failure::into_journal)?;
        let retrying = BucketItems::new(bucket.with_retries());
        wait_for_store(&bucket, &key(&layout.beginning()), START_TIMEOUT)
            .await
            .map_err(Error::at_open)?;
        let exists = check_owner(&retrying, &layout, &options.cluster).await;
        if !exists.map_err(Failure::into_journal)? {
            probe::check(&bucket).await.map_err(Error::at_open)?;
            return Self::open_probed(bucket, options, failure).await;
        }

        // Opening a journal that exists only reads, so it need not wait for the probe.
        let opening = Self::open_probed(bucket.clone(), options, failure);
        let (probed, opened) = join(probe::check(&bucket), opening).await;
        probed.map_err(Error::at_open)?;
        opened
    }

    /// Opens the journal in a store that has passed [`probe::check`].
    pub(crate) async fn open_probed(
        bucket: Bucket,
        options: ItemOptions,
        failure: FailureSignal,
    ) -> Result<Self, JournalError> {
        let client_options = Options { deadline: options.deadline, appends_from: None, failure };
        let backend = ItemBackend::open(Arc::new(BucketItems::new(bucket.clone())), options).await;
        let backend = Arc::new(backend.map_err(Failure::into_journal)?);
        let stats = Arc::clone(&bucket.stats().client);
        let client =
            Client::open(Arc::<ItemBackend>::clone(&backend), stats, client_options).await?;
        backend.check_no_gap().await.map_err(|failure| match failure.into_journal() {
            JournalError::Damaged(why) => {
                JournalError::Damaged(format!("{}/{why}", bucket.address()))
            }
            other => other,
        })?;
        Ok(Self { bucket, client })
    }

    /// The host and the product name of the store.
    #[must_use]
    pub fn store_name(&self) -> String {
        self.bucket.store_name()
    }

    /// Counters for `/metrics`.
    #[must_use]
    pub fn stats(&self) -> &Stats {
        self.bucket.stats()
    }
}

impl Remote for BucketJournal {
    fn client(&self) -> &Client {
        &self.client
    }
}

/// Reads `key` until the store answers, whether or not the object exists.
pub(crate) async fn wait_for_store(
    bucket: &Bucket,
    key: &str,
    patience: Duration,
) -> Result<(), Error> {
    let began = Instant::now();
    loop {
        let late = |_| {
            Err(Error::new(ErrorKind::Unknown, "the store does not answer: check the endpoint"))
        };
        match timeout(ATTEMPT_TIMEOUT, bucket.get(key, None)).await.unwrap_or_else(late) {
            Err(error) if error.is_transient() && began.elapsed() < patience => {
                tracing::warn!(%error, "waiting for the bucket of the journal");
                sleep(START_PAUSE).await;
            }
            result => return result.map(drop),
        }
    }
}

/// Refuses the journal of another cluster before the probe writes beside it. Returns false if
/// there is no journal.
async fn check_owner(items: &BucketItems, layout: &Layout, cluster: &str) -> Result<bool, Failure> {
    let Some(item) = items.get(Purpose::Tail, layout.beginning()).await? else { return Ok(false) };
    Beginning::read(&item, cluster).map(|_| true)
}
