//! Connects to the real service, and waits for an account that is unavailable.

use std::sync::Arc;
use std::time::Duration;

use address::cosmos::Address;
use tokio::time::{Instant, sleep};

use crate::failure::{Failure, FailureKind};
use crate::stats::Stats;
use crate::wire::ServiceContainer;

/// The pause between two attempts.
const PAUSE: Duration = Duration::from_secs(1);

/// The limits of one response, and of all attempts.
#[derive(Clone, Copy)]
pub(crate) struct Patience {
    pub(crate) deadline: Duration,
    pub(crate) open_timeout: Duration,
}

pub(crate) async fn connect(
    address: &Address,
    Patience { deadline, open_timeout }: Patience,
    stats: &Arc<Stats>,
) -> Result<ServiceContainer, Failure> {
    let began = Instant::now();
    loop {
        let failure =
            match ServiceContainer::open(address.clone(), deadline, Arc::clone(stats)).await {
                Ok(wire) => return Ok(wire),
                Err(failure) => failure,
            };
        let is_transient = matches!(failure.kind, FailureKind::Ambiguous | FailureKind::Throttled);
        if !is_transient || began.elapsed() >= open_timeout {
            return Err(failure);
        }
        tracing::warn!(error = %failure, "waiting for the account of the journal");
        sleep(failure.after.unwrap_or(PAUSE)).await;
    }
}
