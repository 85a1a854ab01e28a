//! The rollbacks of a store, for the pages that list them.
//!
//! The archive shows when a store went back and which revision it left, but not which state it went
//! to. Only the process that has carried the rollback out knows that, and keeps it in memory.

use std::collections::VecDeque;
use std::sync::Arc;

use backup::{Catalog, Store};
use parking_lot::Mutex;
use state::{Revision, Timestamp};

/// The most rollbacks that are remembered, or listed.
const MAX_ROLLBACKS: usize = 20;

/// The destinations of the rollbacks that this process has carried out on one store, the newest
/// first. A rollback restarts the member, so the member's owner keeps the log. Clones share it.
#[derive(Clone, Default)]
pub struct RollbackLog(Arc<Mutex<VecDeque<(Revision, Destination)>>>);

/// The earlier state that a rollback has gone to.
#[derive(Clone, Copy, Debug)]
pub struct Destination {
    /// The revision that the state had.
    pub revision: Revision,
    /// The time of the state's last entry.
    pub time: Timestamp,
}

/// A rollback, restore or repair that the archive can still undo.
#[derive(Clone, Debug)]
pub struct PastRollback {
    /// When it happened.
    pub time: Timestamp,
    /// The revision that the store has left.
    pub from: Revision,
    /// `None` unless this process has carried it out.
    pub to: Option<Destination>,
    /// Only some keys went back.
    pub is_partial: bool,
    /// The command that undoes it, without the flags for the connection. Only the newest has one.
    pub undo: Option<String>,
    /// The command that writes the keys that are not back yet, if there are any.
    pub finish: Option<String>,
}

impl RollbackLog {
    pub(crate) fn record(&self, from: Revision, to: Destination) {
        let mut log = self.0.lock();
        log.push_front((from, to));
        log.truncate(MAX_ROLLBACKS);
    }

    /// Where the rollback that has left the revision `from` went, if this process has done it.
    #[must_use]
    pub fn destination(&self, from: Revision) -> Option<Destination> {
        self.0.lock().iter().find(|(left, _)| *left == from).map(|(_, to)| *to)
    }

    /// The rollbacks on the way to a store that has `revision` now, the newest first. `catalog` is
    /// a listing of `store`, and `account` is the store's name if it is an account.
    ///
    /// The archive notes only the last rollback of some keys, so that is listed only while no other
    /// has followed it.
    pub async fn list(
        &self,
        store: &Store,
        catalog: &Catalog,
        revision: Revision,
        account: Option<&str>,
    ) -> Vec<PastRollback> {
        let Some(last) = diagnosis::last_way_back(store, catalog, revision, account).await else {
            return Vec::new();
        };
        let from = Revision(last.from_revision);
        let command = |text: String| (!text.is_empty()).then_some(text);
        let mut all = vec![PastRollback {
            time: Timestamp(last.time_ms.unsigned_abs()),
            from,
            to: self.destination(from),
            is_partial: last.is_partial,
            undo: command(last.undo),
            finish: command(last.finish),
        }];

        let earlier = std::iter::successors(catalog.last_jump(from), |later| {
            catalog.last_jump(later.from.revision)
        });
        all.extend(earlier.take(MAX_ROLLBACKS - 1).map(|jump| PastRollback {
            time: jump.to.time,
            from: jump.from.revision,
            to: self.destination(jump.from.revision),
            is_partial: false,
            undo: None,
            finish: None,
        }));
        all
    }
}
