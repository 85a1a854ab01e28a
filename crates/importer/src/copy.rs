//! Brings the store up to one revision of the source, when a watch cannot.
//!
//! That is needed at first, and again whenever the source has compacted what the store lacks. Both
//! are the same work, so a copy that is interrupted loses nothing. The store gets the records that
//! are newer than its revision. What is missing among them is the deletion of keys that the
//! compaction has removed altogether. These deletions are put into the store's next revision, which
//! is compacted with the rest.

use std::collections::BTreeSet;
use std::io::{BufWriter, Write};
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use observe::progress::Lines;
use offline::restore::Database;
use prost::Message;
use state::{
    ImportPhase, ImportStep, ImportedRecord, ImportedVersion, KvRef, ModRevision, Revision,
};
use storage::values::Scratch;
use wire::etcdserverpb::RangeRequest;
use wire::mvccpb::KeyValue;

use super::halt::Halt;
use super::keys::{self, Span};
use super::snapshot::{self, no_room};
use super::source::{Source, SourceKind, record_of_put};
use super::target::Target;

/// Copies the source as it is at `revision` or a little later.
pub(super) fn copy(
    source: &Source<'_>,
    revision: Revision,
    target: &mut Target<'_>,
    lines: &mut Lines<'_>,
) -> Result<(), Halt> {
    target.step(ImportStep::Enter(ImportPhase::Copying))?;
    match source.kind {
        SourceKind::Etcd => {
            let database = snapshot::fetch(&source.link, lines)?;
            copy_snapshot(&database, target, lines)?;
            copy_users(&database, target)?;
        }
        SourceKind::Tenant | SourceKind::Kine => copy_list(source, revision, target, lines)?,
    }

    // The watch would leave a gap.
    if target.revision < revision {
        return Err(Halt::Outage(format!("{} has sent an outdated snapshot", source.link.url)));
    }
    target.step(ImportStep::Enter(ImportPhase::Following))
}

pub(super) fn copy_users(database: &Database, target: &mut Target<'_>) -> Result<(), Halt> {
    let users = database.load_auth()?;
    target.intake.auth_enabled = users.enabled;
    target.intake.auth_revision = users.revision.0;
    target.step(ImportStep::Users(users))
}

fn copy_snapshot(
    database: &Database,
    target: &mut Target<'_>,
    lines: &mut Lines<'_>,
) -> Result<(), Halt> {
    // A key that exists at the compacted revision has kept a record from then or before.
    let compacted = database.compact_revision();
    let mut vanished = BTreeSet::new();
    if target.revision < compacted && target.revision > Revision::FIRST {
        vanished = present_keys(target)?;
        database.records(&mut |_, _| {}, |kv| {
            if kv.mod_revision <= compacted {
                vanished.remove(kv.key);
            }
            Ok::<_, Halt>(())
        })?;
    }

    let mut sender = Sender::new(target, vanished);
    let revision = lines.phase("copying", |step| {
        database.records(step, |kv| {
            if kv.mod_revision > sender.after { sender.send(record_of(kv)) } else { Ok(()) }
        })
    })?;
    sender.finish(revision, compacted)
}

fn record_of(kv: &KvRef<'_>) -> ImportedRecord {
    let version = (!kv.tombstone).then(|| ImportedVersion {
        value: Bytes::copy_from_slice(&kv.value.read()),
        create_revision: kv.create_revision,
        number: kv.version,
        lease: kv.lease,
    });
    ImportedRecord { at: kv.at(), key: Bytes::copy_from_slice(kv.key), version }
}

/// Where a listed key is in the temporary file.
struct Spooled {
    revision: i64,
    offset: u64,
    bytes: usize,
}

/// A list has no history, so the store is compacted at the list's revision.
fn copy_list(
    source: &Source<'_>,
    revision: Revision,
    target: &mut Target<'_>,
    lines: &mut Lines<'_>,
) -> Result<(), Halt> {
    source.check_span(revision)?;
    let mut vanished = present_keys(target)?;

    // The keys come in their own order, and are needed in that of their revisions.
    let file = tempfile::tempfile_in(Scratch::current().folder).map_err(|error| no_room(&error))?;
    let mut writer = BufWriter::new(&file);
    let mut spooled = Vec::new();
    let mut offset = 0;
    lines.phase("listing the keys", |step| {
        keys::list(&source.link, source.span.request(revision), |kv, count| {
            vanished.remove(&kv.key);
            let encoded = kv.encode_to_vec();
            writer.write_all(&encoded).map_err(|error| no_room(&error))?;
            spooled.push(Spooled { revision: kv.mod_revision, offset, bytes: encoded.len() });
            offset += encoded.len() as u64;
            step(offset, (offset * count / spooled.len() as u64).max(offset));
            Ok(())
        })
    })?;
    writer.flush().map_err(|error| no_room(&error))?;

    let mut sender = Sender::new(target, vanished);
    spooled.retain(|key| key.revision > sender.after.0);
    spooled.sort_by_key(|key| key.revision);
    lines.phase("copying", |step| {
        let total = spooled.iter().map(|key| key.bytes as u64).sum();
        let mut done = 0;
        for same_revision in spooled.chunk_by(|one, next| one.revision == next.revision) {
            for (sub, key) in (0..).zip(same_revision) {
                let mut encoded = vec![0; key.bytes];
                file.read_exact_at(&mut encoded, key.offset).map_err(|error| no_room(&error))?;
                let kv = KeyValue::decode(Bytes::from(encoded));
                sender.send(record_of_put(kv.map_err(|error| no_room(&error.into()))?, sub))?;
                done += key.bytes as u64;
                step(done, total);
            }
        }
        Ok::<_, Halt>(())
    })?;
    sender.finish(revision, revision)
}

fn present_keys(target: &Target<'_>) -> Result<BTreeSet<Bytes>, Halt> {
    let mut present = BTreeSet::new();
    let request = RangeRequest { keys_only: true, ..Span::ALL.request(target.revision) };
    keys::list(&target.link, request, |kv, _| {
        present.insert(kv.key);
        Ok(())
    })?;
    Ok(present)
}

/// Sends the records after the store's revision, with the missing deletions in their place.
struct Sender<'a, 'b> {
    target: &'a mut Target<'b>,
    after: Revision,
    vanished: BTreeSet<Bytes>,
    /// The first free place in the revision that gets the deletions.
    free: ModRevision,
}

impl<'a, 'b> Sender<'a, 'b> {
    fn new(target: &'a mut Target<'b>, vanished: BTreeSet<Bytes>) -> Self {
        let after = target.revision;
        Self { target, after, vanished, free: ModRevision { main: after.next(), sub: 0 } }
    }

    fn send(&mut self, record: ImportedRecord) -> Result<(), Halt> {
        if record.at.main == self.free.main {
            self.free.sub = record.at.sub + 1;
        } else {
            self.send_deletions()?;
        }
        self.target.add(record)
    }

    fn send_deletions(&mut self) -> Result<(), Halt> {
        while let Some(key) = self.vanished.pop_first() {
            self.target.add(ImportedRecord { at: self.free, key, version: None })?;
            self.free.sub += 1;
        }
        Ok(())
    }

    fn finish(mut self, revision: Revision, compacted: Revision) -> Result<(), Halt> {
        self.send_deletions()?;
        self.target.reach(revision)?;
        self.target.compact(compacted)
    }
}
