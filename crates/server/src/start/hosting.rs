//! What a member gets from the host that it shares with other members, and how it differs from a
//! single server.

use std::collections::BTreeSet;
use std::time::Duration;

use backup::{Binding, RunningTime};
use budget::MemoryBudget;
use engine::replication::{Joining, Verdicts};
use engine::{AutoCompaction, Options, Readers};
use journal::file::Reserve;
use state::Level;
use tokio::sync::watch;

use super::clients::Clients;
use super::rotation::AccountKey;
use crate::member::ArchiveThreads;

/// A host that takes an account over replays the journal from the last checkpoint, so that must
/// stay short. The engine also waits for as many bytes as the last checkpoint has.
const CHECKPOINT_AFTER: u64 = 1 << 20;
/// Each record costs a thread and two syncs, which a thousand busy accounts cannot afford often.
const RECORD_APPLIED_EVERY: Duration = Duration::from_secs(60);
/// Longer than a follower waits for a connection, before it shows through the journal that it runs.
const RETIRE_AFTER: Duration = Duration::from_secs(12);

/// The part of a hosted member's settings that a [`config::Config`] cannot express.
pub(crate) struct Hosting {
    /// False for the catalogue, which only the host itself uses.
    pub(crate) is_account: bool,
    /// The name of the account.
    pub(crate) label: String,
    pub(crate) clients: Clients,
    /// `None` if the store has no key of its own.
    pub(crate) key: Option<AccountKey>,
    /// `None` for the catalogue, whose backup never waits behind those of accounts.
    pub(crate) archive_threads: Option<ArchiveThreads>,
    /// The archive of the catalogue; `None` for the catalogue itself, and without an archive.
    pub(crate) service: Option<Binding>,
    /// The time by which its backups age, which goes on between two loads.
    pub(crate) running_time: RunningTime,
    /// `None` for the catalogue, which counts as part of the program.
    pub(crate) budget: Option<MemoryBudget>,
    pub(crate) readers: Readers,
    pub(crate) auto_compaction: AutoCompaction,
    pub(crate) may_rest: Option<watch::Receiver<bool>>,
    pub(crate) verdicts: Option<watch::Receiver<Verdicts>>,
    pub(crate) level_limit: Option<watch::Receiver<Level>>,
    pub(crate) expected: Option<watch::Receiver<BTreeSet<String>>>,
    pub(crate) reserve: Reserve,
    /// See [`Joining::defers`].
    pub(crate) defers: bool,
    /// Whether an empty journal may become a new store.
    pub(crate) may_found: bool,
}

impl Hosting {
    /// Changes a single server's options to this member's.
    pub(super) fn adjust_engine(&self, options: &mut Options) {
        options.auto_compaction = self.auto_compaction;
        options.budget.clone_from(&self.budget);
        options.shared_readers = Some(self.readers.clone());
        options.may_rest.clone_from(&self.may_rest);
        options.verdicts.clone_from(&self.verdicts);
        options.level_limit.clone_from(&self.level_limit);
        options.expected.clone_from(&self.expected);
        if self.is_account {
            options.checkpoint_after = CHECKPOINT_AFTER;
            options.record_applied_every = RECORD_APPLIED_EVERY;
        }
    }

    pub(super) const fn tenancy(&self) -> Tenancy {
        Tenancy { is_account: self.is_account, defers: self.defers }
    }
}

/// The part of [`Hosting`] that decides how a member joins its cluster, which one on a file first
/// does when it has moved.
#[derive(Clone, Copy)]
pub(crate) struct Tenancy {
    pub(super) is_account: bool,
    defers: bool,
}

impl Tenancy {
    /// Changes a single server's way of joining to this member's.
    pub(super) fn adjust_joining(self, joining: &mut Joining) {
        // The catalogue's member keeps the slow way. It asks through the journal whether another
        // process has its address or its folder, and so refuses a second host with them.
        if self.is_account {
            joining.takes_over = true;
            joining.defers = self.defers;
            joining.retire_after = Some(RETIRE_AFTER);
        }
    }
}
