//! The kinds of work that a host does for a store, and the lanes in which they take turns.

use std::time::Duration;

/// A kind of work. Within a lane, the most urgent comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Task {
    /// Storing a checkpoint in the backend, which an earlier release has left in the archive.
    Checkpoint,
    /// Bringing the backup up to the end of the journal.
    Backup,
    /// Rewriting the data from before the service had a key.
    Encryption,
    /// Restoring the backup as a test.
    RestoreTest,
    /// Deleting the backups that have outlived their retention, and writing the checkpoint behind
    /// which the next ones expire.
    Expiry,
    /// Gathering evidence, without loading an account.
    Survey(Subject),
    /// Adding a step of its retention to the record of a deleted account.
    Countdown,
    /// Removing the marks of erased accounts that every host has seen.
    Pruning,
    /// Removing all that there is of an account.
    Erasure,
    /// Taking a store to another backend.
    Move,
    /// Removing the journal that a store has left in its former backend.
    Cleanup,
    /// An operator's rollback.
    Rollback,
    /// An operator's branch.
    Branch,
    /// An operator's restore.
    Restore,
    /// Filling a new account from a snapshot.
    Import,
    /// Writing an account as a snapshot.
    Export,
}

/// What a survey looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The catalogue's archive, and what else concerns all accounts.
    Service,
    /// Whether any host is still filling an account.
    Filling,
    /// Whether the backend alone could load an account.
    Checkpoint,
    /// An account's archive, and whether its journal ends there.
    Backup,
}

/// Tasks that share a limit. A store has one attempt at a time in each lane, and work that hangs
/// holds up only its own lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    Survey,
    /// The account is loaded or woken, and its member does the work.
    Turn,
    /// One change of the catalogue.
    Record,
    Erasure,
    Move,
    /// An operator asks for it, and is told if it fails.
    Request,
}

impl Task {
    /// What the member of an account does by itself once it runs.
    pub const OF_MEMBER: [Self; 5] =
        [Self::Checkpoint, Self::Backup, Self::Encryption, Self::RestoreTest, Self::Expiry];

    /// The word for JSON and for the label of a metric.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Checkpoint => "checkpoint",
            Self::Backup => "backup",
            Self::Encryption => "encryption",
            Self::RestoreTest => "restore_test",
            Self::Expiry => "expiry",
            Self::Survey(_) => "survey",
            Self::Countdown => "countdown",
            Self::Pruning => "pruning",
            Self::Erasure => "erasure",
            Self::Move => "move",
            Self::Cleanup => "cleanup",
            Self::Rollback => "rollback",
            Self::Branch => "branch",
            Self::Restore => "restore",
            Self::Import => "import",
            Self::Export => "export",
        }
    }

    pub(crate) const fn lane(self) -> Lane {
        match self {
            Self::Checkpoint
            | Self::Backup
            | Self::Encryption
            | Self::RestoreTest
            | Self::Expiry => Lane::Turn,
            Self::Survey(_) => Lane::Survey,
            Self::Countdown | Self::Pruning => Lane::Record,
            Self::Erasure => Lane::Erasure,
            Self::Move | Self::Cleanup => Lane::Move,
            Self::Rollback | Self::Branch | Self::Restore | Self::Import | Self::Export => {
                Lane::Request
            }
        }
    }
}

impl Lane {
    /// The attempts that a host makes at a time. A turn and a move each keep an account in memory,
    /// and a request has a thread, and buffers beside the keys for which it reserves memory.
    pub(super) const fn width(self) -> usize {
        match self {
            Self::Turn | Self::Record | Self::Move => 1,
            Self::Survey | Self::Erasure | Self::Request => 4,
        }
    }

    /// The least time from the start of one attempt to that of the next for the same store.
    pub(super) const fn spacing(self) -> Duration {
        match self {
            Self::Turn => Duration::from_secs(10),
            _ => Duration::from_millis(500),
        }
    }

    /// The longest pause after a failure. An operator may be waiting for an erasure or a move.
    pub(super) const fn longest_pause(self) -> Duration {
        match self {
            Self::Turn => Duration::from_hours(1),
            Self::Survey => Duration::from_mins(1),
            _ => Duration::ZERO,
        }
    }
}
