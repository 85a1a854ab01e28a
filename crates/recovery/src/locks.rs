//! Holds the locks and elections of a store's clients while the store goes back.
//!
//! A lock is a queue of keys below one prefix, and the oldest key holds it. The rollback puts a key
//! of its own into each queue, and ends the leases of all that are ahead of it. It needs that key
//! because a client which has lost its session still unlocks, as Vault does: it deletes its old
//! key, and would be first in the empty queue again. It also joins the queues that are empty now
//! and were used before, because their clients may start at any moment.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use basics::counted;
use bytes::Bytes;
use engine::{Engine, EngineError};
use state::{
    Checkpoint, Command, Compare, CompareResult, CompareTarget, KeyRange, KvRef, LeaseId, Op, Put,
    State, Txn, View,
};

use crate::kubernetes;
use crate::sessions::{self, MAX_LOCK_WAIT};

/// The time to live of the lease by which the rollback holds locks. If the rollback is interrupted,
/// their former holders have noticed before anybody else gets them.
const LEASE_SECONDS: i64 = MAX_LOCK_WAIT.as_secs().cast_signed();
/// The most empty queues that a rollback joins. Some clients have a lock for each of their objects.
const MAX_EMPTY_QUEUES: usize = 1000;
/// How many writes are under way at once.
const BATCH: usize = 256;

/// Which locks a rollback takes.
pub(crate) enum Reach {
    All,
    /// The locks in these [top folders](top_folder). A client keeps its lock beside its other keys.
    Folders(BTreeSet<Vec<u8>>),
}

impl Reach {
    /// The locks whose holders may remember one of `keys`.
    pub(crate) fn beside<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Self {
        let folders = BTreeSet::from_iter(keys.filter_map(top_folder));
        Self::Folders(folders.into_iter().map(<[u8]>::to_vec).collect())
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::Folders(folders) => top_folder(key).is_some_and(|it| folders.contains(it)),
        }
    }
}

/// `/vault/` for `/vault/core/lock`, and `app/` for `app/lock`.
fn top_folder(key: &[u8]) -> Option<&[u8]> {
    let slash = key.iter().skip(1).position(|byte| *byte == b'/')?;
    Some(&key[..slash + 2])
}

/// The locks that one rollback holds. All its keys are on one lease, so they end together if the
/// rollback is interrupted.
pub(crate) struct HeldLocks {
    lease: LeaseId,
    reach: Reach,
    /// The keys that the rollback has yet to put into queues that were used before, with values.
    used_queues: BTreeMap<Bytes, Bytes>,
    /// The top folders of the locks that it has taken from a client.
    taken_folders: BTreeSet<Vec<u8>>,
    is_granted: bool,
}

impl HeldLocks {
    /// For a store that goes back from `present` to `earlier`. Holds nothing yet.
    pub(crate) fn new(lease: LeaseId, reach: Reach, present: &View, earlier: &View) -> Self {
        let mut locks = Self {
            lease,
            reach,
            used_queues: BTreeMap::new(),
            taken_folders: BTreeSet::new(),
            is_granted: false,
        };
        let used = sessions::locks(earlier).chain(present.records().filter(sessions::is_lock));
        let mut queues = BTreeMap::new();
        for kv in used.filter(|kv| locks.reach.contains(kv.key)) {
            if queues.len() == MAX_EMPTY_QUEUES {
                break;
            }
            queues.entry(locks.key_beside(kv.key)).or_insert_with(|| value_of(&kv));
        }
        locks.used_queues = queues;
        locks
    }

    /// Takes every lock that a client holds now. Returns how long such a client may take to notice,
    /// or `None` if there is none.
    pub(crate) async fn take(&mut self, engine: &Engine) -> Result<Option<Duration>, EngineError> {
        let view = engine.linearizable_view().await?;
        let mut queues = BTreeMap::new();
        for kv in self.ahead(&view) {
            queues.entry(self.key_beside(kv.key)).or_insert_with(|| value_of(&kv));
        }
        for (key, value) in std::mem::take(&mut self.used_queues) {
            queues.entry(key).or_insert(value);
        }
        drop(view);
        if queues.is_empty() {
            return Ok(None);
        }

        if !self.is_granted {
            let grant = Command::LeaseGrant { id: self.lease, ttl: LEASE_SECONDS };
            engine.commit_internal(grant).await?;
            self.is_granted = true;
        }
        let join =
            |(key, value)| Command::Put(Put { key, value, lease: self.lease, ..Put::default() });
        commit_all(engine, queues.into_iter().map(join).collect()).await?;

        // The store is read again, because a client may have joined a queue just before those keys.
        let present = engine.inspect(State::checkpoint).await?;
        let ahead = Vec::from_iter(self.ahead(present.view()));
        let waits = ahead.iter().map(|kv| sessions::time_to_notice(&present, kv.lease));
        let wait = waits.filter(|wait| *wait <= MAX_LOCK_WAIT).max().unwrap_or_default();

        // The keys stay in their queues when their leases end. A waiting client would otherwise see
        // the key before its own go, and lead until it has noticed the end of its session.
        let keeps = ahead.iter().map(|kv| self.keep(kv)).collect();
        let revokes = ahead.iter().map(|kv| Command::LeaseRevoke { id: kv.lease }).collect();
        let folders = ahead.iter().filter_map(|kv| top_folder(kv.key));
        self.taken_folders.extend(folders.map(<[u8]>::to_vec).collect::<Vec<_>>());
        commit_all(engine, keeps).await?;
        commit_all(engine, revokes).await?;
        Ok(Some(wait))
    }

    /// True if a client has lost a lock in the top folder of `key`.
    pub(crate) fn has_taken_beside(&self, key: &[u8]) -> bool {
        top_folder(key).is_some_and(|folder| self.taken_folders.contains(folder))
    }

    /// Keeps the locks for another [`LEASE_SECONDS`].
    pub(crate) async fn renew(&self, engine: &Engine) -> Result<(), EngineError> {
        if self.is_granted {
            engine.leases().keep_alive(self.lease).await?;
        }
        Ok(())
    }

    /// Frees the locks at once. If that fails, they are free when the lease has run out.
    pub(crate) async fn release(&self, engine: &Engine) {
        if self.is_granted {
            drop(engine.commit_internal(Command::LeaseRevoke { id: self.lease }).await);
        }
    }

    /// What the preview of a rollback from `present` says about locks.
    pub(crate) fn warnings(&self, present: &Checkpoint) -> Vec<String> {
        let locks = Vec::from_iter(self.ahead(present.view()));
        let waits = locks.iter().map(|kv| (kv.lease, sessions::time_to_notice(present, kv.lease)));
        let (awaited, slow): (BTreeMap<_, _>, BTreeMap<_, _>) =
            waits.partition(|(_, wait)| *wait <= MAX_LOCK_WAIT);

        let mut warnings = Vec::new();
        if !locks.is_empty() {
            warnings.push(format!(
                "the rollback first takes {} of locks or elections and ends their leases, and \
                 waits {} s for the holders to notice: {}",
                counted(locks.len(), "key"),
                awaited.into_values().max().unwrap_or_default().as_secs(),
                kubernetes::names(locks.iter().map(|kv| kv.key), usize::MAX)
            ));
        }
        if !locks.is_empty() && matches!(self.reach, Reach::Folders(_)) {
            warnings.push(
                "beside those locks, it also takes back what clients write below the prefix until \
                 that wait has ended"
                    .to_owned(),
            );
        }
        if !slow.is_empty() {
            warnings.push(format!(
                "it does not wait for {} of more than a minute: such a holder learns only at its \
                 next renewal that its lock is gone, so stop it first",
                counted(slow.len(), "lease")
            ));
        }
        warnings
    }

    /// The warning about clients that held a lock in `last`, the state before a rollback's end.
    pub(crate) fn missed(&self, last: &View) -> Option<String> {
        let keys = Vec::from_iter(self.ahead(last).map(|kv| kv.key));
        (!keys.is_empty()).then(|| {
            format!(
                "clients have taken {} during the rollback, and may remember what it has taken \
                 back; restart any of them that caches what it has read: {}",
                counted(keys.len(), "new lock"),
                kubernetes::names(keys.into_iter(), 10)
            )
        })
    }

    /// The keys of clients that do not wait behind a key of the rollback.
    fn ahead<'a>(&self, view: &'a View) -> impl Iterator<Item = KvRef<'a>> {
        let is_behind = |kv: &KvRef<'_>| {
            let own = view.get(&self.key_beside(kv.key));
            own.is_some_and(|own| own.create_revision < kv.create_revision)
        };
        let is_foreign = |kv: &KvRef<'_>| kv.lease != self.lease && self.reach.contains(kv.key);
        sessions::locks(view).filter(move |kv| is_foreign(kv) && !is_behind(kv))
    }

    /// The rollback's key in the queue of a client's `key`.
    fn key_beside(&self, key: &[u8]) -> Bytes {
        let queue = key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
        [&key[..queue], format!("{:x}", self.lease.0).as_bytes()].concat().into()
    }

    /// Moves a client's key to the rollback's lease, unless it has been deleted since.
    fn keep(&self, kv: &KvRef<'_>) -> Command {
        let key = Bytes::copy_from_slice(kv.key);
        let put = Put { key: key.clone(), lease: self.lease, ignore_value: true, ..Put::default() };
        only_if(&key, CompareTarget::Create(kv.create_revision), Op::Put(put))
    }
}

/// The value for the rollback's key in the queue of `kv`. It is that of `kv`, so that a client
/// which asks for the leader of an election can still parse the answer.
fn value_of(kv: &KvRef<'_>) -> Bytes {
    kv.read_value().map(|value| value.into_owned().into()).unwrap_or_default()
}

async fn commit_all(engine: &Engine, commands: Vec<Command>) -> Result<(), EngineError> {
    for batch in commands.chunks(BATCH) {
        let commits = batch.iter().map(|command| engine.commit_internal(command.clone()));
        futures::future::try_join_all(commits).await?;
    }
    Ok(())
}

/// A transaction that carries out `op` if `key` has that revision.
pub(crate) fn only_if(key: &Bytes, target: CompareTarget, op: Op) -> Command {
    let range = KeyRange::point(key.clone());
    let compare = vec![Compare { range, result: CompareResult::Equal, target }];
    Command::Txn(Txn { compare, success: vec![op], failure: Vec::new() })
}
