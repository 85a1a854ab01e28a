//! Frees the memory of the deletions that a compaction has kept.
//!
//! A compaction keeps the deletions exactly at its revision, because a watcher may start there. An
//! operator who deletes keys to get below `--memory-limit` and then compacts at the newest revision
//! would therefore gain little. So, while the keys fill the limit, the leader compacts one revision
//! further as soon as there is one.

use std::time::Duration;

use state::{Command, State};
use storage::Duty;
use storage::values::Mover;

/// A compaction that was proposed and has had no effect is proposed again after this long.
const RETRY: Duration = Duration::from_secs(5);

/// Decides when the leader compacts for that reason. The commit loop owns it.
#[derive(Default)]
pub(super) struct KeptDeletions {
    not_before: Duration,
}

impl KeptDeletions {
    /// When a compaction that was proposed may have to be proposed again.
    pub(super) fn next_duty(&self, now: Duration) -> Duty {
        if self.not_before > now { Duty::At(self.not_before) } else { Duty::None }
    }

    /// The command to propose now, if any.
    pub(super) fn relief(
        &mut self,
        state: &State,
        mover: &Mover,
        now: Duration,
    ) -> Option<Command> {
        let sizes = state.sizes();
        let revision = state.compact_revision().next();
        let helps = sizes.kept_deletions > 0 && mover.is_crowded(sizes);
        if !helps || revision > state.revision() || now < self.not_before {
            return None;
        }

        self.not_before = now + RETRY;
        tracing::info!(%revision, "compacting, since deleted keys still fill the memory limit");
        Some(Command::Compact { revision })
    }
}
