//! One client for the journals or archives of many stores, each below a prefix of its own.

use std::time::Duration;

use address::bucket::Address;
use boxed::boxed;
use journal::remote::items::ItemOptions;
use journal::{FailureSignal, JournalError};

use crate::bucket::Bucket;
use crate::error::Error;
use crate::journal::{BucketJournal, LOG, options, wait_for_store};
use crate::objects::BucketObjects;
use crate::probe;

/// A prefix of a bucket. Those that are made from it share its connections and credentials.
#[derive(Clone)]
pub struct Prefix(pub(crate) Bucket);

impl Prefix {
    /// Finds the credentials. Sends no request.
    ///
    /// # Errors
    /// [`JournalError::Occupied`] if credentials are missing or a setting is invalid.
    pub fn open(address: &Address) -> Result<Self, JournalError> {
        Ok(Self(Bucket::open(address).map_err(Error::at_open)?))
    }

    /// The prefix one level below this one, as in [`Address::join`].
    #[must_use]
    pub fn join(&self, segment: &str) -> Self {
        Self(self.0.join(segment))
    }

    /// Tests that the store is safe for journals. Waits up to `patience` for one that does not
    /// answer.
    ///
    /// # Errors
    /// If the bucket is unreachable, missing, full or not permitted, or ignores conditions.
    #[boxed]
    pub async fn probe(&self, patience: Duration) -> Result<(), JournalError> {
        match wait_for_store(&self.0, "~probe", patience).await {
            Err(error) if error.is_transient() => Err(error.at_open()),
            // The check meets any other error again, and knows better which right is missing.
            _ => probe::check(&self.0).await.map_err(Error::at_open),
        }
    }

    /// As [`BucketJournal::open_for`], in a store that has passed [`Prefix::probe`]. While the
    /// journal is idle, it sends no request of its own accord.
    ///
    /// # Errors
    /// If the bucket is unreachable, or holds a damaged journal or that of another cluster.
    #[boxed]
    pub async fn journal(
        &self,
        cluster: &str,
        failure: FailureSignal,
    ) -> Result<BucketJournal, JournalError> {
        let trims = self.0.trims().of(&self.0.address().prefix);
        let options = ItemOptions { removes_on_demand: true, trims, ..options(cluster) };
        BucketJournal::open_probed(self.0.clone(), options, failure).await
    }

    /// Deletes what [`Prefix::journal`] has stored, and leaves an archive beside it alone.
    ///
    /// # Errors
    /// As [`Prefix::erase`].
    #[boxed]
    pub async fn erase_journal(&self) -> Result<(), JournalError> {
        self.0.trims().forget(&self.0.address().prefix);
        self.join(LOG).erase().await
    }

    /// The objects directly below the prefix.
    #[must_use]
    pub fn objects(&self) -> BucketObjects {
        BucketObjects::new(&self.0)
    }

    /// Deletes everything below the prefix. Can be repeated.
    ///
    /// # Errors
    /// If the bucket is unreachable, or refuses to delete an object.
    #[boxed]
    pub async fn erase(&self) -> Result<(), JournalError> {
        Ok(self.0.with_retries().clear().await?)
    }
}
