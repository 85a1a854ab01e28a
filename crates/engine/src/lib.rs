//! Orders commands, appends them to the journal, applies them and publishes the result.
//!
//! [`Engine`] is the entry point. The crate has no network code: gRPC is an adapter above it.
//! Checkpoints and value files are in the crate `storage` below it.
//!
//! # Where to begin reading
//!
//! | question | module |
//! |---|---|
//! | How does a command become durable and get its response? | `commit`, `append` |
//! | How do several members share a journal, and why is a read never stale? | `replication` |
//! | What happens at a start? | `open`, `recover` |
//! | How is it noticed that the database has lost entries? | `lost_entries` |
//! | Why does an idle account cost no time? | `commit::rest` |
//! | When does a lease end? | `leases` |
//! | How does a watcher get its events? | `watch` |
//! | When was a revision made, and by whom? | `provenance` |
//! | How is a store rolled back? | `timeline` |

pub mod append;
mod clock;
mod commit;
mod compactor;
mod engine;
mod entries;
mod held_views;
pub mod incarnation;
mod leader_history;
mod leases;
pub mod level;
mod lost_entries;
mod moving;
mod observer;
mod open;
mod options;
pub mod provenance;
mod readers;
pub mod recover;
mod refusal;
pub mod replication;
mod status;
mod store_id;
pub mod timeline;
mod verdicts;
pub mod watch;

pub use basics::EngineError;
pub use clock::{Clock, SystemClock};
pub use commit::Committed;
pub use encryption::Encryption;
pub use engine::Engine;
pub use held_views::{HeldView, HeldViews};
pub use incarnation::{Database, Incarnation};
pub use leader_history::{LeaderChange, LeaderHistory};
pub use leases::{LeaseKeys, LeaseStatus, Leases};
pub use observer::{Applied, Checkpointed, CommitTimes, Observer};
pub use open::{Parts, Tasks, run};
pub use options::{AutoCompaction, Options, StartCheck};
pub use readers::Readers;
pub use refusal::WritesRefused;
pub use status::{PossibleLoss, Status, StopReason};
pub use store_id::{JournalContents, StoreId};
