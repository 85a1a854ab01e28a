//! The contract between an account's services, which ask before they work, and its host, which
//! decides who goes next.

use std::pin::Pin;
use std::time::Duration;

/// Decides when the work of one store may go on.
pub trait Pacer: Send + Sync + 'static {
    /// Asks to do work that costs as much as `units` small requests.
    fn admit(&self, lane: Lane, units: f64) -> Admission;

    /// Asks to write `bytes`, which the store's backup will keep. It is never refused.
    fn admit_write(&self, _bytes: usize) -> Admission {
        Admission::Now
    }

    /// Reports how long a commit took, which shows whether the host is overloaded.
    fn committed(&self, took: Duration);
}

/// A kind of work. The kinds take turns, so a store's own lists do not hold up its writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// What a control plane does not survive without: health checks, compaction and leader
    /// election.
    Urgent,
    /// Keep-alives, progress notifications and the other small messages of streams. They are urgent
    /// too, but never refused, because that would end their stream.
    Heartbeat,
    /// Any other request that has not begun.
    Request,
    /// The rest of a request that has begun. It is never refused.
    Response,
    /// New watchers and their events. They are never refused.
    Watch,
}

/// The answer of a [`Pacer`].
pub enum Admission {
    /// The work may begin.
    Now,
    /// It may begin when the future completes. Dropping the future gives up the place in the queue.
    Later(Pin<Box<dyn Future<Output = ()> + Send>>),
    /// The queue is full.
    Refused,
}
