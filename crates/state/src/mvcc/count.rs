//! Counts the keys of a range at a point of history.

use super::lookup::{Direction, Lookup, Walk};
use super::record::KvRef;
use super::turn::{Pause, Turn};
use super::versions::Versions;
use crate::ids::{ModRevision, Revision};
use crate::range::KeyRange;

/// The entries of the index that one step visits.
const STEP: usize = if cfg!(test) { 3 } else { 512 };

/// A count in progress. The index knows the present number. For an earlier one this either undoes
/// the changes since then or visits each key, whichever are fewer.
#[derive(Debug)]
pub(super) struct Count {
    keys: i64,
    rest: Rest,
}

#[derive(Debug)]
enum Rest {
    Nothing,
    /// The changes from `next` up to the revision `last`, at which the index was asked.
    Undo {
        range: KeyRange,
        next: ModRevision,
        last: Revision,
    },
    Visit(Walk),
}

impl Count {
    pub(super) fn begin(versions: &Versions, range: &KeyRange, before: ModRevision) -> Self {
        let lookup = Lookup::before(versions, range, before);
        let bounds = lookup.bounds();
        let indexed = bounds.end - bounds.start;
        if lookup.is_newest() {
            return Self { keys: indexed.live.into(), rest: Rest::Nothing };
        }

        let entries = indexed.entries as usize;
        if versions.history.count_from(before, entries) > entries {
            let walk = Walk::new(range.clone(), before, Direction::Ascending);
            return Self { keys: 0, rest: Rest::Visit(walk) };
        }

        let rest = Rest::Undo { range: range.clone(), next: before, last: versions.revision };
        Self { keys: indexed.live.into(), rest }
    }

    /// Goes on, and returns the number of keys at the end.
    pub(super) fn finish(&mut self, versions: &Versions, turn: &mut Turn) -> Result<i64, Pause> {
        match &mut self.rest {
            Rest::Nothing => {}
            Rest::Undo { range, next, last } => {
                for change in versions.history.records_from(*next) {
                    if change.mod_revision > *last {
                        break;
                    }
                    if range.contains(change.key) {
                        self.keys -= added(&change);
                    }
                    *next = change.at().successor();
                    turn.spend(1)?;
                }
            }
            Rest::Visit(walk) => {
                while !walk.has_ended() {
                    self.keys += walk.step(versions, STEP, turn)?.len() as i64;
                    if !walk.has_ended() {
                        turn.spend(STEP)?;
                    }
                }
            }
        }
        Ok(self.keys)
    }
}

/// By how much a change altered the number of keys.
const fn added(kv: &KvRef<'_>) -> i64 {
    match kv {
        KvRef { tombstone: true, .. } => -1,
        kv if kv.is_create() => 1,
        _ => 0,
    }
}
