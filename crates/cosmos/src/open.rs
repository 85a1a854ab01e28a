//! Opens a log on the real service.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::address::Address;
use crate::failure::{Failure, Kind};
use crate::guarantee::Guarantee;
use crate::journal::{CosmosJournal, Options};
use crate::stats::Stats;
use crate::throughput::Throughput;
use crate::wire::Wire;

/// How long opening waits for an unavailable account.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_secs(1);

impl CosmosJournal {
    /// Opens or creates a log. Waits up to a minute for an account that is unavailable or changing
    /// its write region.
    ///
    /// # Errors
    /// On a timeout, if the account or container is unsafe, or if an operator must act first; the
    /// text says how.
    pub async fn open(address: Address, options: Options) -> Result<Self, Failure> {
        let stats = Arc::<Stats>::default();
        let wire = Arc::new(connect(&address, options.deadline, &stats).await?);
        tokio::spawn(wire.reload_periodically());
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
}

async fn connect(
    address: &Address,
    deadline: Duration,
    stats: &Arc<Stats>,
) -> Result<Wire, Failure> {
    let began = Instant::now();
    loop {
        let failure = match Wire::open(address.clone(), deadline, Arc::clone(stats)).await {
            Ok(wire) => return Ok(wire),
            Err(failure) => failure,
        };
        let is_transient = matches!(failure.kind, Kind::Ambiguous | Kind::Throttled);
        if !is_transient || began.elapsed() >= OPEN_TIMEOUT {
            return Err(failure);
        }
        tracing::warn!(error = %failure, "waiting for the account of the journal");
        sleep(failure.after.unwrap_or(PAUSE)).await;
    }
}
