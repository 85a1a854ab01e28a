//! Keeps the values of a large store on disk.
//!
//! Keys and the newest values are in memory. A *move* copies the live records of some segments of
//! the history to a new value file: from memory to make room, or from older files to drop their
//! dead values or their old encryption key. `plan` decides which segments go, `mover` has `writer`
//! write the file beside the commit loop, and `file` reads it. Where a value lies is each member's
//! own affair, and changes neither a response nor the digest.
//!
//! # The life of a value file
//!
//! 1. **Written.** It gets a random name, and is synced with its folder before the state learns of
//!    it. So any checkpoint that names it can rely on it. After that, only a repair writes to it.
//! 2. **In use.** The state reads from it, but recovery does not need it yet: the last checkpoint
//!    and the journal still have everything. After a crash it is an *orphan*, which the next start
//!    removes.
//! 3. **Named.** A checkpoint names it, and the journal is trimmed. It may now be the only copy of
//!    its values.
//! 4. **Replaced.** A later move has taken its live records. The state no longer needs it, but the
//!    newest checkpoint does, so it stays. Only on a full disk does it go early: if no checkpoint
//!    names it, or together with that checkpoint if the cluster has the state
//!    (`checkpoint/job.rs`).
//! 5. **Retired.** A checkpoint that does not name it is durable, and it is removed. A view that
//!    was pinned earlier can still read it (`space::Retired`).
//!
//! `ends` and `format` have the bytes, `damage` records failed reads, and `shares` and
//! `machine` divide the memory. A member that begins with a shared checkpoint gets that
//! checkpoint's files through `place`, `awaited`, `fetch` and `downloads`.

mod awaited;
mod damage;
mod downloads;
mod ends;
mod fetch;
mod file;
mod folder;
mod format;
mod machine;
mod mover;
mod options;
mod place;
mod plan;
mod read_ahead;
mod scratch;
mod shares;
mod writer;

pub(crate) use awaited::await_file;
pub use damage::DamageReport;
pub use damage::{DAMAGED, FailedReads};
pub use ends::damaged_companion;
pub use fetch::fetch_awaited;
pub(crate) use file::Named;
pub use folder::ValueFolder;
pub use format::{encryption_header, header_in_companion, id_of, path_of};
pub use machine::container_memory_limit;
pub use mover::{MoveResult, Mover};
pub use options::ValueOptions;
pub(crate) use place::Place;
pub use plan::{Pressure, ValueStatus, keys_may_grow};
pub use scratch::Scratch;
pub use shares::MemoryShares;
