//! Takes some keys of a running store back, while the rest goes on.
//!
//! These are ordinary writes, one revision for each key, so no revision jumps and no watch ends.
//! Each is made only if its key is still as the preview has seen it. Nothing is recorded about the
//! progress: a key that is back no longer differs, so a second run does just what the first has
//! left.

mod scope;
mod since;

use std::collections::{BTreeMap, BTreeSet};

use backup::Progress;
use basics::counted;
use bytes::Bytes;
use engine::Engine;
use engine::timeline::RollbackError;
use futures::future::try_join_all;
use offline::restore::StoreError;
use state::{Checkpoint, Command, DeleteRange, KeyRange, LeaseId, Op, Put, Revision, State, View};

use self::scope::Located;
pub use self::scope::Scope;
pub use self::since::Previewed;
use self::since::{Namespace, Since};
use crate::difference::{Changes, Difference, Pair, Rest, differing};
use crate::locks::Reach;
use crate::plan::check_complete;
use crate::takeover::{Takeover, commit_if_unchanged};
use crate::{kubernetes, sessions};

/// The writes that are in flight together, so that they share entries.
const BATCH_KEYS: usize = 256;
const BATCH_BYTES: u64 = 1 << 20;

const TERMINATING: &str = "the namespace is being deleted, which seems to have stalled. If more of \
                           its objects go before the first write, the rollback is refused";

/// The writes that take a [`Scope`] back. Making one changes no store.
pub struct Partial {
    earlier: View,
    located: Located,
    /// The store's revision that the plan has seen.
    planned: Revision,
    namespace: Option<Namespace>,
    /// In the order in which they are made.
    writes: Vec<Write>,
    /// The leases that returning keys need and the store no longer has, with their time to live.
    leases: BTreeMap<LeaseId, i64>,
    takeover: Takeover,
    /// The revision before the first write of an earlier run that this one finishes.
    pub(crate) begun: Option<Revision>,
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
    /// The store's revision before the first write. Taking the scope there undoes the rollback.
    pub before: Revision,
    /// The store's revision after it.
    pub revision: Revision,
    /// Names the keys that were left, because clients had changed them meanwhile.
    pub warnings: Vec<String>,
}

impl Partial {
    /// Compares `earlier` with `present`. Keys that have changed since they were `previewed` are
    /// left alone. Blocks.
    ///
    /// # Errors
    /// If the scope has no key, or is a namespace that is being deleted.
    pub fn plan(
        earlier: &State,
        present: &Checkpoint,
        scope: &Scope,
        previewed: &Previewed,
    ) -> Result<Self, StoreError> {
        check_complete(earlier)?;
        let old = present.view();
        let new = earlier.view();
        let located = scope.locate([old, &new])?;
        let since = Since::new(previewed, old, &located);

        // A client may also make a lock of any key with a lease, as Patroni does.
        let roots = kubernetes::roots(old);
        let is_object =
            |key: &[u8]| roots.iter().any(|root| kubernetes::path_below(root, key).is_some());
        let is_lock = |pair: &Pair<'_>| {
            pair.old.iter().chain(&pair.new).any(sessions::is_lock)
                || (has_new_holder(pair) && !is_object(pair.key))
        };
        let (locks, changes): (Vec<_>, Vec<_>) =
            differing(old, &new, |key| located.contains(key)).partition(is_lock);

        // The plan foresees what `include_last_writes_of_holders` does.
        let locked = Reach::beside(sessions::locks(old).map(|kv| kv.key));
        let is_holders = |pair: &Pair<'_>| {
            let has_lease = pair.old.iter().chain(&pair.new).any(|kv| kv.lease != LeaseId::NONE);
            locked.contains(pair.key) && !has_lease
        };
        let (mut changes, later): (Vec<_>, Vec<_>) =
            changes.into_iter().partition(|pair| since.is_unchanged(pair) || is_holders(pair));

        let mut warnings = Vec::from_iter(left_alone(later.iter().map(|pair| pair.key)));
        if !locks.is_empty() {
            warnings.push(format!(
                "no lock or election goes back to a former holder, which leaves {} out: {}",
                counted(locks.len(), "key"),
                kubernetes::names(locks.iter().map(|pair| pair.key), usize::MAX)
            ));
        }

        let mut roots = roots;
        roots
            .retain(|root| changes.iter().any(|it| kubernetes::path_below(root, it.key).is_some()));
        let takeover = Takeover::of_objects(old, &roots, &mut warnings);
        changes.retain(|pair| !takeover.holds(pair.key));
        let reach = Reach::beside(changes.iter().map(|pair| pair.key));
        let takeover = takeover.with_locks(reach, present, &new, &mut warnings);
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

        let mut writes = Vec::from_iter(changes.iter().map(Write::of));
        writes.sort_by_key(Write::order);

        let has_puts = writes.iter().any(|write| write.created.is_some());
        let begun = since.begun(&new, has_puts);

        let namespace = Namespace::of(previewed, &located).filter(|_| begun.is_none());
        if let Some(namespace) = &namespace {
            namespace.check_not_just_deleted(present.clock()).map_err(StoreError)?;
            if !since.is_empty() || !later.is_empty() {
                namespace.check_not_being_deleted(old).map_err(StoreError)?;
            }
            warnings.extend(namespace.deleted.map(|_| TERMINATING.to_owned()));
        }

        Ok(Self {
            earlier: new.clone(),
            located,
            planned: old.revision(),
            namespace,
            writes,
            leases,
            takeover,
            begun,
            difference,
            warnings,
        })
    }

    /// Checks that the store has room for the writes.
    ///
    /// # Errors
    /// If it has not.
    pub fn check_quota(&self, engine: &Engine) -> Result<(), RollbackError> {
        let status = engine.status();
        let needed = added_bytes(&self.writes);
        if needed > 0 && status.quota.is_some_and(|limit| status.in_use_bytes + needed > limit) {
            return Err(RollbackError::Refused(format!(
                "the keys need {}, which the quota does not leave: raise it, or compact",
                basics::human_size(needed)
            )));
        }
        Ok(())
    }

    fn bytes(&self) -> u64 {
        self.writes.iter().map(|write| write.bytes).sum()
    }

    /// Makes the writes. `is_wanted` counts only until the first: half of a namespace is worse than
    /// all of it, so the rest follows even if the operator has left. `begins` is told
    /// [`Written::before`] ahead of the first write, if there is one.
    ///
    /// # Errors
    /// If the store refuses a write or does not answer. Some of the others may have been made.
    pub async fn write(
        mut self,
        engine: &Engine,
        is_wanted: &dyn Fn() -> bool,
        begins: impl AsyncFnOnce(Revision),
        progress: Progress<'_>,
    ) -> Result<Written, RollbackError> {
        self.takeover.begin(engine, is_wanted).await?;
        let view = engine.view();
        self.include_last_writes_of_holders(&view);
        let before = self.begun.unwrap_or(view.revision());
        let checked = self.check_namespace(&view).map_err(RollbackError::Refused);
        drop(view);

        let work = async {
            checked?;
            if !self.writes.is_empty() {
                begins(before).await;
            }
            self.write_all(engine, progress).await.map_err(RollbackError::Unfinished)
        };
        let left = self.takeover.during(engine, work).await;
        let missed = self.takeover.missed(&engine.view());
        self.takeover.end(engine).await;

        let warnings = Vec::from_iter(left_alone(left?.into_iter()).into_iter().chain(missed));
        Ok(Written { before, revision: engine.view().revision(), warnings })
    }

    /// The holder of a lock has gone on writing until it noticed, and those writes may rest on what
    /// goes back: Vault encrypts a secret with its newest key. So they go back too. Keys with a
    /// lease are left to their clients.
    fn include_last_writes_of_holders(&mut self, present: &View) {
        let is_concerned = |key: &[u8]| {
            let has_lease = |view: &View| view.get(key).is_some_and(|kv| kv.lease != LeaseId::NONE);
            self.takeover.has_taken_lock_beside(key)
                && self.located.contains(key)
                && !has_lease(present)
                && !has_lease(&self.earlier)
        };
        let anew = differing(present, &self.earlier, is_concerned).map(|pair| Write::of(&pair));
        let anew = Vec::from_iter(anew);
        self.writes.retain(|write| !is_concerned(&write.key));
        self.writes.extend(anew);
        self.writes.sort_by_key(Write::order);
    }

    /// The controller manager has gone on deleting until it lost its Lease.
    fn check_namespace(&self, present: &View) -> Result<(), String> {
        let mut events = present.events(self.planned.next()).into_iter().flatten();
        match &self.namespace {
            Some(namespace) if events.any(|event| self.located.contains(event.key)) => {
                namespace.check_not_being_deleted(present)
            }
            _ => Ok(()),
        }
    }

    /// Returns the keys that have changed since the plan.
    async fn write_all(
        &self,
        engine: &Engine,
        progress: Progress<'_>,
    ) -> Result<Vec<&[u8]>, String> {
        let total = self.bytes();
        let mut deletions = Deletions { keys: BTreeSet::new(), seen: self.planned };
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
            let needed = added_bytes(batch);
            if needed > 0 && !engine.check_quota(needed).await.map_err(|error| error.to_string())? {
                return Err("the store is full".to_owned());
            }
            self.grant_leases(engine, batch).await?;
            deletions.follow(&engine.view(), &self.located);
            let make = async |write: &Write| {
                let stays_deleted = deletions.keys.contains(&write.key)
                    && !self.takeover.has_taken_lock_beside(&write.key);
                Ok::<_, String>(!stays_deleted && self.make(engine, write).await?)
            };
            let made = try_join_all(batch.iter().map(make)).await?;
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

/// The keys that were deleted since the plan. One that a client has also created since then is
/// absent again, so no condition of a transaction shows its change.
struct Deletions {
    keys: BTreeSet<Bytes>,
    seen: Revision,
}

impl Deletions {
    fn follow(&mut self, view: &View, located: &Located) {
        let events = view.events(self.seen.next()).into_iter().flatten();
        let deleted = events.filter(|event| event.tombstone && located.contains(event.key));
        self.keys.extend(deleted.map(|event| Bytes::copy_from_slice(event.key)));
        self.seen = view.revision();
    }
}

impl Write {
    /// An owner is older than what it owns, so a garbage collector that starts after an
    /// interruption finds no orphan. The deletions come last.
    fn order(&self) -> (bool, Option<Revision>) {
        (self.created.is_none(), self.created)
    }

    fn of(pair: &Pair<'_>) -> Self {
        Self {
            key: Bytes::copy_from_slice(pair.key),
            seen: pair.old.map_or(Revision(0), |kv| kv.mod_revision),
            created: pair.new.map(|kv| kv.create_revision),
            bytes: (pair.key.len() + pair.new.map_or(0, |kv| kv.value.len())) as u64,
        }
    }
}

/// True for a key that has a lease in both states, and not the same one.
fn has_new_holder(pair: &Pair<'_>) -> bool {
    let [old, new] = [pair.old, pair.new].map(|kv| kv.map_or(LeaseId::NONE, |kv| kv.lease));
    old != new && old != LeaseId::NONE && new != LeaseId::NONE
}

/// The room that `writes` need. A full store takes deletions.
fn added_bytes(writes: &[Write]) -> u64 {
    writes.iter().filter(|write| write.created.is_some()).map(|write| write.bytes).sum()
}

fn left_alone<'a>(keys: impl ExactSizeIterator<Item = &'a [u8]>) -> Option<String> {
    let count = keys.len();
    (count > 0).then(|| {
        format!(
            "left out, because clients have changed {} since the preview, or a lease has ended; a \
             new rollback takes them back too: {}",
            counted(count, "key"),
            kubernetes::names(keys, usize::MAX)
        )
    })
}
