//! Rebuilds a state from an archived checkpoint and the segments after it.

use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;

use bytes::Bytes;
use futures::{StreamExt, stream};
use journal::Slot;
use state::{
    CheckpointLoader, Command, DecodeError, Entry, Level, PackReader, Revision, State, Timestamp,
};
use storage::OpenError;
use storage::values::ValueFolder;

use super::moment::ClockStep;
use crate::catalog::{Checkpoint, Step, Timeline, last_good};
use crate::contents::{Contents, Manifest};
use crate::error::Error;
use crate::name::{Link, Name};
use crate::store::{Store, Wanted};
use crate::{segment, timestamp};

/// Listings in one replay. The leader can merge or expire segments while they are read.
const MAX_LISTINGS: u32 = 3;

/// Receives the number of bytes that are done, and the total.
pub type Progress<'a> = &'a mut dyn FnMut(u64, u64);

/// Hears of each object that was read and checked.
pub(crate) type OnRead<'a> = &'a mut dyn FnMut(Name);

/// Where a replay stops before its last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    /// Nowhere.
    Last,
    /// Nowhere, and it leaves out compactions, so that the state has all history since its
    /// checkpoint.
    History,
    /// At the first entry after the slot `after` whose clock is later than `time`.
    Time { time: Timestamp, after: Slot },
    /// At exactly this revision, and not before the end of an import that has it.
    Revision(Revision),
}

/// A state on its way to a goal.
pub(crate) struct Replay {
    pub(crate) state: State,
    /// The time of the last applied entry, or of the checkpoint.
    pub(super) time: Timestamp,
    /// A step back of the clock that was found in the last segment, and not in the names.
    pub(super) hidden_step: Option<ClockStep>,
    /// The segment at whose damage the replay has stopped.
    pub(super) damaged_segment: Option<Name>,
    /// The replay fails if the keys of the state take more memory than this after a segment.
    pub(crate) max_key_bytes: u64,
    /// The last applied entry.
    at: Link,
    goal: Goal,
    values: ValueFolder,
}

/// An entry of a segment.
struct Archived {
    link: Link,
    entry: Entry,
}

impl Replay {
    /// Loads a checkpoint, which includes a comparison with the digest in its trailer.
    pub(crate) async fn load(
        store: &Store,
        checkpoint: &Checkpoint,
        contents: Contents,
        goal: Goal,
        mut values: ValueFolder,
        on_read: OnRead<'_>,
    ) -> Result<Self, Error> {
        let hasher = RandomState::new();
        let mut loader = CheckpointLoader::with_hash(Box::new(move |key| hasher.hash_one(key)));
        let mut push = |name: Name, blocks: &[u8]| {
            loader.push(blocks).map_err(|error| Error::damaged(name, error))?;
            values.make_room_in(&mut loader).map_err(no_room)
        };

        on_read(checkpoint.first_part());
        match contents {
            Contents::Full { first_part } => {
                push(checkpoint.first_part(), &first_part)?;
                drop(first_part);
                let bytes = checkpoint.bytes / u64::from(checkpoint.parts.max(1));
                let rest = || checkpoint.part_names().skip(1);
                let wanted = rest().map(|name| Wanted { name, bytes }).collect();
                let mut parts = stream::iter(rest()).zip(store.read_all(wanted));
                while let Some((name, payload)) = parts.next().await {
                    push(name, &payload?)?;
                    on_read(name);
                }
            }
            Contents::Packed(Manifest { packed, objects }) => {
                push(checkpoint.first_part(), &packed.head)?;
                let payloads = store.read_all(objects.clone());
                let mut packs = stream::iter(packed.packs.iter().zip(objects)).zip(payloads);
                while let Some(((pack, Wanted { name, .. }), payload)) = packs.next().await {
                    let mut reader = PackReader::new(pack);
                    let live = reader.live_records(&payload?);
                    let live = live.and_then(|live| reader.finish().map(|()| live));
                    push(name, &live.map_err(|error| Error::damaged(name, error))?)?;
                    on_read(name);
                }
                push(checkpoint.first_part(), &packed.trailer)?;
            }
        }

        let state = loader.finish().map_err(|error| Error::damaged(checkpoint.name(), error))?;
        if state.cluster().level() > Level::NEWEST {
            return Err(Error::newer(checkpoint.name()));
        }
        Ok(Self {
            state,
            time: checkpoint.end.time,
            hidden_step: None,
            damaged_segment: None,
            max_key_bytes: u64::MAX,
            at: checkpoint.end.link,
            goal,
            values,
        })
    }

    /// Applies the entries up to `last`, or up to the goal if that comes first.
    pub(crate) async fn advance(
        &mut self,
        store: &Store,
        timeline: &Timeline,
        last: Link,
        on_read: OnRead<'_>,
    ) -> Result<(), Error> {
        // A gap or a missing object may only mean that the listing is old. The replay then goes on
        // from where it has got, with the segments of a new one.
        let mut steps = timeline.chain(self.at.slot, last);
        for _ in 1..MAX_LISTINGS {
            let error = match steps {
                Ok(steps) => match self.follow(store, steps, on_read).await {
                    Err(error @ Error::Missing(_)) => error,
                    result => return result,
                },
                Err(gap) => gap,
            };
            let catalog = store.catalog().await?;
            steps = catalog.timeline(timeline.id()).ok_or(error)?.chain(self.at.slot, last);
        }
        self.follow(store, steps?, on_read).await
    }

    /// Applies the entries of `steps`, while the next segments are downloaded.
    async fn follow(
        &mut self,
        store: &Store,
        steps: Vec<Step>,
        on_read: OnRead<'_>,
    ) -> Result<(), Error> {
        let wanted =
            |Step { segment, .. }: &Step| Wanted { name: segment.name(), bytes: segment.bytes };
        let wanted = steps.iter().map(wanted).collect();

        let mut segments = stream::iter(steps).zip(store.read_all(wanted));
        while let Some((step, payload)) = segments.next().await {
            let segment = step.segment.name();
            let entries = payload.and_then(|payload| {
                on_read(segment);
                self.entries_of(step, payload)
            });
            let entries = entries.map_err(|error| match error {
                Error::Damaged(text) => {
                    self.damaged_segment = Some(segment);
                    Error::Damaged(format!("{text}; {}", last_good(self.state.revision())))
                }
                other => other,
            })?;

            let flow = self.apply_entries(entries)?;
            while self.state.maintain(usize::MAX) {}
            self.values.make_room((&mut self.state).into()).map_err(no_room)?;
            if self.state.sizes().keys > self.max_key_bytes {
                return Err(Error::Refused(
                    "the keys of the archived state do not fit into memory".into(),
                ));
            }
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// The entries that `step` takes from its segment.
    fn entries_of(&self, step: Step, payload: Bytes) -> Result<Vec<Archived>, Error> {
        let name = step.segment.name();
        let after = step.segment.after;
        let records = segment::decode(after.slot, payload);
        let records = records.ok_or_else(|| Error::damaged(name, "an entry is truncated"))?;

        // The chain was chosen by names. Here the nonces confirm that the segment continues the
        // very entry that was applied last, which can be in its middle.
        let index_after = |link| {
            [after].into_iter().chain(records.iter().map(Link::from)).position(|own| own == link)
        };
        let (Some(first), Some(end)) = (index_after(self.at), index_after(step.until)) else {
            return Err(Error::Damaged(format!(
                "object {name} belongs to another history than slot {}",
                self.at.slot
            )));
        };

        let decode = |record: &journal::Record| match Entry::decode(&record.body) {
            Ok(entry) if entry.level() <= Level::NEWEST => {
                Ok(Archived { link: record.into(), entry })
            }
            Ok(_) | Err(DecodeError::Newer { .. }) => Err(Error::newer(name)),
            Err(error) => Err(Error::damaged(name, error)),
        };
        records[first..end].iter().map(decode).collect()
    }

    fn apply_entries(&mut self, entries: Vec<Archived>) -> Result<ControlFlow<()>, Error> {
        let count = self.count_before_time(&entries);
        let flow =
            if count < entries.len() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };

        for Archived { link, mut entry } in entries.into_iter().take(count) {
            self.at = link;
            self.time = entry.clock;
            match self.goal {
                Goal::Revision(revision) => apply_until(&mut self.state, entry, revision),
                Goal::Last | Goal::Time { .. } => apply(&mut self.state, &entry),
                Goal::History => {
                    entry
                        .commands
                        .retain(|command| !matches!(command.bare(), Command::Compact { .. }));
                    entry.origins.clear();
                    apply(&mut self.state, &entry);
                }
            }

            if let Some(undecided) = self.state.undecided() {
                return Err(Error::Unavailable(format!(
                    "a temporary file is damaged: {undecided}"
                )));
            }
            if self.state.superseded().is_some() {
                return Err(Error::Damaged(format!(
                    "slot {} replaces the state by one that is in another timeline",
                    link.slot
                )));
            }
            if matches!(self.goal, Goal::Revision(revision) if has_reached(&self.state, revision)) {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(flow)
    }

    /// How many of `entries` come before the time that is the goal.
    fn count_before_time(&mut self, entries: &[Archived]) -> usize {
        let Goal::Time { time, after } = self.goal else { return entries.len() };

        // The names have shown that the entries up to `after` belong to the state, whatever their
        // clocks say.
        let certain = entries.partition_point(|archived| archived.link.slot <= after);
        let clocks: Vec<Timestamp> =
            entries[certain..].iter().map(|archived| archived.entry.clock).collect();

        // Earlier versions did not end a segment where the clock went back.
        if let Some(pair) = clocks.windows(2).find(|pair| timestamp::goes_back(pair[0], pair[1])) {
            self.hidden_step = Some(ClockStep { from: pair[0], to: pair[1] });
            return certain
                + clocks.iter().rposition(|clock| *clock <= time).map_or(0, |at| at + 1);
        }
        certain + clocks.iter().take_while(|clock| **clock <= time).count()
    }
}

fn no_room(error: OpenError) -> Error {
    Error::Unavailable(error.to_string())
}

fn apply(state: &mut State, entry: &Entry) {
    state.apply(state.slot().next(), entry);
}

/// An import gets its leases and users after its last revision, and takes none for them.
pub(super) fn has_reached(state: &State, revision: Revision) -> bool {
    state.revision() > revision || (state.revision() == revision && state.intake().is_none())
}

/// Applies commands until the state has `revision`, which can be in the middle of the entry. Each
/// command then counts as an entry, so the state's slot runs ahead of the journal's; a restore
/// resets it anyway.
fn apply_until(state: &mut State, entry: Entry, revision: Revision) {
    // A command adds at most one revision, so an entry with fewer commands cannot pass the goal. An
    // entry of another epoch is not split, because the state has to judge it as a whole.
    let distance = revision.0.abs_diff(state.revision().0);
    if (entry.commands.len() as u64) < distance || entry.epoch != state.epoch() {
        return apply(state, &entry);
    }

    for command in entry.commands {
        if !has_reached(state, revision) && state.undecided().is_none() {
            let epoch = state.epoch();
            let clock = entry.clock;
            apply(state, &Entry { epoch, clock, commands: vec![command], origins: Vec::new() });
        }
    }
}
