//! Transactions that write nothing. They run on a view and do not enter the journal.

use super::compare::{holds_for, holds_for_none};
use crate::allowance::Allowance;
use crate::command::{Compare, Op, Txn};
use crate::ids::Revision;
use crate::mvcc::{Pause, Records, Turn, Values, View};
use crate::outcome::{OpReply, Refusal, TxnReply};
use crate::range::RangeQuery;
use crate::selection::Selection;

/// A [read-only](Txn::is_read_only) transaction in progress. Its conditions may cover all keys many
/// times, so it evaluates them in turns.
#[derive(Debug)]
pub struct ReadOnlyTxn {
    txn: Txn,
    /// The revision at which it runs, and the compacted revision at that time.
    revision: Revision,
    compacted: Revision,
    allowance: Allowance,
    /// The number of conditions that are known to hold.
    holding: usize,
    /// The keys of the next condition.
    keys: Option<Records>,
}

/// The reason for which the evaluation of a condition has stopped before its last key.
enum Stop {
    Fails,
    Paused(Pause),
}

impl From<Pause> for Stop {
    fn from(pause: Pause) -> Self {
        Self::Paused(pause)
    }
}

impl ReadOnlyTxn {
    /// Prepares to run `txn` at the revision of `view`.
    ///
    /// # Panics
    /// If the transaction is not read-only.
    #[must_use]
    pub fn new(txn: Txn, view: &View, allowance: Allowance) -> Self {
        assert!(txn.is_read_only(), "a transaction that writes enters the journal");
        Self {
            txn,
            revision: view.revision(),
            compacted: view.compact_revision(),
            allowance,
            holding: 0,
            keys: None,
        }
    }

    /// The transaction.
    #[must_use]
    pub const fn txn(&self) -> &Txn {
        &self.txn
    }

    /// The oldest revision that either branch reads; see [`Selection::oldest_revision`].
    #[must_use]
    pub fn oldest_revision(&self) -> Revision {
        let read = ranges(&self.txn.success).chain(ranges(&self.txn.failure));
        read.map(|query| self.revision_of(query)).fold(self.revision, Revision::min)
    }

    /// As [`Records::unreserved_bytes`], for the condition that is being evaluated.
    #[must_use]
    pub fn unreserved_bytes(&self) -> usize {
        self.keys.as_ref().map_or(0, Records::unreserved_bytes)
    }

    /// Goes on evaluating the conditions. At the end, returns true if all of them hold.
    ///
    /// # Errors
    /// A [`Pause`].
    pub fn decide(&mut self, view: &View, turn: &mut Turn) -> Result<bool, Pause> {
        while let Some(compare) = self.txn.compare.get(self.holding) {
            let keys = self.keys.get_or_insert_with(|| {
                let query = RangeQuery { range: compare.range.clone(), ..RangeQuery::default() };
                Records::new(Selection::range(query, self.revision), self.allowance.clone())
            });
            if !holds(compare, keys, view, turn)? {
                return Ok(false);
            }
            self.keys = None;
            self.holding += 1;
            turn.spend(1)?;
        }
        Ok(true)
    }

    /// The reply, given the result of [`ReadOnlyTxn::decide`].
    ///
    /// # Errors
    /// The revision of a range cannot be read. As in etcd, a negative one is not the newest here
    /// but one before the first.
    pub fn reply(&self, succeeded: bool) -> Result<TxnReply, Refusal> {
        let branch = if succeeded { &self.txn.success } else { &self.txn.failure };
        let reply = |query: &RangeQuery| match query.revision {
            asked if asked > self.revision => Err(Refusal::FutureRevision),
            asked if asked != Revision(0) && asked < self.compacted => Err(Refusal::Compacted),
            _ => {
                let selection = Selection::range(query.clone(), self.revision_of(query));
                Ok((self.revision, OpReply::Range(selection)))
            }
        };
        Ok(TxnReply { succeeded, responses: ranges(branch).map(reply).collect::<Result<_, _>>()? })
    }

    const fn revision_of(&self, query: &RangeQuery) -> Revision {
        if query.revision.0 > 0 { query.revision } else { self.revision }
    }
}

impl Txn {
    /// The reply, if neither this transaction nor one inside it names a key. It is then the same in
    /// every state.
    #[must_use]
    pub fn reply_without_keys(&self) -> Option<TxnReply> {
        if !self.compare.is_empty() {
            return None;
        }
        let nested = |op: &Op| match op {
            Op::Txn(txn) => Some((Revision(0), OpReply::Txn(txn.reply_without_keys()?))),
            Op::Range(_) | Op::Put(_) | Op::DeleteRange(_) => None,
        };

        let responses = self.success.iter().map(nested).collect::<Option<_>>()?;
        let is_without_keys = self.failure.iter().all(|op| nested(op).is_some());
        is_without_keys.then_some(TxnReply { succeeded: true, responses })
    }
}

fn ranges(branch: &[Op]) -> impl Iterator<Item = &RangeQuery> {
    branch.iter().filter_map(|op| if let Op::Range(query) = op { Some(query) } else { None })
}

/// True if a condition holds for the rest of `keys`. An empty range counts as one missing key.
fn holds(
    compare: &Compare,
    keys: &mut Records,
    view: &View,
    turn: &mut Turn,
) -> Result<bool, Pause> {
    let visited = keys.visit(view, Values::Skipped, turn, |kv, turn| {
        if holds_for(compare, kv, || turn.read(kv))? { Ok(()) } else { Err(Stop::Fails) }
    });
    match visited {
        Ok(()) => Ok(keys.taken() > 0 || holds_for_none(compare)),
        Err(Stop::Fails) => Ok(false),
        Err(Stop::Paused(pause)) => Err(pause),
    }
}
