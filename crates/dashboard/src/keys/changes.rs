//! The recent changes in a range, newest first: filtered, and grouped by the object that changed.
//!
//! A call walks back through the history until its page is full or its work is used up, and says
//! where the next call goes on. That may be inside a revision, because one deletion can have a
//! million keys. An object may so have a group on several pages, which the browser joins.

use std::collections::HashMap;

use serde::Serialize;
use serde_json::Value;
use state::{KeyRange, KvRef, ModRevision, Revision, Timestamp};

use super::describe::{Author, Change, Describer};
use super::kubernetes::{Noise, NoiseFilter};
use crate::call::{Arguments, to_json};

const PAGE: usize = 100;
/// The records that one call visits, whether it shows them or not.
pub(super) const MAX_RECORDS: usize = 50_000;
/// The different authors that are listed for a group.
const MAX_AUTHORS: usize = 8;
/// The words of a filter that count.
const MAX_WORDS: usize = 16;

/// The changes that a call asks for.
pub(super) struct Query {
    range: KeyRange,
    /// The changes from here on were on earlier pages.
    end: ModRevision,
    /// The end of the period. Later pages repeat that of the first, so that the period stays put.
    now: Timestamp,
    /// In seconds; `None` for the whole history.
    period: Option<u64>,
    action: Option<Action>,
    /// In lower case. Each must occur in the key, the kind or the author.
    words: Vec<String>,
    shows_noise: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Created,
    Changed,
    Deleted,
}

#[derive(Serialize)]
struct Page {
    groups: Vec<Group>,
    hidden: Hidden,
    /// The arguments for the next page; null on the last.
    next: Option<Cursor>,
    /// The end of the period, in milliseconds since 1970.
    now: u64,
    /// Null unless a compaction has cut the period short.
    compacted: Option<Compaction>,
}

#[derive(Serialize)]
struct Cursor {
    /// A revision.
    before: i64,
    /// The position in it.
    sub: u32,
}

#[derive(Serialize)]
struct Compaction {
    revision: i64,
    /// The time of that revision, if the member knows it.
    at: Option<u64>,
}

/// The changes of one object. A key that is deleted and created again is another object.
#[derive(Serialize)]
struct Group {
    /// The revision that created the object.
    object: i64,
    newest: Change,
    oldest: Change,
    count: usize,
    /// The revision of the version before the oldest change, if that can still be read.
    base: Option<i64>,
    authors: Vec<Author>,
}

/// The number of changes that were left out as noise.
#[derive(Default, Serialize)]
struct Hidden {
    leases: usize,
    events: usize,
    housekeeping: usize,
}

impl Query {
    pub(super) fn new(range: KeyRange, call: &Arguments, clock: Timestamp) -> Self {
        let given = |name| Some(call.number(name)).filter(|number| *number > 0);
        let main = given("before").and_then(|main| main.try_into().ok()).unwrap_or(i64::MAX);
        let sub = call.number("sub").try_into().unwrap_or(u32::MAX);
        let action = match call.text("action") {
            "created" => Some(Action::Created),
            "changed" => Some(Action::Changed),
            "deleted" => Some(Action::Deleted),
            _ => None,
        };
        let words = call.text("find").split_whitespace().take(MAX_WORDS).map(str::to_lowercase);
        Self {
            range,
            end: ModRevision { main: Revision(main), sub },
            now: given("now").map_or(clock, Timestamp),
            period: given("period"),
            action,
            words: words.collect(),
            shows_noise: call.flag("noise"),
        }
    }

    /// The `Changes` of `types.d.ts`.
    pub(super) fn run(&self, mut describer: Describer<'_>) -> Value {
        let view = describer.view;
        let provenance = describer.provenance;
        let first = self.period.map_or(Revision::FIRST, |seconds| {
            provenance
                .first_since(Timestamp(self.now.0.saturating_sub(seconds.saturating_mul(1000))))
        });

        let mut groups = Vec::new();
        let mut positions = HashMap::new();
        let mut noise = NoiseFilter::default();
        let mut hidden = Hidden::default();
        let mut next = None;
        let changes = view.events_before(self.end).take_while(|it| it.mod_revision >= first);
        for (visited, change) in changes.enumerate() {
            if visited == MAX_RECORDS || groups.len() == PAGE || describer.is_spent() {
                next = Some(change.at().successor());
                break;
            }
            if !self.selects(&change) {
                continue;
            }
            if !self.shows_noise
                && let Some(kind) = noise.classify(&change, || describer.content(&change))
            {
                hidden.count(kind);
                continue;
            }
            let described = describer.describe(&change);
            if !self.has_words(change.key, &described) {
                continue;
            }

            // A tombstone does not say when its object was created.
            let previous = view.previous_of(&change);
            let object = match previous {
                _ if !change.tombstone => change.create_revision,
                Some(last) => last.create_revision,
                None => change.mod_revision,
            };
            let position = *positions.entry((change.key, object)).or_insert_with(|| {
                groups.push(Group::new(object, described.clone()));
                groups.len() - 1
            });
            groups[position].add_older(described, previous.map(|it| it.mod_revision));
        }

        let compacted = view.compact_revision();
        let cut = (first < compacted).then(|| Compaction {
            revision: compacted.0,
            at: provenance.time(compacted).map(|at| at.0),
        });
        to_json(&Page {
            groups,
            hidden,
            next: next.map(|next| Cursor { before: next.main.0, sub: next.sub }),
            now: self.now.0,
            compacted: cut,
        })
    }

    fn selects(&self, change: &KvRef<'_>) -> bool {
        self.range.contains(change.key) && self.action.is_none_or(|it| it == Action::of(change))
    }

    /// Searches the description and not its sources, so that a filter finds out nothing that the
    /// user may not see.
    fn has_words(&self, key: &[u8], change: &Change) -> bool {
        if self.words.is_empty() {
            return true;
        }

        let mut text = String::from_utf8_lossy(key).into_owned();
        for name in change.names() {
            text.extend([" ", name]);
        }
        let text = text.to_lowercase();
        self.words.iter().all(|word| text.contains(word))
    }
}

impl Action {
    fn of(change: &KvRef<'_>) -> Self {
        if change.tombstone {
            Self::Deleted
        } else if change.is_create() {
            Self::Created
        } else {
            Self::Changed
        }
    }
}

impl Group {
    fn new(object: Revision, newest: Change) -> Self {
        let oldest = newest.clone();
        Self { object: object.0, newest, oldest, count: 0, base: None, authors: Vec::new() }
    }

    fn add_older(&mut self, change: Change, base: Option<Revision>) {
        let author = &change.author;
        if self.authors.len() < MAX_AUTHORS && !self.authors.contains(author) {
            self.authors.push(author.clone());
        }
        self.count += 1;
        self.oldest = change;
        self.base = base.map(|base| base.0);
    }
}

impl Hidden {
    const fn count(&mut self, noise: Noise) {
        match noise {
            Noise::LeaseRenewal => self.leases += 1,
            Noise::Event => self.events += 1,
            Noise::Housekeeping => self.housekeeping += 1,
        }
    }
}
