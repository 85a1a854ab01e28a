//! The journal: the shared client over the items of a container.

use std::sync::Arc;
use std::time::Duration;

use address::cosmos::Address;
use boxed::boxed;
use journal::FailureSignal;
use journal::remote::items::{ItemBackend, ItemOptions, ItemSizes, Items, Trims};
use journal::remote::{Client, Remote};
use tokio::runtime::Handle;

use crate::container::Container;
use crate::failure::Failure;
use crate::guarantee::Guarantee;
use crate::open::{Patience, connect};
use crate::stats::Stats;
use crate::throughput::Throughput;

/// The longest body of an item: base64 of it, and the rest, stay below the service's 2 MB.
const INLINE: usize = 1_400_000;

/// Bytes of a chunk: in base64 an item of it stays below 512 KB, beyond which the service charges
/// half as much again for each byte, see
/// <https://learn.microsoft.com/azure/cosmos-db/understand-request-unit-consumption>.
const CHUNK: usize = 360 << 10;

/// The settings of the journal besides its address.
#[derive(Clone, Debug)]
pub struct Options {
    /// The log's name; many logs share one container. The cluster's token.
    pub log: String,
    /// Identifies the owning cluster. The log of another cluster is refused.
    pub cluster: String,
    /// The time limit for a response, and for the retries of an idempotent request.
    pub deadline: Duration,
    /// For how long an account that is unavailable is waited for.
    pub open_timeout: Duration,
    /// The runtime of the append task. The caller's own avoids waking another thread. `None` means
    /// the runtime on which the journal is opened.
    pub appends_from: Option<Handle>,
    /// Receives a panic of the journal's tasks.
    pub failure: FailureSignal,
    /// See [`ItemOptions::removes_on_demand`].
    pub removes_on_demand: bool,
    /// See [`ItemOptions::trims`].
    pub trims: Trims,
    /// See [`ItemOptions::removed_after`].
    #[doc(hidden)]
    pub removed_after: Duration,
    /// See [`ItemOptions::remove_every`].
    #[doc(hidden)]
    pub remove_every: Duration,
}

impl Options {
    pub(crate) const fn patience(&self) -> Patience {
        Patience { deadline: self.deadline, open_timeout: self.open_timeout }
    }
}

impl Default for Options {
    fn default() -> Self {
        let sizes = ItemSizes { inline: INLINE, chunk: CHUNK };
        let items = ItemOptions::new("etcd-cluster".into(), String::new(), sizes);
        Self {
            log: items.log,
            cluster: items.cluster,
            deadline: items.deadline,
            open_timeout: Duration::from_secs(60),
            appends_from: None,
            failure: FailureSignal::default(),
            removes_on_demand: items.removes_on_demand,
            trims: items.trims,
            removed_after: items.removed_after,
            remove_every: items.remove_every,
        }
    }
}

/// A journal in a container of Azure Cosmos DB.
pub struct CosmosJournal {
    pub(crate) container: Arc<dyn Container>,
    client: Client,
    stats: Arc<Stats>,
}

impl std::fmt::Debug for CosmosJournal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CosmosJournal").field("client", &self.client).finish_non_exhaustive()
    }
}

impl CosmosJournal {
    /// Opens or creates a log. Waits up to a minute for an account that is unavailable or changing
    /// its write region.
    ///
    /// # Errors
    /// On a timeout, if the account or container is unsafe, or if an operator must act first; the
    /// text says how.
    #[boxed]
    pub async fn open(address: Address, options: Options) -> Result<Self, Failure> {
        let stats = Arc::<Stats>::default();
        let wire = Arc::new(connect(&address, options.patience(), &stats).await?);
        let reload = wire.reload_periodically();
        tokio::spawn(options.failure.guard_task("the reload of the Cosmos DB account", reload));
        Self::over(wire, stats, options).await
    }

    /// The guarantee of the account's last known settings.
    #[must_use]
    pub fn guarantee(&self) -> Guarantee {
        self.container.guarantee()
    }

    /// The last known provisioned throughput.
    #[must_use]
    pub fn throughput(&self) -> Throughput {
        self.container.throughput()
    }

    /// Opens or creates a log in a container.
    ///
    /// # Errors
    /// On a timeout, or if an operator must act first; the text says how.
    pub(crate) async fn over(
        container: Arc<dyn Container>,
        stats: Arc<Stats>,
        options: Options,
    ) -> Result<Self, Failure> {
        let items: Arc<dyn Items> = Arc::<dyn Container>::clone(&container);
        let item_options = ItemOptions {
            log: options.log,
            cluster: options.cluster,
            deadline: options.deadline,
            inline: INLINE,
            chunk: CHUNK,
            removed_after: options.removed_after,
            remove_every: options.remove_every,
            removes_on_demand: options.removes_on_demand,
            trims: options.trims,
        };
        let backend = Arc::new(ItemBackend::open(items, item_options).await?);
        let options = journal::remote::Options {
            deadline: options.deadline,
            appends_from: options.appends_from,
            failure: options.failure,
        };
        let for_client = Arc::<ItemBackend>::clone(&backend);
        let client = Client::open(for_client, Arc::clone(&stats.client), options).await?;
        backend.check_no_gap().await?;
        Ok(Self { container, client, stats })
    }

    /// Counts for `/metrics`.
    #[must_use]
    pub fn stats(&self) -> Arc<Stats> {
        Arc::clone(&self.stats)
    }
}

impl Remote for CosmosJournal {
    fn client(&self) -> &Client {
        &self.client
    }
}
