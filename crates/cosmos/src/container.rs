//! The properties of a container that the journal needs besides its items.

use journal::remote::items::Items;

use crate::guarantee::Guarantee;
use crate::throughput::Throughput;

/// A container of an account.
pub(crate) trait Container: Items {
    /// The guarantee of the account's last known settings.
    fn guarantee(&self) -> Guarantee;

    /// The last known provisioned throughput.
    fn throughput(&self) -> Throughput;
}
