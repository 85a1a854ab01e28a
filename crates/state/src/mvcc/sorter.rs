//! Finds the keys of a range in the order of another field, in bounded memory.
//!
//! A *pass* visits all candidates and keeps the best of those that earlier passes have not
//! returned. With a limit, or with enough allowance, one pass is all it takes.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::candidates::{Candidates, STEP};
use super::rank::{Ranked, Ranking, directed, number};
use super::record::KvRef;
use super::turn::{Pause, Turn};
use super::versions::Versions;
use crate::allowance::{Allowance, Reservation};
use crate::ids::ModRevision;
use crate::range::Sort;

/// A pass may always return this many records.
const MIN_PASS: usize = if cfg!(test) { 2 } else { 256 };
/// Without allowance a sort takes this many passes at most, and holds less than two bytes for each
/// key of its range.
const MAX_PASSES: usize = 64;

/// A sorted range in progress.
#[derive(Debug)]
pub(super) struct Sorter {
    sort: Sort,
    /// Each pass walks a copy.
    candidates: Candidates,
    /// The records that one pass returns.
    per_pass: usize,
    /// The records that later passes are to return.
    left: usize,
    /// The last record of the pass before.
    after: Option<ModRevision>,
    pass: Pass,
    /// Present if the allowance covers the records of a pass.
    memory: Option<Reservation>,
}

#[derive(Debug)]
struct Pass {
    walk: Candidates,
    /// Candidates that the walk has found and that are still to be looked at, the next one last.
    found: Vec<ModRevision>,
    seen: u32,
    best: Vec<Ranked>,
    /// The worst record that is still of use, once enough better ones are known.
    cutoff: Option<ModRevision>,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Collecting,
    Sorting(Ranking),
    /// `best` is sorted and complete, and this many of its records have been returned.
    Returning(usize),
}

impl Pass {
    const fn new(walk: Candidates) -> Self {
        Self {
            walk,
            found: Vec::new(),
            seen: 0,
            best: Vec::new(),
            cutoff: None,
            stage: Stage::Collecting,
        }
    }

    const fn has_seen_all(&self) -> bool {
        self.walk.has_ended() && self.found.is_empty()
    }
}

impl Sorter {
    /// Prepares to return the first `most` of `candidates`, of which there are no more than `keys`.
    pub(super) fn new(
        sort: Sort,
        candidates: Candidates,
        keys: usize,
        most: usize,
        allowance: &Allowance,
    ) -> Self {
        // One more than there are, so that a pass which has all of them is seen to be the last.
        let wanted = most.min(keys + 1);
        let least = (keys / MAX_PASSES).max(MIN_PASS);
        let bytes = |records: usize| (2 * records).min(keys) * size_of::<Ranked>();

        let mut per_pass = wanted;
        let mut memory = None;
        while per_pass > least && memory.is_none() {
            memory = allowance.reserve(bytes(per_pass));
            if memory.is_none() {
                per_pass = (per_pass / 2).max(least);
            }
        }

        let mut pass = Pass::new(candidates.clone());
        pass.best.reserve_exact(bytes(per_pass) / size_of::<Ranked>());
        Self { sort, candidates, per_pass, left: most, after: None, pass, memory }
    }

    pub(super) const fn has_ended(&self) -> bool {
        self.left == 0
    }

    /// The memory of the sort that the allowance does not cover.
    pub(super) fn unreserved_bytes(&self) -> usize {
        let ranked = if self.memory.is_some() { 0 } else { self.pass.best.capacity() };
        size_of::<Self>()
            + ranked * size_of::<Ranked>()
            + self.pass.found.capacity() * size_of::<ModRevision>()
    }

    /// The next records in their order, which are none only at the end. After an error the work so
    /// far is kept.
    pub(super) fn step(
        &mut self,
        versions: &Versions,
        turn: &mut Turn,
    ) -> Result<Vec<ModRevision>, Pause> {
        let keep = self.per_pass;
        loop {
            match &mut self.pass.stage {
                Stage::Collecting => {
                    self.collect(versions, turn)?;
                    let ranking = Ranking::new(self.sort, self.pass.best.len(), keep);
                    self.pass.stage = Stage::Sorting(ranking);
                }
                Stage::Sorting(ranking) => {
                    ranking.finish(&mut self.pass.best, versions, turn)?;
                    self.pass.best.truncate(keep);
                    if self.pass.has_seen_all() {
                        self.pass.stage = Stage::Returning(0);
                    } else {
                        self.pass.cutoff = self.pass.best.last().map(|worst| worst.at);
                        self.pass.stage = Stage::Collecting;
                    }
                }
                Stage::Returning(returned) => {
                    let next = self.pass.best[*returned..].iter().take(STEP.min(self.left));
                    let next: Vec<_> = next.map(|record| record.at).collect();
                    *returned += next.len();
                    self.left -= next.len();
                    if *returned == self.pass.best.len() {
                        self.begin_next_pass();
                    }
                    return Ok(next);
                }
            }
        }
    }

    fn begin_next_pass(&mut self) {
        let mut best = std::mem::take(&mut self.pass.best);
        if best.len() < self.per_pass {
            self.left = 0;
        }
        self.after = best.last().map(|last| last.at);
        best.clear();
        self.pass = Pass { best, ..Pass::new(self.candidates.clone()) };
    }

    /// Adds the candidates between `after` and the cutoff, until all are seen or there are twice as
    /// many as a pass returns.
    fn collect(&mut self, versions: &Versions, turn: &mut Turn) -> Result<(), Pause> {
        let sort = self.sort;
        let pass = &mut self.pass;
        let mut field_of = |at| Field::read(&versions.history.indexed(at), sort, turn);
        let after = self.after.map(&mut field_of).transpose()?;
        let cutoff = pass.cutoff.map(&mut field_of).transpose()?;

        while !pass.has_seen_all() && pass.best.len() < 2 * self.per_pass.max(MIN_PASS) {
            let Some(&at) = pass.found.last() else {
                pass.found = pass.walk.step(versions, turn)?;
                pass.found.reverse();
                turn.spend(1)?;
                continue;
            };

            let mut is_wanted = true;
            if after.is_some() || cutoff.is_some() {
                let field = Field::read(&versions.history.indexed(at), sort, turn)?;
                is_wanted = after.as_ref().is_none_or(|after| field.order(after, sort).is_gt())
                    && cutoff.as_ref().is_none_or(|cutoff| field.order(cutoff, sort).is_lt());
            }
            if is_wanted {
                pass.best.push(Ranked::new(at, pass.seen));
            }
            pass.seen += 1;
            pass.found.pop();
            turn.spend(1)?;
        }
        Ok(())
    }
}

/// All that decides the place of a record.
struct Field<'a> {
    number: Option<i64>,
    /// Empty unless the sort is by value.
    value: Cow<'a, [u8]>,
    key: &'a [u8],
}

impl<'a> Field<'a> {
    fn read(kv: &KvRef<'a>, sort: Sort, turn: &mut Turn) -> Result<Self, Pause> {
        let number = number(kv, sort.target);
        let value = if number.is_none() { turn.read(kv)? } else { Cow::default() };
        Ok(Self { number, value, key: kv.key })
    }

    fn order(&self, other: &Self, sort: Sort) -> Ordering {
        let ascending = self.number.cmp(&other.number).then_with(|| self.value.cmp(&other.value));
        directed(ascending, sort).then_with(|| self.key.cmp(other.key))
    }
}
