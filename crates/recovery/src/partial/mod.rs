//! Takes some keys of a running store back, while the rest goes on.
//!
//! These are ordinary writes, one revision for each key, so no revision jumps and no watch ends.
//! Each is made only if its key is still as the preview has seen it. Nothing is recorded about the
//! progress: a key that is back no longer differs, so a second run does just what the first has
//! left.

mod scope;

use std::collections::BTreeMap;

use backup::Progress;
use basics::counted;
use bytes::Bytes;
use engine::Engine;
use engine::timeline::RollbackError;
use futures::future::try_join_all;
use offline::restore::StoreError;
use state::{Checkpoint, Command, DeleteRange, KeyRange, LeaseId, Op, Put, Revision, State, View};

pub use self::scope::Scope;
use crate::difference::{Changes, Difference, Pair, Rest, differing};
use crate::plan::check_complete;
use crate::takeover::{Takeover, commit_if_unchanged};
use crate::{kubernetes, sessions};

/// The writes that are in flight together, so that they share entries.
const BATCH_KEYS: usize = 256;
const BATCH_BYTES: u64 = 1 << 20;

/// The writes that take a [`Scope`] back. Making one changes no store.
pub struct Partial {
    earlier: View,
    /// In the order in which they are made.
    writes: Vec<Write>,
    /// The leases that returning keys need and the store no longer has, with their time to live.
    leases: BTreeMap<LeaseId, i64>,
    takeover: Takeover,
    /// The revision of the preview, to which the scope can be taken in order to undo this.
    pub previewed: Revision,
    /// What the writes do.
    pub difference: Difference,
    /// What clients will notice, and what stays as it is.
    pub warnings: Vec<String>,
}

struct Write {
    key: Bytes,
    /// The revision at which the key was last written; 0 if it is absent.
    seen: Revision,
    /// When the version that comes back was created; `None` if the key is deleted.
    created: Option<Revision>,
    bytes: u64,
}

/// A finished partial rollback.
#[derive(Debug)]
pub struct Written {
    /// The store's revision after it.
    pub revision: Revision,
    /// Names the keys that were left, because clients had changed them meanwhile.
    pub warnings: Vec<String>,
}

impl Partial {
    /// Compares `earlier` with `present`. Keys that have changed after `previewed` are left alone.
    /// Blocks.
    ///
    /// # Errors
    /// If the scope has no key, or the store cannot tell what has changed after `previewed`.
    pub fn plan(
        earlier: &State,
        present: &Checkpoint,
        scope: &Scope,
        previewed: Option<Revision>,
    ) -> Result<Self, StoreError> {
        check_complete(earlier)?;
        let old = present.view();
        let new = earlier.view();
        let located = scope.locate([old, &new])?;
        let previewed = check_previewed(old, previewed)?;

        let is_lock = |pair: &Pair<'_>| pair.old.iter().chain(&pair.new).any(sessions::is_lock);
        let is_unchanged = |pair: &Pair<'_>| match pair.old {
            Some(kv) => kv.mod_revision <= previewed,
            None => matches!(old.get_at(pair.key, previewed), Ok(None)),
        };
        let (locks, changes): (Vec<_>, Vec<_>) =
            differing(old, &new, |key| located.contains(key)).partition(is_lock);
        let (mut changes, later): (Vec<_>, Vec<_>) = changes.into_iter().partition(is_unchanged);

        let mut warnings = Vec::from_iter(left_alone(later.iter().map(|pair| pair.key)));
        if !locks.is_empty() {
            warnings.push(format!(
                "locks and elections stay with their present holders, which leaves {} out",
                counted(locks.len(), "key")
            ));
        }

        let mut roots = kubernetes::roots(old);
        roots
            .retain(|root| changes.iter().any(|it| kubernetes::path_below(root, it.key).is_some()));
        let takeover = Takeover::of_objects(old, &roots, &mut warnings);
        changes.retain(|pair| !takeover.holds(pair.key));
        for root in &roots {
            warnings.extend(kubernetes::what_stays_outside(root, old, &changes));
        }

        let is_gone = |id: &LeaseId| present.leases().binary_search_by_key(id, |it| it.0).is_err();
        let needed = changes.iter().filter_map(|pair| Some(pair.new?.lease)).filter(is_gone);
        let leases =
            BTreeMap::from_iter(needed.filter_map(|id| Some((id, earlier.leases().ttl(id)?))));

        let rest = Rest {
            leases: Changes { added: leases.len() as u64, ..Changes::default() },
            ..Rest::between(present, present, present.auth())
        };
        let difference = Difference::of(changes.iter().copied(), rest);

        // An owner is older than what it owns, so a garbage collector that starts after an
        // interruption finds no orphan. The deletions come last.
        let mut writes = Vec::from_iter(changes.iter().map(Write::of));
        writes.sort_by_key(|write| (write.created.is_none(), write.created));
        Ok(Self { earlier: new.clone(), writes, leases, takeover, previewed, difference, warnings })
    }

    /// Makes the writes. `is_wanted` counts only until the first: half of a namespace is worse than
    /// all of it, so the rest follows even if the operator has left.
    ///
    /// # Errors
    /// If the store refuses a write or does not answer. Some of the others may have been made.
    pub async fn write(
        self,
        engine: &Engine,
        is_wanted: &dyn Fn() -> bool,
        progress: Progress<'_>,
    ) -> Result<Written, RollbackError> {
        let bytes = self.writes.iter().map(|write| write.bytes).sum();
        let quota = engine.status();
        if quota.quota.is_some_and(|limit| quota.in_use_bytes + bytes > limit) {
            return Err(RollbackError::Refused(format!(
                "the keys need {}, which the quota does not leave: raise it, or compact",
                basics::human_size(bytes)
            )));
        }

        self.takeover.begin(engine, is_wanted).await?;
        let written = self.takeover.during(engine, self.write_all(engine, bytes, progress)).await;
        self.takeover.end(engine).await;

        let left = written.map_err(RollbackError::Unfinished)?;
        let warnings = Vec::from_iter(left_alone(left.into_iter()));
        Ok(Written { revision: engine.view().revision(), warnings })
    }

    /// Returns the keys that have changed since the plan.
    async fn write_all(
        &self,
        engine: &Engine,
        total: u64,
        progress: Progress<'_>,
    ) -> Result<Vec<&[u8]>, String> {
        let mut left = Vec::new();
        let mut done = 0;
        let mut rest = &self.writes[..];
        while !rest.is_empty() {
            let mut bytes = 0;
            let fits = |write: &&Write| {
                let has_room = bytes < BATCH_BYTES;
                bytes += if has_room { write.bytes } else { 0 };
                has_room
            };
            let count = rest.iter().take(BATCH_KEYS).take_while(fits).count();
            let (batch, later) = rest.split_at(count);
            rest = later;

            // This also waits while a memory limit holds writes back.
            if !engine.check_quota(bytes).await.map_err(|error| error.to_string())? {
                return Err("the store is full".to_owned());
            }
            self.grant_leases(engine, batch).await?;
            let made = try_join_all(batch.iter().map(|write| self.make(engine, write))).await?;
            left.extend(batch.iter().zip(made).filter(|(_, made)| !made).map(|it| &it.0.key[..]));

            done += bytes;
            progress(done, total);
        }
        Ok(left)
    }

    /// A lease comes back with its first key, and may have expired again before a later one.
    async fn grant_leases(&self, engine: &Engine, batch: &[Write]) -> Result<(), String> {
        let needed = batch.iter().filter_map(|write| Some(self.earlier.get(&write.key)?.lease));
        let needed =
            BTreeMap::from_iter(needed.filter_map(|id| Some((id, *self.leases.get(&id)?))));

        // The store refuses a lease that exists, which is as good.
        let grant = |(id, ttl)| engine.commit_internal(Command::LeaseGrant { id, ttl });
        try_join_all(needed.into_iter().map(grant)).await.map(drop).map_err(|it| it.to_string())
    }

    async fn make(&self, engine: &Engine, write: &Write) -> Result<bool, String> {
        let key = write.key.clone();
        let op = match self.earlier.get(&key) {
            Some(kv) => {
                let value = kv.read_value().map_err(|damaged| damaged.to_string())?;
                let value = value.into_owned().into();
                Op::Put(Put { key, value, lease: kv.lease, ..Put::default() })
            }
            None => Op::DeleteRange(DeleteRange { range: KeyRange::point(key), prev_kv: false }),
        };
        commit_if_unchanged(engine, &write.key, write.seen, op).await
    }
}

impl Write {
    fn of(pair: &Pair<'_>) -> Self {
        Self {
            key: Bytes::copy_from_slice(pair.key),
            seen: pair.old.map_or(Revision(0), |kv| kv.mod_revision),
            created: pair.new.map(|kv| kv.create_revision),
            bytes: (pair.key.len() + pair.new.map_or(0, |kv| kv.value.len())) as u64,
        }
    }
}

/// Only the history tells whether a key that is absent has been deleted after the preview.
fn check_previewed(present: &View, previewed: Option<Revision>) -> Result<Revision, StoreError> {
    let Some(previewed) = previewed else { return Ok(present.revision()) };
    present.resolve(previewed).map_err(|_| {
        StoreError(format!(
            "the store's history does not have revision {previewed}, so it cannot tell what has \
             changed since: make a new preview, without --unchanged-since"
        ))
    })
}

fn left_alone<'a>(keys: impl ExactSizeIterator<Item = &'a [u8]>) -> Option<String> {
    let count = keys.len();
    (count > 0).then(|| {
        format!(
            "left out, because clients have changed {} since the preview; a new rollback takes \
             them back too: {}",
            counted(count, "key"),
            kubernetes::names(keys, usize::MAX)
        )
    })
}
