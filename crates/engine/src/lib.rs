//! The one writer: order, journal, apply, publish, reply. Watches, leases and checkpoints around it.
//!
//! Knows no network: gRPC is an adapter of this crate's [`Engine`].

mod append;
mod backlog;
pub mod check;
mod checkpoint;
mod clock;
mod compactor;
mod engine;
mod entries;
mod error;
pub mod etcd;
mod inbox;
mod lease;
mod observer;
mod options;
mod quota;
mod recover;
pub mod repair;
pub mod replication;
pub mod restore;
mod setback;
mod shared;
mod spawner;
mod status;
mod timing;
pub mod watch;
mod writer;

pub use clock::{Clock, SystemClock};
pub use engine::{Engine, LeaseStatus, Tasks, run};
pub use error::{EngineError, OpenError};
pub use observer::{Applied, Checkpointed, Observer};
pub use options::{AutoCompaction, Options, Parts};
pub use spawner::{Spawner, Threads};
pub use status::{Status, StopReason};
pub use timing::CommitTimes;
