//! One connection to a container for the journals of many logs.

use std::sync::Arc;

use address::cosmos::Address;
use boxed::boxed;
use journal::remote;
use journal::remote::items::{Layout, TrimsByLog};

use crate::container::Container;
use crate::failure::Failure;
use crate::journal::{CosmosJournal, Options};
use crate::open::connect;
use crate::stats::Stats;

/// A container whose logs share the connections, the periodic reload of the account's settings, and
/// the allowance for background work.
#[derive(Clone)]
pub struct CosmosClient {
    pub(crate) container: Arc<dyn Container>,
    pub(crate) stats: Arc<Stats>,
    pub(crate) trims: Arc<TrimsByLog>,
}

/// Whose requests and request units a journal's [`Stats`] have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Charges {
    /// They have those of all logs. Give this to one journal only.
    OfAllLogs,
    /// They have its own, and tell nothing about the other logs.
    Own,
}

impl CosmosClient {
    /// Connects, and opens no log. A panic of the client's task is reported to `options.failure`.
    ///
    /// # Errors
    /// As [`CosmosJournal::open`].
    #[boxed]
    pub async fn open(address: &Address, options: &Options) -> Result<Self, Failure> {
        let stats = Arc::<Stats>::default();
        let wire = Arc::new(connect(address, options.patience(), &stats).await?);
        let reload = wire.reload_periodically();
        tokio::spawn(options.failure.guard_task("the reload of the Cosmos DB account", reload));
        Ok(Self { container: wire, stats, trims: Arc::default() })
    }

    /// Opens or creates a log. While it is idle, it sends no request of its own accord.
    ///
    /// # Errors
    /// On a timeout, or if an operator must act first; the text says how.
    #[boxed]
    pub async fn journal(
        &self,
        options: Options,
        charges: Charges,
    ) -> Result<CosmosJournal, Failure> {
        let stats = match charges {
            Charges::OfAllLogs => Arc::clone(&self.stats),
            Charges::Own => self.container.stats_of(&Layout::new(&options.log)?),
        };
        let trims = self.trims.of(&options.log);
        let options = Options { removes_on_demand: true, trims, ..options };
        CosmosJournal::over(Arc::clone(&self.container), stats, options).await
    }

    /// Deletes a log with its objects. Can be repeated.
    ///
    /// # Errors
    /// If the service does not answer.
    #[boxed]
    pub async fn erase(&self, log: &str) -> Result<(), Failure> {
        self.trims.forget(log);
        Ok(remote::items::erase(&*self.container, log).await?)
    }
}
