//! The options that checkpoints and the healing of damage need.

use std::sync::Arc;
use std::time::Duration;

use compression::Compression;
use encryption::Encryption;
use journal::file::Reserve;
use state::Level;

use crate::archive::Archive;

/// The part of an engine's options that concerns its files.
#[derive(Clone, Debug)]
pub struct Options {
    /// The least number of journal bytes between two checkpoints.
    pub checkpoint_after: u64,
    /// For a journal that reads slowly: the least number of entries that makes a checkpoint due,
    /// however small they are.
    pub checkpoint_entries: Option<u64>,
    /// How often a member of a shared journal records its last applied entry.
    pub record_applied_every: Duration,
    /// The highest level of entries that this member applies.
    pub level: Level,
    /// The disk space that is held back for deletes.
    pub reserve: Reserve,
    /// The memory limit for a state that is rebuilt at a start.
    pub memory_limit: Option<u64>,
    /// The archive, from which damaged values are healed.
    pub archive: Option<Arc<dyn Archive>>,
    /// How shared checkpoints are written, once the cluster's level allows it.
    pub compression: Compression,
    /// Encrypts checkpoints and value files.
    pub encryption: Encryption,
    /// True for a member that stops its timers while it is idle. Its files are verified less often.
    pub may_rest: bool,
}
