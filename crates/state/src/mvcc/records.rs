//! Reads the records of a selection from a view, in turns and in bounded memory.

use super::count::Count;
use super::finder::Finder;
use super::lookahead::Lookahead;
use super::prefetch::Prefetch;
use super::record::KvRef;
use super::segment::{Location, Segments, SegmentsId};
use super::turn::{Pause, Turn};
use super::value::Value;
use super::versions::Versions;
use crate::allowance::{Allowance, Reservation};
use crate::ids::ModRevision;
use crate::selection::Selection;

/// So few locations are kept for a second reading without asking the allowance.
const ALWAYS_KEPT: usize = if cfg!(test) { 1 } else { 16 };

/// What a range response says besides its records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// True if the limit left out keys.
    pub more: bool,
    /// The number of keys in the range, without regard to limit and filters.
    pub count: i64,
}

/// What the caller of [`Records::visit`] does with values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Values {
    /// It needs no more than their lengths, or reads only some.
    Skipped,
    /// It reads all, so those on disk are requested ahead of it.
    Read,
}

/// A reader of the records of one selection. It holds no view: each call is given one, which is the
/// view that the selection was made for, or a later one that is not compacted above
/// [`Selection::oldest_revision`].
///
/// A response is read twice, for its length and for its bytes. As far as the allowance goes, the
/// first reading keeps the locations of the records for the second.
#[derive(Debug)]
pub struct Records {
    selection: Selection,
    allowance: Allowance,
    /// `None` before the first step of a search.
    finder: Option<Finder>,
    /// The number of records that the search has found.
    found: usize,
    /// The number of records that the caller has taken.
    taken: usize,
    /// The result of the search's last step.
    window: Vec<ModRevision>,
    /// Where the last of the found records are in `layout`; all of them while `keeping` is set.
    located: Vec<Location>,
    layout: SegmentsId,
    keeping: Option<Kept>,
    lookahead: Lookahead,
    more: bool,
    count: Option<Count>,
}

/// The memory of kept locations, beyond [`ALWAYS_KEPT`].
#[derive(Debug, Default)]
struct Kept {
    memory: Vec<Reservation>,
}

impl Records {
    /// A reader that goes through the records once.
    #[must_use]
    pub fn new(selection: Selection, allowance: Allowance) -> Self {
        Self {
            selection,
            allowance,
            finder: None,
            found: 0,
            taken: 0,
            window: Vec::new(),
            located: Vec::new(),
            layout: SegmentsId::default(),
            keeping: None,
            lookahead: Lookahead::default(),
            more: false,
            count: None,
        }
    }

    /// A reader that will be [rewound](Records::rewind).
    #[must_use]
    pub fn twice(selection: Selection, allowance: Allowance) -> Self {
        Self { keeping: Some(Kept::default()), ..Self::new(selection, allowance) }
    }

    /// The number of records that have been taken since the start or the last rewind.
    #[must_use]
    pub const fn taken(&self) -> usize {
        self.taken
    }

    /// The memory that it keeps between turns, besides what it has from the allowance. That is tens
    /// of kilobytes, and for a sort up to two more bytes for each key of the range.
    #[must_use]
    pub fn unreserved_bytes(&self) -> usize {
        let sort = match &self.finder {
            Some(Finder::Sorted(sorter)) => sorter.unreserved_bytes(),
            _ => 0,
        };
        let locations = if self.keeping.is_some() { 0 } else { self.located.capacity() };
        sort + locations * size_of::<Location>() + self.window.capacity() * size_of::<ModRevision>()
    }

    /// Passes the remaining records to `take`, in their order. A record for which `take` fails is
    /// the first of the next call.
    ///
    /// # Errors
    /// The error of `take`, or a [`Pause`].
    pub fn visit<'v, E: From<Pause>>(
        &mut self,
        view: &'v impl AsRef<Versions>,
        values: Values,
        turn: &mut Turn,
        mut take: impl FnMut(&KvRef<'v>, &mut Turn) -> Result<(), E>,
    ) -> Result<(), E> {
        let versions = view.as_ref();
        let history = &versions.history;
        let keys_only =
            matches!(&self.selection, Selection::Range { query, .. } if query.keys_only);
        let reads_ahead = values == Values::Read && !keys_only && history.has_files();
        self.follow_layout(history);

        loop {
            while self.taken >= self.found {
                if !self.find_more(versions, turn)? {
                    return Ok(());
                }
            }

            let first = self.located.len() - (self.found - self.taken);
            for (index, mut kv) in (first..).zip(Prefetch::new(history, &self.located[first..])) {
                if reads_ahead && self.found > 1 {
                    if let Some(due) = self.lookahead.due(self.taken) {
                        let later = self.located.get(index + due - self.taken..);
                        let records = Prefetch::new(history, later.unwrap_or_default());
                        self.lookahead.announce(due, records.map(|kv| kv.value));
                    }
                    turn.expect_run_until(self.lookahead.end_of_run(self.taken));
                }
                if keys_only {
                    kv.value = Value::EMPTY;
                }
                take(&kv, turn)?;
                self.taken += 1;
                turn.spend(1)?;
            }
        }
    }

    /// Takes one step of the search. False if that has ended.
    fn find_more(&mut self, versions: &Versions, turn: &mut Turn) -> Result<bool, Pause> {
        let finder = self
            .finder
            .get_or_insert_with(|| Finder::new(&self.selection, versions, &self.allowance));
        if finder.has_ended() {
            // A sort gives its memory back.
            *finder = Finder::Ended;
            return Ok(false);
        }

        self.window = finder.step(versions, turn)?;
        if let Selection::Range { query, .. } = &self.selection
            && self.found + self.window.len() > query.most_keys()
        {
            self.window.truncate(query.most_keys() - self.found);
            self.more = true;
        }
        self.found += self.window.len();

        if !self.keeps(self.found) {
            self.keeping = None;
            self.located = Vec::new();
        }
        versions.history.locate_indexed(&self.window, &mut self.located);
        if self.found <= self.taken {
            // The step found nothing, or only records that were taken before the search was begun
            // again.
            turn.spend(self.window.len())?;
        }
        Ok(true)
    }

    /// True if `count` locations may be kept. Makes room for them.
    fn keeps(&mut self, count: usize) -> bool {
        let Some(kept) = &mut self.keeping else { return false };
        if count <= self.located.capacity().max(ALWAYS_KEPT) {
            return true;
        }

        let capacity = count.max(self.located.capacity() * 3 / 2);
        let more = (capacity - self.located.capacity()) * size_of::<Location>();
        let Some(memory) = self.allowance.reserve(more) else { return false };
        kept.memory.push(memory);
        self.located.reserve_exact(capacity - self.located.len());
        true
    }

    /// Locations hold only for the segments in which they were looked up. In others, this looks up
    /// the window again, and if the caller is not that far yet, begins the search again.
    fn follow_layout(&mut self, history: &Segments) {
        if self.layout.is_of(history) {
            return;
        }
        self.layout = history.id();
        self.lookahead = Lookahead::default();
        if self.located.is_empty() {
            return;
        }

        self.keeping = None;
        self.located = Vec::new();
        if self.found.saturating_sub(self.taken) <= self.window.len() {
            history.locate_indexed(&self.window, &mut self.located);
        } else {
            self.finder = None;
            self.found = 0;
        }
    }

    /// The totals, once [`Records::visit`] has come to the end.
    ///
    /// # Errors
    /// [`Pause::TurnOver`].
    pub fn totals(
        &mut self,
        view: &impl AsRef<Versions>,
        turn: &mut Turn,
    ) -> Result<Totals, Pause> {
        let versions = view.as_ref();
        let count = match &self.selection {
            Selection::Range { query, before }
                if self.more || query.count_only || query.has_filters() =>
            {
                let begin = || Count::begin(versions, &query.range, *before);
                self.count.get_or_insert_with(begin).finish(versions, turn)?
            }
            _ => self.found as i64,
        };
        if basics::planted("page-past-more") && self.selection.oldest_revision() < versions.revision
        {
            return Ok(Totals { more: false, count });
        }
        Ok(Totals { more: self.more, count })
    }

    /// Returns to the first record, once [`Records::visit`] has come to the end.
    pub fn rewind(&mut self) {
        self.taken = 0;
        self.lookahead = Lookahead::default();
        self.window = Vec::new();
        if self.keeping.is_none() {
            self.finder = None;
            self.found = 0;
            self.located = Vec::new();
        }
    }
}
