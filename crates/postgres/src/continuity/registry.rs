//! The processes that use a database, and the verdicts on its lifetimes, as the database has them.
//!
//! Both are rows beside the journals, so they go back in time together with the entries.

use std::collections::BTreeMap;

use crate::lifetime::Lifetime;

/// A random number for one run of one process. It is also the key of an advisory lock, which the
/// process holds on each connection that may append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ProcessId(pub(super) i64);

/// The last that a server has of one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Registration {
    /// Rises with each row that the process writes.
    pub(super) number: u64,
    /// The lifetime on which the process has written the row. It writes only to a server that has
    /// all that it has seen acknowledged.
    pub(super) lifetime: Lifetime,
    /// Another process has found it without a connection. All its appends are before that in the
    /// write-ahead log, and it registers again before the next.
    pub(super) has_left: bool,
}

/// What the processes have concluded about the beginning of a lifetime. The first verdict counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It has everything that was acknowledged in this earlier lifetime.
    Continues(Lifetime),
    /// A process that was running at the change could not rule a loss out.
    Unproven,
    /// The process that has concluded had started after the change, and so could not tell.
    Unwitnessed,
}

/// The rows of one server at one instant.
#[derive(Clone, Debug, Default)]
pub(super) struct Registry {
    pub(super) processes: BTreeMap<ProcessId, Registration>,
    pub(super) verdicts: BTreeMap<Lifetime, Verdict>,
}

impl Registry {
    /// Adds a row. Of those of one process, the highest number counts.
    pub(super) fn add(&mut self, process: ProcessId, row: Registration) {
        let known = self.processes.entry(process).or_insert(row);
        if row.number > known.number {
            *known = row;
        }
    }

    /// The processes that may append without registering again.
    pub(super) fn active(&self) -> impl Iterator<Item = (ProcessId, Registration)> + '_ {
        self.processes.iter().filter(|(_, row)| !row.has_left).map(|(id, row)| (*id, *row))
    }

    /// `present`, and then the lifetimes that lead to it without a doubt, the latest first.
    pub(super) fn chain(&self, present: Lifetime) -> impl Iterator<Item = Lifetime> + '_ {
        let before = |lifetime: &Lifetime| match self.verdicts.get(lifetime)? {
            Verdict::Continues(before) => Some(*before),
            Verdict::Unproven | Verdict::Unwitnessed => None,
        };
        std::iter::successors(Some(present), before).take(self.verdicts.len() + 1)
    }

    /// True if only restarts lead from `earlier` to `later`, and no process that was running has
    /// doubted one of them.
    pub(super) fn has_only_restarts(&self, earlier: Lifetime, later: Lifetime) -> bool {
        let mut between = self.verdicts.iter().filter(|(it, _)| earlier < **it && **it <= later);
        earlier.is_restarted_as(later) && between.all(|(_, verdict)| *verdict != Verdict::Unproven)
    }
}
