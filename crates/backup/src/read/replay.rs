//! Rebuilds a state from an archived checkpoint and the segments after it.

use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;

use bytes::Bytes;
use engine::{OpenError, ValueFolder};
use futures::{StreamExt, stream};
use state::{CheckpointLoader, DecodeError, Entry, Level, Position, Revision, State, Timestamp};

use super::target::Target;
use crate::catalog::{Checkpoint, Step, Timeline};
use crate::error::Error;
use crate::name::{Link, Name};
use crate::segment;
use crate::store::Store;

/// Listings in one replay. The leader can merge or expire segments while they are read.
const MAX_LISTINGS: u32 = 3;

/// Receives the number of bytes that are done, and the total.
pub type Progress<'a> = &'a mut dyn FnMut(u64, u64);

/// Hears of each object that was read and checked, with the size of its payload.
pub(super) type OnRead<'a> = &'a mut dyn FnMut(Name, u64);

/// A state on its way to a target.
pub(super) struct Replay {
    pub(super) state: State,
    /// The time of the last applied entry, or of the checkpoint.
    pub(super) time: Timestamp,
    /// The last applied entry.
    at: Link,
    target: Target,
    values: ValueFolder,
}

impl Replay {
    /// Loads a checkpoint, which includes a comparison with the digest in its trailer.
    pub(super) async fn load(
        store: &Store,
        checkpoint: &Checkpoint,
        target: Target,
        mut values: ValueFolder,
        on_read: OnRead<'_>,
    ) -> Result<Self, Error> {
        let hasher = RandomState::new();
        let mut loader = CheckpointLoader::with_hash(Box::new(move |key| hasher.hash_one(key)));
        let names: Vec<Name> = checkpoint.part_names().collect();
        let mut parts = stream::iter(names.clone()).zip(store.read_all(names));
        while let Some((name, payload)) = parts.next().await {
            let payload = payload?;
            loader.push(&payload).map_err(|error| Error::damaged(name, error))?;
            values.make_room_in(&mut loader).map_err(no_room)?;
            on_read(name, payload.len() as u64);
        }
        let state = loader.finish().map_err(|error| Error::damaged(checkpoint.name(), error))?;
        if state.cluster().level() > Level::NEWEST {
            return Err(Error::newer(checkpoint.name()));
        }
        Ok(Self { state, time: checkpoint.end.time, at: checkpoint.end.link, target, values })
    }

    /// Applies the entries up to `last`, or up to the target if that comes first.
    pub(super) async fn advance(
        &mut self,
        store: &Store,
        timeline: &Timeline,
        last: Link,
        on_read: OnRead<'_>,
    ) -> Result<(), Error> {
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

    async fn follow(
        &mut self,
        store: &Store,
        steps: Vec<Step>,
        on_read: OnRead<'_>,
    ) -> Result<(), Error> {
        let names = steps.iter().map(|step| step.segment.name()).collect();
        let mut segments = stream::iter(steps).zip(store.read_all(names));
        while let Some((step, payload)) = segments.next().await {
            let payload = payload?;
            on_read(step.segment.name(), payload.len() as u64);
            let flow = self.apply_segment(step, payload)?;
            while self.state.maintain(usize::MAX) {}
            self.values.make_room((&mut self.state).into()).map_err(no_room)?;
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    fn apply_segment(&mut self, step: Step, payload: Bytes) -> Result<ControlFlow<()>, Error> {
        let (name, after) = (step.segment.name(), step.segment.after);
        let records = segment::decode(after.slot, payload);
        let records = records.ok_or_else(|| Error::damaged(name, "an entry is truncated"))?;
        let index_after = |link| {
            [after].into_iter().chain(records.iter().map(Link::from)).position(|own| own == link)
        };
        let (Some(first), Some(end)) = (index_after(self.at), index_after(step.until)) else {
            return Err(Error::Damaged(format!(
                "object {name} belongs to another history than slot {}",
                self.at.slot
            )));
        };
        for record in &records[first..end] {
            let entry = match Entry::decode(&record.body) {
                Ok(entry) if entry.level() <= Level::NEWEST => entry,
                Ok(_) | Err(DecodeError::Newer { .. }) => return Err(Error::newer(name)),
                Err(error) => return Err(Error::damaged(name, error)),
            };
            if matches!(self.target, Target::Time(time) if entry.clock > time) {
                return Ok(ControlFlow::Break(()));
            }
            (self.at, self.time) = (record.into(), entry.clock);
            match self.target {
                Target::Revision(revision) => apply_until(&mut self.state, entry, revision),
                Target::Latest | Target::Time(_) => apply(&mut self.state, &entry),
            }
            if let Some(undecided) = state::undecided(&self.state) {
                return Err(Error::Unavailable(format!(
                    "a temporary file is damaged: {undecided}"
                )));
            }
            if self.target == Target::Revision(self.state.revision()) {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

fn no_room(error: OpenError) -> Error {
    Error::Unavailable(error.to_string())
}

fn apply(state: &mut State, entry: &Entry) {
    state.apply(Position(state.position().0 + 1), entry);
}

/// Applies commands until the state has `revision`, which can be in the middle of the entry. Each command then counts as an
/// entry, so the state's position no longer matches the slot; a restore resets it anyway.
fn apply_until(state: &mut State, entry: Entry, revision: Revision) {
    let distance = revision.0.abs_diff(state.revision().0);
    if (entry.commands.len() as u64) < distance || entry.epoch != state.epoch() {
        return apply(state, &entry);
    }
    for command in entry.commands {
        if state.revision() < revision && state::undecided(state).is_none() {
            let (epoch, clock) = (state.epoch(), entry.clock);
            apply(state, &Entry { epoch, clock, commands: vec![command], origins: Vec::new() });
        }
    }
}
