//! Computes the ground truth by replaying the whole journal on a fresh state machine.

mod value_reads;

use std::collections::BTreeMap;

use bytes::Bytes;
use journal::Slot;
use state::{Cluster, Command, Digest, Entry, KvRef, State};

use self::value_reads::ValueReads;
use crate::oracle::history::{Event, EventKind, Kv, LeaseId, Log, Revision};

pub(crate) struct Replayed {
    /// The last slot replayed.
    pub(crate) position: u64,
    pub(crate) digest: Digest,
    /// All events, including compacted ones.
    pub(crate) log: Log,
    /// The final membership, including removed members.
    pub(crate) cluster: Cluster,
    /// How often the cluster's level rose.
    pub(crate) raises: u64,
    /// The first entry whose apply read a value that it does not need.
    pub(crate) needless_read: Option<Slot>,
}

impl Replayed {
    /// Lists the keys that are still attached to a lease.
    pub(crate) fn attached(&self) -> Option<String> {
        let mut newest = BTreeMap::new();
        for event in &self.log.events {
            newest.insert(&event.kv.key, event.kv.lease);
        }
        let left = newest.into_iter().filter(|(_, lease)| *lease != LeaseId(0));
        let left: Vec<_> =
            left.map(|(key, lease)| format!("{} {lease}", key.escape_ascii())).collect();
        (!left.is_empty()).then(|| left.join(", "))
    }
}

/// Replays the entries from slot 1.
///
/// # Errors
/// If an entry is missing or invalid.
pub(crate) fn replay(bodies: &[(Slot, Bytes)]) -> Result<Replayed, String> {
    let mut exact = State::new();
    let mut uncompacted = State::new();
    let mut events = Vec::new();
    let mut raises = 0;
    let mut value_reads = ValueReads::default();
    for (at, (slot, body)) in bodies.iter().enumerate() {
        if slot.0 != at as u64 + 1 {
            return Err(format!("the journal has no slot {} but slot {slot}", at + 1));
        }
        let mut entry = Entry::decode(body).map_err(|error| format!("slot {slot}: {error}"))?;
        check_level(&exact, &entry).map_err(|reason| format!("slot {slot}: {reason}"))?;
        let level = exact.cluster().level();
        value_reads.apply(&mut exact, *slot, &entry);
        raises += u64::from(exact.cluster().level() > level);
        // The second state skips compactions, so that it keeps all events.
        entry.commands.retain(|command| !matches!(command.bare(), Command::Compact { .. }));
        entry.origins.clear();
        let before = uncompacted.revision();
        uncompacted.apply(*slot, &entry);
        let view = uncompacted.view();
        let from = state::Revision(before.0 + 1);
        if uncompacted.revision() >= from {
            let new = view.events(from).map_err(|refusal| format!("slot {slot}: {refusal:?}"))?;
            events.extend(new.map(|event| to_event(&event)));
        }
        if exact.revision() != uncompacted.revision() {
            return Err(format!("slot {slot}: compaction changed a revision"));
        }
    }
    let from = Revision(2);
    let to = Revision(uncompacted.revision().0);
    let log = Log { member: 0, from, to, events };
    let cluster = exact.cluster().clone();
    Ok(Replayed {
        position: exact.slot().0,
        digest: exact.digest(),
        log,
        cluster,
        raises,
        needless_read: value_reads.first_needless,
    })
}

/// Checks that every member, running or not, supports the level of the entry.
fn check_level(before: &State, entry: &Entry) -> Result<(), String> {
    let cluster = before.cluster();
    let Some((id, lowest)) = cluster.lowest() else { return Ok(()) };
    let required = entry.level();
    let supported = cluster.level().max(lowest.level);
    if required <= supported {
        return Ok(());
    }
    Err(format!(
        "requires level {required}, but {} ({:x}) supports only {supported}",
        lowest.name, id.0
    ))
}

fn to_event(event: &KvRef<'_>) -> Event {
    let kind = if event.tombstone { EventKind::Delete } else { EventKind::Put };
    let mod_revision = Revision(event.mod_revision.0);
    let kv = Kv { key: event.key.to_vec(), mod_revision, ..Kv::default() };
    let kv = match kind {
        EventKind::Delete => kv,
        EventKind::Put => Kv {
            value: event.value.read().to_vec(),
            create_revision: Revision(event.create_revision.0),
            version: event.version,
            lease: LeaseId(event.lease.0),
            ..kv
        },
    };
    Event { kind, kv, prev: None }
}

/// Packs a digest into one number.
pub(crate) fn pack_digest(digest: Digest) -> u64 {
    u64::from(digest.keys) << 32 | u64::from(digest.rest)
}

/// Returns a violation unless all positions and digests are equal.
pub(crate) fn differing(digests: &BTreeMap<String, (u64, u64)>) -> Option<String> {
    let mut all = digests.values();
    let first = all.next()?;
    all.any(|one| one != first).then(|| format!("states differ: {digests:x?}"))
}
