//! The contents of an archive, derived from a listing. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::iter;
use std::time::Duration;

use engine::StoreId;
use journal::{Object, Slot};
use state::{Revision, Timestamp};

use crate::error::Error;
use crate::name::{Content, KeyId, Link, Name, Point, TimelineId};
use crate::note::{Note, Origin, PartialRollback, Proof, Sighting};
use crate::succession::Succession;
use crate::timestamp;

/// An archived checkpoint of which all parts exist. Its packs are known only from its manifest.
#[derive(Clone, Copy, Debug)]
pub struct Checkpoint {
    /// The point of its state.
    pub end: Point,
    /// The stored size of its parts, and of the packs that came with it.
    pub bytes: u64,
    pub(crate) parts: u32,
    pub(crate) key: KeyId,
}

impl Checkpoint {
    pub(crate) fn name(&self) -> Name {
        Name { end: self.end, content: Content::Checkpoint { parts: self.parts }, key: self.key }
    }

    pub(crate) const fn first_part(&self) -> Name {
        Name { end: self.end, content: Content::Part(0), key: self.key }
    }

    pub(crate) fn part_names(&self) -> impl Iterator<Item = Name> + use<> {
        let Self { end, key, .. } = *self;
        (0..self.parts).map(move |number| Name { end, content: Content::Part(number), key })
    }
}

/// Consecutive archived entries. Segments can overlap: after a leader change, a repeated upload or
/// a merge.
#[derive(Clone, Copy, Debug)]
pub struct Segment {
    /// The entry before its first.
    pub after: Link,
    /// Its last entry.
    pub end: Point,
    /// Its stored size.
    pub bytes: u64,
    key: KeyId,
}

impl Segment {
    pub(crate) fn name(&self) -> Name {
        Name { end: self.end, content: Content::Segment { after: self.after }, key: self.key }
    }

    fn listed(&self) -> Listed {
        Listed { name: self.name(), bytes: self.bytes }
    }
}

/// A segment in a chain, and the last entry to take from it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) segment: Segment,
    pub(crate) until: Link,
}

/// One history of a cluster. It has at least one checkpoint.
#[derive(Clone, Debug)]
pub struct Timeline {
    checkpoints: Vec<Checkpoint>,
    segments: Vec<Segment>,
}

impl Timeline {
    /// Its number.
    #[must_use]
    pub fn id(&self) -> TimelineId {
        self.start().timeline
    }

    /// Its checkpoints, oldest first.
    #[must_use]
    pub fn checkpoints(&self) -> &[Checkpoint] {
        &self.checkpoints
    }

    /// Its segments, ordered by their last slot.
    #[must_use]
    pub fn segments(&self) -> &[Segment] {
        &self.segments
    }

    /// The oldest point that can be restored.
    #[must_use]
    pub fn start(&self) -> Point {
        self.checkpoints[0].end
    }

    /// The newest point that can be restored.
    #[must_use]
    pub fn end(&self) -> Point {
        self.head().max(self.newest_checkpoint().end)
    }

    /// The part from its newest checkpoint that is not after `slot`; `None` if it has none.
    pub(crate) fn since_checkpoint_before(&self, slot: Slot) -> Option<Self> {
        let first = self.checkpoints.iter().rposition(|it| it.end.link.slot <= slot)?;
        let start = self.checkpoints[first].end.link.slot;
        let earlier = self.segments.partition_point(|segment| segment.end.link.slot <= start);
        Some(Self {
            checkpoints: self.checkpoints[first..].to_vec(),
            segments: self.segments[earlier..].to_vec(),
        })
    }

    /// The point from which copying continues. A checkpoint can be ahead of it.
    pub(crate) fn head(&self) -> Point {
        self.segments.last().map_or(self.start(), |last| last.end.max(self.start()))
    }

    pub(crate) fn newest_checkpoint(&self) -> &Checkpoint {
        self.checkpoints.last().expect("a timeline has a checkpoint")
    }

    /// The segments that lead from the state at `from` to the entry `to`, in order.
    ///
    /// The search goes backwards, from each segment to the entry that it names as its predecessor.
    /// So it skips segments that a copy of the cluster wrote before it moved to a timeline of its
    /// own: they have the same slots, but other entries.
    pub(crate) fn chain(&self, from: Slot, to: Link) -> Result<Vec<Step>, Error> {
        self.steps(from, to).map_err(|lacking| self.gap(from, lacking))
    }

    /// True if there is such a chain. Unlike a description of the gap, this looks at no segment
    /// before `from`.
    pub(crate) fn has_chain(&self, from: Slot, to: Link) -> bool {
        self.steps(from, to).is_ok()
    }

    /// The chain, or the last slot that it lacks.
    fn steps(&self, from: Slot, to: Link) -> Result<Vec<Step>, Slot> {
        let mut steps = Vec::new();
        let mut until = to;
        while until.slot > from {
            let segment = self.segment_with(until).ok_or(until.slot)?;
            steps.push(Step { segment, until });
            until = segment.after;
        }
        steps.reverse();
        Ok(steps)
    }

    /// Checks, as far as a listing can, that segments lead from the newest checkpoint to `to`.
    ///
    /// # Errors
    /// One is missing or empty.
    pub fn check_entries(&self, to: Link) -> Result<(), Error> {
        let steps = self.chain(self.newest_checkpoint().end.link.slot, to)?;
        match steps.iter().find(|step| step.segment.bytes == 0) {
            Some(empty) => Err(Error::damaged(empty.segment.name(), "it is empty")),
            None => Ok(()),
        }
    }

    /// A segment that has `entry`: the longest that ends with it, or else one that spans its slot.
    /// The name of the latter does not show that it has this very entry, so a replay checks that.
    fn segment_with(&self, entry: Link) -> Option<Segment> {
        let first = self.segments.partition_point(|segment| segment.end.link < entry);
        let later = &self.segments[first..];
        let exact = later.iter().take_while(|segment| segment.end.link == entry);
        let spans = |segment: &&Segment| {
            segment.after.slot < entry.slot && entry.slot < segment.end.link.slot
        };
        exact.min_by_key(|segment| segment.after).or_else(|| later.iter().find(spans)).copied()
    }

    /// The last point to which the segments lead from `from` without a gap.
    pub(crate) fn reach(&self, from: Point) -> Point {
        let mut reached = from;
        for segment in &self.segments {
            if (segment.after.slot..segment.end.link.slot).contains(&reached.link.slot) {
                reached = segment.end;
            }
        }
        reached
    }

    /// Describes the first gap on the way from the state at `from` to the entry `last`, which no
    /// segment has.
    fn gap(&self, from: Slot, last: Slot) -> Error {
        let mut starts = self.checkpoints.iter().map(|checkpoint| checkpoint.end);
        let start = starts.rfind(|end| end.link.slot <= from).unwrap_or_else(|| self.start());
        let before = self.reach(start);

        let later = self.segments.iter().map(|segment| segment.after.slot);
        let last = later.filter(|after| *after > before.link.slot).fold(last, Slot::min);
        Error::Damaged(format!(
            "timeline {} lacks the entries {} to {last}; {}",
            self.id(),
            before.link.slot.next().min(last),
            last_good(before.revision)
        ))
    }
}

/// The way around a damaged or missing segment.
pub(crate) fn last_good(revision: Revision) -> String {
    format!(
        "the last good revision before that is {revision}, which --revision {revision} restores"
    )
}

/// Prints the range that can be restored.
impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.id();
        let start = self.start();
        let end = self.end();
        let from = timestamp::format(start.time);
        let to = timestamp::format(end.time.max(start.time));
        write!(f, "timeline {id}: {from} to {to}, revisions {} to {}", start.revision, end.revision)
    }
}

/// The place at which a rollback, a restore or a repair has left a history behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Jump {
    /// The end of that history.
    pub from: Point,
    /// The start of the new timeline.
    pub to: Point,
}

/// An object of a timeline, as it is listed.
#[derive(Clone, Copy, Debug)]
struct Listed {
    name: Name,
    bytes: u64,
}

/// Gathers a [`Catalog`] from a listing in any order.
#[derive(Default)]
pub(crate) struct CatalogBuilder {
    segments: BTreeMap<TimelineId, Vec<Segment>>,
    others: Vec<Listed>,
    sightings: Vec<Sighting>,
    notes: BTreeSet<Note>,
}

impl CatalogBuilder {
    /// Passes over an object that is neither part of a timeline nor a note.
    pub(crate) fn add(&mut self, object: &Object) {
        let bytes = object.size;
        match Name::parse(&object.name) {
            Some(Name { end, content: Content::Segment { after }, key }) => {
                let segment = Segment { after, end, bytes, key };
                self.segments.entry(end.timeline).or_default().push(segment);
            }
            Some(name) => self.others.push(Listed { name, bytes }),
            None => match Note::parse(&object.name) {
                Some(Note::Sighting(sighting)) => self.sightings.push(sighting),
                note => self.notes.extend(note),
            },
        }
    }

    pub(crate) fn finish(self) -> Catalog {
        let Self { segments, mut others, mut sightings, notes } = self;
        sort(&mut others, |listed| listed.name);
        sort(&mut sightings, |sighting| *sighting);

        // Only a complete checkpoint makes a timeline, because segments alone restore nothing.
        // Names sort by timeline and slot, so the lists come out in order.
        let mut timelines = BTreeMap::new();
        for checkpoint in others.iter().filter_map(|it| complete_checkpoint(&it.name, &others)) {
            let empty = Timeline { checkpoints: Vec::new(), segments: Vec::new() };
            timelines.entry(checkpoint.end.timeline).or_insert(empty).checkpoints.push(checkpoint);
        }

        for (id, mut segments) in segments {
            sort(&mut segments, Segment::name);
            match timelines.get_mut(&id) {
                Some(timeline) => timeline.segments = segments,
                None => others.extend(segments.iter().map(Segment::listed)),
            }
        }
        sort(&mut others, |listed| listed.name);

        let spans = timelines.values().map(|timeline| timeline.start()..=timeline.end());
        let succession = Succession::new(spans, &notes);
        Catalog { timelines, others, sightings, notes, succession }
    }
}

/// Sorts in place. A folder that changes while it is listed can show a name twice.
fn sort<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K) {
    items.sort_unstable_by_key(&key);
    items.dedup_by_key(|item| key(item));
    items.shrink_to_fit();
}

/// All objects of an archive at the time of a listing.
///
/// A year of backups has some hundred thousand, and a member lists them every few minutes. So each
/// is held once, parsed, in a sorted list. Whoever has to wait keeps only what it needs of this.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    timelines: BTreeMap<TimelineId, Timeline>,
    /// The objects of checkpoints, and the segments that none of `timelines` has, in order.
    others: Vec<Listed>,
    /// In order. There can be one for each checkpoint.
    sightings: Vec<Sighting>,
    /// The other notes, which are few.
    notes: BTreeSet<Note>,
    succession: Succession,
}

impl Catalog {
    /// Which timeline has taken the place of which.
    #[must_use]
    pub const fn succession(&self) -> &Succession {
        &self.succession
    }

    pub(crate) const fn succession_mut(&mut self) -> &mut Succession {
        &mut self.succession
    }

    /// Checks that the archive has been used.
    ///
    /// # Errors
    /// It has no backup, which usually means a wrong URL.
    pub fn require_backup(&self) -> Result<(), Error> {
        if self.last_id() == TimelineId(0) {
            let text = "there is no backup here: the URL must be the --archive of a server, which \
                        writes the first backup once it has started";
            return Err(Error::Refused(text.to_owned()));
        }
        Ok(())
    }

    /// The timelines that have a complete checkpoint, oldest first.
    pub fn timelines(&self) -> impl DoubleEndedIterator<Item = &Timeline> {
        self.timelines.values()
    }

    pub(crate) fn timeline(&self, id: TimelineId) -> Option<&Timeline> {
        self.timelines.get(&id)
    }

    /// The last entries of the current timelines that no abandonment puts in doubt.
    #[must_use]
    pub fn last_entries(&self) -> Vec<Point> {
        let succession = &self.succession;
        let certain = succession.current().filter(|id| succession.abandoned_from(*id).is_empty());
        certain.filter_map(|id| Some(self.timeline(id)?.end())).collect()
    }

    /// True if the store was on a timeline at `time` that has been abandoned, and none that counts
    /// has gone on beside it.
    #[must_use]
    pub fn was_astray_at(&self, time: Timestamp) -> bool {
        let mut begun = self.timelines().rev().filter(|it| it.start().time <= time);
        let is_abandoned = |it: &Timeline| self.succession.is_abandoned(it.id());
        begun.next().filter(|newest| is_abandoned(newest)).is_some_and(|newest| {
            !begun.any(|earlier| !is_abandoned(earlier) && earlier.end().time > newest.end().time)
        })
    }

    /// The last jump to a new timeline on the way to a store that has `revision` now. `None` once
    /// the timeline before it has expired.
    #[must_use]
    pub fn last_jump(&self, revision: Revision) -> Option<Jump> {
        let begun = self.timelines().filter(|it| it.start().revision <= revision);
        let new = begun.max_by_key(|it| it.start().revision)?;
        let replaced = self.timelines().rev();
        let mut replaced =
            replaced.filter(|it| self.succession.successor(it.id()) == Some(new.id()));
        let jump = Jump { from: replaced.next()?.end(), to: new.start() };

        // A timeline also begins when a store comes back to an archive that it has done without.
        // A jump skips 25 revisions for each millisecond, which is more than that store has
        // written.
        let skipped = jump.to.revision.0 - jump.from.revision.0;
        let milliseconds = jump.to.time.0.saturating_sub(jump.from.time.0);
        (skipped > milliseconds.cast_signed().max(1)).then_some(jump)
    }

    pub(crate) fn partial_rollbacks(&self) -> impl Iterator<Item = PartialRollback> {
        self.notes.iter().filter_map(|note| match note {
            Note::Partial(rollback) => Some(*rollback),
            _ => None,
        })
    }

    /// The stored size of all objects.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.objects().map(|object| object.bytes).sum()
    }

    /// The highest revision in any timeline; `None` if the archive is empty.
    #[must_use]
    pub fn highest_revision(&self) -> Option<Revision> {
        self.names().map(|name| name.end.revision).max()
    }

    /// The cluster that has last written a timeline; `None` if that was a version that did not note
    /// it.
    #[must_use]
    pub fn origin(&self, timeline: TimelineId) -> Option<Origin> {
        self.notes.iter().rev().find_map(|note| match note {
            Note::Origin(origin) if origin.timeline == timeline => Some(*origin),
            _ => None,
        })
    }

    /// The newest proof. One that claims to be later than `now` had a wrong clock, and does not
    /// count.
    #[must_use]
    pub fn proof(&self, now: Timestamp) -> Option<Proof> {
        self.proofs().filter(|proof| !timestamp::goes_back(proof.time, now)).last()
    }

    /// All proofs, oldest first.
    pub(crate) fn proofs(&self) -> impl Iterator<Item = Proof> + '_ {
        self.notes.iter().filter_map(|note| match note {
            Note::Proof(proof) => Some(*proof),
            _ => None,
        })
    }

    /// All sightings, oldest first.
    pub(crate) fn sightings(&self) -> impl DoubleEndedIterator<Item = Sighting> + '_ {
        self.sightings.iter().copied()
    }

    /// The running time in the newest sighting.
    pub(crate) fn noted_running_time(&self) -> Duration {
        self.sightings.last().map(|newest| newest.running).unwrap_or_default()
    }

    /// The timeline that a store has begun after the end of `timeline`, if its first checkpoint has
    /// not arrived.
    pub(crate) fn unfinished_successor(&self, timeline: &Timeline) -> Option<TimelineId> {
        let newest = self.timelines().next_back()?.id();
        self.notes.iter().rev().find_map(|note| {
            let Note::Origin(origin) = note else { return None };
            let follows = origin.timeline > newest && origin.since.slot > timeline.end().link.slot;
            follows.then_some(origin.timeline)
        })
    }

    /// The numbers of all challenges, oldest first.
    pub(crate) fn challenges(&self) -> impl DoubleEndedIterator<Item = u64> + '_ {
        self.notes.iter().filter_map(|note| match note {
            Note::Challenge(number) => Some(*number),
            _ => None,
        })
    }

    /// The number of the challenge that leaders wait for.
    pub(crate) fn next_challenge(&self) -> u64 {
        self.challenges().next_back().map_or(1, |last| last.saturating_add(1))
    }

    /// The stored size of an object.
    pub(crate) fn size(&self, name: &Name) -> u64 {
        self.find(name).unwrap_or_default()
    }

    pub(crate) fn has(&self, name: &Name) -> bool {
        self.find(name).is_some()
    }

    fn find(&self, name: &Name) -> Option<u64> {
        size_among(&self.others, name).or_else(|| {
            let segments = &self.timeline(name.end.timeline)?.segments;
            Some(segments[segments.binary_search_by_key(name, Segment::name).ok()?].bytes)
        })
    }

    /// All names, ordered by timeline and slot.
    pub(crate) fn names(&self) -> impl Iterator<Item = Name> + '_ {
        self.objects().map(|object| object.name)
    }

    /// Merges the two sorted lists.
    fn objects(&self) -> impl Iterator<Item = Listed> + '_ {
        let segments = self.timelines.values().flat_map(Timeline::segments);
        let mut segments = segments.map(Segment::listed).peekable();
        let mut others = self.others.iter().copied().peekable();
        iter::from_fn(move || {
            let is_next = |it: &Listed| others.peek().is_none_or(|other| it.name < other.name);
            segments.next_if(is_next).or_else(|| others.next())
        })
    }

    /// The highest timeline number in use, even if that timeline has lost its checkpoints; 0 if
    /// there is none. Parts and packs alone do not count: they are from a first checkpoint that was
    /// never finished.
    pub(crate) fn last_id(&self) -> TimelineId {
        let mut names = self.others.iter().map(|object| object.name);
        let last = names.rfind(|name| !matches!(name.content, Content::Part(_) | Content::Pack(_)));
        last.map(|name| name.end.timeline).unwrap_or_default()
    }

    /// The number for a new timeline of `writer`. The notes about a deleted timeline would be taken
    /// for its own, so they count too. Only the writer's own unfinished attempt is repeated.
    pub(crate) fn next_id(&self, writer: Option<StoreId>) -> TimelineId {
        let noted = self.notes.iter().filter_map(|note| match *note {
            Note::Writer(timeline, store) if Some(store) != writer => Some(timeline),
            Note::Ending(ending) => Some(ending.by),
            Note::Abandoned(timeline, _) => Some(timeline),
            _ => None,
        });
        let noted = noted.chain(self.sightings().map(|sighting| sighting.timeline));
        TimelineId(noted.fold(self.last_id(), TimelineId::max).0.saturating_add(1))
    }

    /// The objects of checkpoints whose upload is in progress or was interrupted. Packs from before
    /// the newest checkpoint of a timeline are left out, because it may name them.
    pub(crate) fn loose_parts(&self) -> Vec<Name> {
        let finished = Vec::from_iter(self.finished_checkpoints().map(|name| name.end));
        let is_finished = |end: Point| finished.binary_search(&end).is_ok();
        let is_outlived = |end: Point| {
            self.timeline(end.timeline).is_some_and(|it| end < it.newest_checkpoint().end)
        };
        let is_loose = |name: &Name| match name.content {
            Content::Part(_) => !is_finished(name.end),
            Content::Pack(_) => !is_finished(name.end) && !is_outlived(name.end),
            Content::Checkpoint { .. } | Content::Segment { .. } => false,
        };
        self.names().filter(is_loose).collect()
    }

    /// Fails if what is left of a checkpoint shows that `timeline` went on beyond its present end.
    pub(crate) fn check_end(&self, timeline: &Timeline) -> Result<(), Error> {
        let end = timeline.end();
        let is_beyond =
            |lost: &Point| lost.timeline == end.timeline && lost.revision > end.revision;
        match self.incomplete_checkpoints().map(|name| name.end).filter(is_beyond).last() {
            None => Ok(()),
            Some(lost) => Err(Error::Damaged(format!(
                "timeline {} has lost its checkpoint of revision {}, and no entries lead there; {}",
                end.timeline,
                lost.revision,
                last_good(end.revision)
            ))),
        }
    }

    /// The finished checkpoints that have lost a part.
    pub(crate) fn incomplete_checkpoints(&self) -> impl Iterator<Item = Name> + '_ {
        self.finished_checkpoints().filter(|name| complete_checkpoint(name, &self.others).is_none())
    }

    /// The objects that complete a checkpoint, in order.
    fn finished_checkpoints(&self) -> impl Iterator<Item = Name> + '_ {
        let names = self.others.iter().map(|object| object.name);
        names.filter(|name| matches!(name.content, Content::Checkpoint { .. }))
    }
}

fn size_among(sorted: &[Listed], name: &Name) -> Option<u64> {
    Some(sorted[sorted.binary_search_by(|object| object.name.cmp(name)).ok()?].bytes)
}

/// The checkpoint that `name` completes; `None` if it is another object, or a part is missing.
fn complete_checkpoint(name: &Name, sorted: &[Listed]) -> Option<Checkpoint> {
    let Content::Checkpoint { parts } = name.content else { return None };
    let checkpoint = Checkpoint { end: name.end, bytes: 0, parts, key: name.key };
    let parts = checkpoint.part_names().map(|part| size_among(sorted, &part));
    let bytes = parts.sum::<Option<u64>>()?;
    let pack = |number| size_among(sorted, &Name { content: Content::Pack(number), ..*name });
    Some(Checkpoint { bytes: bytes + (0..).map_while(pack).sum::<u64>(), ..checkpoint })
}
