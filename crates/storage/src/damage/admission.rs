//! Keeps commands out of the journal that could not be applied because a value is damaged.
//!
//! Once a command is in the journal, every member and every replay must decide it in the same way.
//! A member that cannot read the value may neither guess nor skip the command, so it would have to
//! stop. Before the append, refusing costs only that one request.

use std::sync::Arc;

use basics::EngineError;
use encryption::Encryption;
use state::{
    Allowance, Command, CompareTarget, DamagedValue, KeyRange, KvRef, Op, Pause, Put, RangeQuery,
    Records, Selection, Slot, State, Turn, Txn, Value, Values, View,
};
use tokio::sync::{Semaphore, oneshot};

use super::spare::Spares;
use crate::disk_path::DiskPath;
use crate::spawner::Spawner;

/// Up to this many bytes of single keys are read on the caller's thread.
const INLINE_BYTES: usize = 256 << 10;
/// The larger checks that run at a time.
const JOBS: usize = 4;

/// Reads the values on disk that a command may need in apply, before the command is queued.
///
/// It does not evaluate the command, so it also reads values that only the other branch of a
/// transaction needs.
pub struct Admission {
    spawner: Arc<dyn Spawner>,
    jobs: Arc<Semaphore>,
    /// `None` if the journal is shared, because it then holds a copy of everything.
    spares: Option<Arc<Spares>>,
}

impl Admission {
    /// Spare copies go to `folder`, if there is one. `state` is the recovered one.
    pub fn new(
        spawner: Arc<dyn Spawner>,
        folder: Option<&DiskPath>,
        encryption: &Encryption,
        state: &State,
    ) -> Self {
        let spares = folder.map(|folder| Spares::new(folder, encryption.clone(), state.slot()));
        Self { spawner, jobs: Arc::new(Semaphore::new(JOBS)), spares: spares.map(Arc::new) }
    }

    /// The keys whose current value may decide the outcome of `command`. Most commands have none.
    #[inline]
    pub fn needs(command: &Command) -> Vec<KeyRange> {
        let mut ranges = Vec::new();
        match command.bare() {
            Command::Put(put) => add_put(put, &mut ranges),
            Command::Txn(txn) => add_txn(txn, &mut ranges),
            _ => {}
        }
        ranges
    }

    /// Returns the first damaged value in `ranges`. `applied` is the newest slot in `view`, or a
    /// later one.
    pub async fn check(
        &self,
        ranges: Vec<KeyRange>,
        view: Arc<View>,
        applied: Slot,
    ) -> Result<Option<DamagedValue>, EngineError> {
        if view.sizes().on_disk == 0 {
            return Ok(None);
        }

        let reader = Reader { view, applied, spares: self.spares.clone() };
        if reader.is_cheap(&ranges) {
            return Ok(reader.read(&ranges, || false).err());
        }

        let permit = Arc::clone(&self.jobs).acquire_owned().await;
        let (done, result) = oneshot::channel();
        let work = move || {
            let damaged = reader.read(&ranges, || done.is_closed()).err();
            drop(permit);
            drop(done.send(damaged));
        };
        // A failed spawn drops `done`. The command has not been queued, so the client can safely
        // try again.
        drop(self.spawner.run("admit", Box::new(work)));
        result.await.map_err(|_| EngineError::TooManyRequests)
    }

    /// Tells that the checkpoint at `slot` is durable.
    pub fn checkpointed(&self, slot: Slot) {
        if let Some(spares) = &self.spares {
            spares.checkpointed(slot);
        }
    }
}

fn add_put(put: &Put, ranges: &mut Vec<KeyRange>) {
    if put.ignore_value {
        ranges.push(KeyRange::point(put.key.clone()));
    }
}

fn add_txn(txn: &Txn, ranges: &mut Vec<KeyRange>) {
    for compare in &txn.compare {
        if matches!(compare.target, CompareTarget::Value(_)) {
            ranges.push(compare.range.clone());
        }
    }
    for op in txn.success.iter().chain(&txn.failure) {
        match op {
            Op::Put(put) => add_put(put, ranges),
            Op::Txn(txn) => add_txn(txn, ranges),
            Op::Range(_) | Op::DeleteRange(_) => {}
        }
    }
}

/// The check of one command.
struct Reader {
    view: Arc<View>,
    applied: Slot,
    spares: Option<Arc<Spares>>,
}

impl Reader {
    fn is_cheap(&self, ranges: &[KeyRange]) -> bool {
        let on_disk = |range: &KeyRange| match self.view.get(&range.key).map(|kv| kv.value) {
            Some(Value::OnDisk { len, .. }) => len as usize,
            _ => 0,
        };
        ranges.iter().all(KeyRange::is_point)
            && ranges.iter().map(on_disk).sum::<usize>() <= INLINE_BYTES
    }

    fn read(
        &self,
        ranges: &[KeyRange],
        is_cancelled: impl Fn() -> bool,
    ) -> Result<(), DamagedValue> {
        for (index, range) in ranges.iter().enumerate() {
            if range.is_point() {
                self.view.get(&range.key).map_or(Ok(()), |kv| self.read_one(&kv))?;
            // A transaction may compare the same range many times. It is read once.
            } else if !is_cancelled() && !ranges[..index].contains(range) {
                self.read_range(range, &is_cancelled)?;
            }
        }
        Ok(())
    }

    /// Reads in turns, so that a range of any size takes no memory and a cancelled check ends.
    fn read_range(
        &self,
        range: &KeyRange,
        is_cancelled: impl Fn() -> bool,
    ) -> Result<(), DamagedValue> {
        let query = RangeQuery { range: range.clone(), ..RangeQuery::default() };
        let selection = Selection::range(query, self.view.revision());
        let mut records = Records::new(selection, Allowance::new(0));
        loop {
            let visited = records.visit(&*self.view, Values::Read, &mut Turn::long(), |kv, _| {
                self.read_one(kv).map_err(|damaged| Pause::Unreadable(Box::new(damaged)))?;
                if is_cancelled() { Err(Pause::TurnOver) } else { Ok(()) }
            });
            match visited {
                Err(Pause::Unreadable(damaged)) => return Err(*damaged),
                Err(Pause::TurnOver) if !is_cancelled() => {}
                Err(Pause::TurnOver) | Ok(()) => return Ok(()),
            }
        }
    }

    fn read_one(&self, kv: &KvRef<'_>) -> Result<(), DamagedValue> {
        // Only a value on disk can be damaged.
        if matches!(kv.value, Value::InMemory(_)) {
            return Ok(());
        }
        let value = kv.read_value()?;
        if let Some(spares) = &self.spares {
            spares.keep(kv, &value, self.applied);
        }
        Ok(())
    }
}
