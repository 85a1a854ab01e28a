//! Shares a host among its accounts, by making those wait that ask for too much.
//!
//! Work is measured in units of one small request. An account may always do as much as its floor,
//! and never more than its ceiling. What lies between comes from the host's *spare rate*, which the
//! accounts that want it share in proportion to their floors. An account that is alone on its host
//! is limited only by its ceiling.
//!
//! Nobody configures the spare rate. It grows while the host answers quickly and is halved when it
//! does not (`capacity.rs`), so that work queues here, where the order is fair, and not in front of
//! the cores, the disk or the database, where it is not.
//!
//! `queue.rs` is the state machine, which has no clock and no I/O, and `ledger.rs` what it keeps
//! for each account. `scheduler.rs` drives it. `writes.rs` bounds what an account adds to the
//! archive.

mod bucket;
mod capacity;
mod ledger;
mod queue;
mod scheduler;
#[cfg(test)]
mod tests;
mod writes;

pub use ledger::ShareStats;
pub use scheduler::{Scheduler, Share};
