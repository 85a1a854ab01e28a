//! Looks after the accounts that no client keeps at work.
//!
//! A member at work backs its store up, tests that backup, lets old ones expire and encrypts old
//! data by itself. An account that nobody uses has no member, or one that rests without timers. So
//! `survey.rs` finds out what each account of this host needs, without loading any, and notes that
//! in the agenda. `turn.rs` loads or wakes those accounts one at a time, and keeps each until its
//! member has done the work.
//!
//! A deleted account can still be brought back, so it is surveyed too. No member may run for it.

mod backups;
mod survey;
mod turn;

use std::convert::Infallible;

use boxed::boxed;

use crate::life::context::{Hosts, Life};

/// Runs on every host, until it is dropped.
#[boxed]
pub async fn run(life: &Life, hosts: &dyn Hosts) -> Infallible {
    life.host.ready().await;
    tokio::join!(survey::run(life, hosts), turn::run(life)).0
}
