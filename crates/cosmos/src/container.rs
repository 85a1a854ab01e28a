//! The properties of a container that the journal needs besides its items.

use std::sync::Arc;

use journal::remote::items::{Items, Layout};

use crate::guarantee::Guarantee;
use crate::stats::Stats;
use crate::throughput::Throughput;

/// A container of an account.
pub(crate) trait Container: Items {
    /// The guarantee of the account's last known settings.
    fn guarantee(&self) -> Guarantee;

    /// The last known provisioned throughput.
    fn throughput(&self) -> Throughput;

    /// Counters that get the requests for this one log, for as long as somebody has them.
    fn stats_of(&self, _layout: &Layout) -> Arc<Stats> {
        Arc::default()
    }
}
