//! Tells which timeline has taken the place of which, and so whether history has forked. No I/O.
//!
//! A new timeline notes where those before it ended. One that goes on beyond that slot has shown
//! that its store is alive, and the note is void. A timeline that nothing has replaced, and that
//! the operator has not abandoned, is *current*. An archive with several of those has *forked*, and
//! neither revisions nor clocks can tell which of them counts.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::RangeInclusive;

use engine::StoreId;
use journal::Slot;

use crate::name::{Point, TimelineId};
use crate::note::{Ending, Note};
use crate::timestamp;

/// The relations among the timelines of one listing.
#[derive(Clone, Debug, Default)]
pub struct Succession {
    /// For each timeline with a complete checkpoint, those that have replaced it.
    replaced_by: BTreeMap<TimelineId, BTreeSet<TimelineId>>,
    abandoned: BTreeSet<TimelineId>,
    /// Also of timelines that have expired. Those of earlier releases have none.
    writers: BTreeMap<TimelineId, StoreId>,
    /// The endings whose timeline has gone on.
    void: Vec<Ending>,
}

impl Succession {
    /// `spans` has the first and the last point of each timeline.
    pub(crate) fn new(
        spans: impl Iterator<Item = RangeInclusive<Point>>,
        notes: &BTreeSet<Note>,
    ) -> Self {
        let spans: BTreeMap<_, _> = spans.map(|span| (span.start().timeline, span)).collect();
        let has_gone_on = |timeline, at: Slot| {
            at == Slot(0) || spans.get(&timeline).is_some_and(|span| span.end().link.slot > at)
        };

        let mut this = Self::default();
        let mut endings = Vec::new();
        for note in notes {
            match *note {
                Note::Writer(timeline, store) => {
                    this.writers.entry(timeline).or_insert(store);
                }
                Note::Abandoned(timeline, at) if !has_gone_on(timeline, at) => {
                    this.abandoned.insert(timeline);
                }
                Note::Ending(ending) if has_gone_on(ending.timeline, ending.at) => {
                    this.void.push(ending);
                }
                Note::Ending(ending) => endings.push(ending),
                _ => {}
            }
        }

        // A timeline without such notes, as earlier releases write them, replaces those that had
        // ended by the clock when it began.
        let noted: BTreeSet<_> = endings.iter().chain(&this.void).map(|it| it.by).collect();
        let mut unnoted = spans.clone();
        unnoted.retain(|timeline, _| !noted.contains(timeline));
        endings.retain(|ending| ending.by > ending.timeline);
        for (&timeline, span) in &spans {
            let later = unnoted.range((Excluded(timeline), Unbounded));
            let follows = |start: &Point| !timestamp::goes_back(span.end().time, start.time);
            let by_clock = later.filter(|(_, later)| follows(later.start())).map(|(id, _)| *id);
            let mut by: BTreeSet<_> = by_clock.collect();

            // The way also leads through a successor that has expired. One that was never finished
            // leads nowhere. Endings are in the order of their timelines.
            let mut ended = BTreeSet::from([timeline]);
            while let Some(earlier) = ended.pop_first() {
                let first = endings.partition_point(|ending| ending.timeline < earlier);
                for ending in endings[first..].iter().take_while(|it| it.timeline == earlier) {
                    let found = if spans.contains_key(&ending.by) { &mut by } else { &mut ended };
                    found.insert(ending.by);
                }
            }
            this.replaced_by.insert(timeline, by);
        }
        this
    }

    /// The timelines that nothing has replaced and nobody has abandoned, oldest first.
    pub fn current(&self) -> impl Iterator<Item = TimelineId> + '_ {
        self.kept().filter(|timeline| self.successor(*timeline).is_none())
    }

    /// True if several timelines are current.
    #[must_use]
    pub fn is_forked(&self) -> bool {
        self.current().count() > 1
    }

    /// True if the operator has given the timeline up, and it has not gone on since.
    #[must_use]
    pub fn is_abandoned(&self, timeline: TimelineId) -> bool {
        self.abandoned.contains(&timeline)
    }

    /// The timelines that are not abandoned, oldest first.
    pub(crate) fn kept(&self) -> impl DoubleEndedIterator<Item = TimelineId> + '_ {
        self.replaced_by.keys().copied().filter(|timeline| !self.is_abandoned(*timeline))
    }

    /// The first timeline that has replaced this one.
    pub(crate) fn successor(&self, timeline: TimelineId) -> Option<TimelineId> {
        self.replaced_by.get(&timeline)?.iter().copied().find(|by| !self.is_abandoned(*by))
    }

    /// `timeline`, its successor, that one's successor, and so on.
    pub(crate) fn line_from(&self, timeline: TimelineId) -> impl Iterator<Item = TimelineId> + '_ {
        std::iter::successors(Some(timeline), |earlier| self.successor(*earlier))
    }

    /// Those that are abandoned among `timeline` and the ones that were begun in its place. Whoever
    /// has given up one of the latter has kept a store with a part of it, or none. Until that store
    /// has gone on in the archive, nothing shows which.
    pub(crate) fn abandoned_from(&self, timeline: TimelineId) -> Vec<TimelineId> {
        let all = self.without_abandonments();
        all.line_from(timeline).filter(|later| self.is_abandoned(*later)).collect()
    }

    pub(crate) fn writer(&self, timeline: TimelineId) -> Option<StoreId> {
        self.writers.get(&timeline).copied()
    }

    /// True if `writer` has written the timeline, or may have: it was not noted.
    pub(crate) fn may_be_of(&self, timeline: TimelineId, writer: Option<StoreId>) -> bool {
        self.writer(timeline).zip(writer).is_none_or(|(noted, writer)| noted == writer)
    }

    /// True if all that is current may be of `writer`.
    #[must_use]
    pub fn is_only_of(&self, writer: StoreId) -> bool {
        !self.is_forked() && self.current().all(|timeline| self.may_be_of(timeline, Some(writer)))
    }

    /// True if `store` has written a timeline, even one that has expired.
    #[must_use]
    pub fn has_writer(&self, store: StoreId) -> bool {
        self.writers.values().any(|writer| *writer == store)
    }

    pub(crate) fn has_several_writers(&self) -> bool {
        let writers = self.replaced_by.keys().map(|timeline| self.writer(*timeline));
        writers.collect::<BTreeSet<_>>().len() > 1
    }

    pub(crate) fn abandon(&mut self, timelines: impl IntoIterator<Item = TimelineId>) {
        self.abandoned.extend(timelines);
    }

    pub(crate) fn without_abandonments(&self) -> Self {
        Self { abandoned: BTreeSet::new(), ..self.clone() }
    }

    /// Counts the other side of a fork as abandoned, if one side is of `writer`.
    pub(crate) fn prefer(&mut self, writer: StoreId) {
        let is_own = |this: &Self, timeline| this.writer(timeline) == Some(writer);
        while self.current().any(|timeline| is_own(self, timeline)) {
            let Some(other) = self.current().find(|timeline| !is_own(self, *timeline)) else {
                return;
            };
            self.abandoned.insert(other);
        }
    }

    /// Applies to an account's timelines what the `catalogue` of its service shows of their
    /// writers. An account that is not loaded cannot go on to show that its store is alive.
    ///
    /// The service that asks, `asking`, runs. So its own timelines count, even before its catalogue
    /// has begun one after those that were abandoned.
    pub(crate) fn follow(&mut self, catalogue: &Self, asking: Option<StoreId>) {
        let rivals = catalogue.rivals();
        let writers = &self.writers;
        for (timeline, replaced_by) in &mut self.replaced_by {
            let own = writers.get(timeline);
            let is_rival = |by: &StoreId| rivals.contains(by) && own != Some(by);
            replaced_by.retain(|by| !writers.get(by).is_some_and(is_rival));
        }

        let mut given_up = catalogue.abandoned_writers();
        given_up.retain(|writer| Some(*writer) != asking);
        let of_those = writers.iter().filter(|(_, writer)| given_up.contains(writer));
        self.abandoned.extend(of_those.map(|(timeline, _)| *timeline));
    }

    /// The writers that have begun a timeline while the store before them went on.
    fn rivals(&self) -> BTreeSet<StoreId> {
        let stands = |ending: &&Ending| {
            !self.is_abandoned(ending.timeline)
                && self.writer(ending.timeline) != self.writer(ending.by)
        };
        self.void.iter().filter(stands).filter_map(|ending| self.writer(ending.by)).collect()
    }

    /// The writers whose newest timeline is abandoned.
    fn abandoned_writers(&self) -> BTreeSet<StoreId> {
        let newest: BTreeMap<_, _> =
            self.writers.iter().map(|(id, writer)| (*writer, *id)).collect();
        newest.into_iter().filter(|(_, id)| self.is_abandoned(*id)).map(|(it, _)| it).collect()
    }
}
