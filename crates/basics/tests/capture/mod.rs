//! Lets a test read what its own thread logs. The tests of several crates include this file.

use std::sync::LazyLock;

use tracing::subscriber::{DefaultGuard, NoSubscriber};
use tracing::{Dispatch, Subscriber};

/// `tracing` decides at the first use of a log statement whether anybody listens to it. While only
/// one subscriber exists, it asks that of the thread at hand, so another test that has none would
/// switch the statement off for this one. With a second subscriber, it asks all.
static SECOND_SUBSCRIBER: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::new()));

/// Gives the log of this thread to `subscriber` until the result is dropped.
pub(crate) fn logs(subscriber: impl Subscriber + Send + Sync + 'static) -> DefaultGuard {
    LazyLock::force(&SECOND_SUBSCRIBER);
    tracing::subscriber::set_default(subscriber)
}
