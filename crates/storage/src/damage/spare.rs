//! Spare copies of the values on disk that commands since the last checkpoint depend on.
//!
//! A replay has to decide those commands again, and must come to the same outcome as the first
//! time. If the value was damaged in between, it can only stop. A member with a file journal has no
//! other copy of the values, so it appends them to a file beside its checkpoints. The files are not
//! synced: a missing copy does harm only if the value is damaged as well. A record, with
//! little-endian numbers:
//!
//! ```text
//! 4, 4    length and CRC-32C of the rest
//! 8, 4    revision and sub revision
//! …       length of the key (4), key and value, encrypted as one object if the store is
//! ```

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;

use bytes::Bytes;
use encryption::Encryption;
use journal::file::Access;
use parking_lot::Mutex;
use state::{KvRef, ModRevision, Revision, Slot, Value, View};

use crate::checkpoint::SPARE;
use crate::cursor::Cursor;
use crate::disk_path::DiskPath;

/// No further copies are kept until the next checkpoint once a file has this size.
const MAX_FILE: usize = 64 << 20;
/// Nor does a file take more than this part of the free space, which the checkpoint that ends it
/// may need.
const FREE_SPACE_DIVISOR: u64 = 8;

/// Writes a member's spare copies, and removes them after the next checkpoint.
pub(crate) struct Spares {
    folder: DiskPath,
    encryption: Encryption,
    files: Mutex<Files>,
}

struct Files {
    /// The file that takes new copies. Each start and each checkpoint begins another.
    current: Option<Current>,
    /// The earlier files.
    closed: Vec<Closed>,
}

struct Closed {
    path: DiskPath,
    /// The slot that was applied when the file got its last copy.
    applied: Slot,
}

struct Current {
    path: DiskPath,
    bytes: usize,
    /// The values that have a copy in this file.
    kept: BTreeSet<ModRevision>,
    /// As [`Closed::applied`].
    applied: Slot,
}

impl Spares {
    /// Takes over the files of earlier runs, for a member that has recovered up to `applied`.
    pub(crate) fn new(folder: &DiskPath, encryption: Encryption, applied: Slot) -> Self {
        let closed = list(folder).into_iter().map(|path| Closed { path, applied }).collect();
        let files = Mutex::new(Files { current: None, closed });
        Self { folder: folder.to_owned(), encryption, files }
    }

    /// Keeps a copy of `value` for a command that will get a slot after `applied`.
    pub(super) fn keep(&self, kv: &KvRef<'_>, value: &[u8], applied: Slot) {
        let mut files = self.files.lock();
        let current = files.current.get_or_insert_with(|| Current {
            path: self.folder.join(format!("{:016x}.{SPARE}", rand::random::<u64>())),
            bytes: 0,
            kept: BTreeSet::new(),
            applied,
        });

        // This is noted even if the value has a copy already, because the new command needs that
        // copy for longer.
        current.applied = current.applied.max(applied);
        if current.kept.contains(&kv.at()) {
            return;
        }
        if !has_room(current.bytes, value.len(), self.folder.available()) {
            return;
        }
        current.kept.insert(kv.at());

        let record = encode(kv, value, &self.encryption);
        let position = current.bytes as u64;
        current.bytes += record.len();
        if let Err(error) = append(&current.path, position, &record) {
            // No record can be found behind a torn one.
            current.bytes = MAX_FILE;
            tracing::warn!(%error, "cannot keep a spare copy of a value");
        }
    }

    /// Removes the copies for commands that were admitted before `slot` was applied.
    ///
    /// The checkpoint at `slot` usually includes them. One that still waited for its slot loses its
    /// copy too early, which like any missing copy does harm only if the value is damaged as well.
    pub(crate) fn checkpointed(&self, slot: Slot) {
        let mut files = self.files.lock();
        let current = files.current.take();
        files.closed.extend(current.map(|Current { path, applied, .. }| Closed { path, applied }));

        // A command gets a slot after the one that was applied when its copy was made, so a
        // checkpoint at that very slot does not include it yet.
        for Closed { path, .. } in files.closed.extract_if(.., |closed| closed.applied < slot) {
            // After the next start, the removal is tried again.
            drop(path.remove());
        }
    }
}

/// An intact spare copy.
pub struct Spare {
    /// The revision of the value that it is a copy of.
    pub at: ModRevision,
    key: Bytes,
    value: Bytes,
}

/// Reads the spare copies in `folder`, one file at a time. Those that are damaged or lack their key
/// are left out.
pub fn read(folder: &DiskPath, encryption: &Encryption) -> impl Iterator<Item = Spare> {
    let records = list(folder).into_iter().flat_map(|path| {
        let mut rest = Bytes::from(path.read().unwrap_or_default());
        std::iter::from_fn(move || split_record(&mut rest))
    });
    records.filter_map(|record| decode(&record, encryption))
}

/// Writes the spare copies over those values of `view` that are damaged. Returns their number.
pub fn repair(folder: &DiskPath, encryption: &Encryption, view: &View) -> usize {
    let mut repaired = 0;
    for spare in read(folder, encryption) {
        let Some(kv) = view.record(spare.at) else { continue };
        let Value::OnDisk { file, offset, .. } = kv.value else { continue };
        if kv.key != spare.key || kv.value.len() != spare.value.len() || kv.read_value().is_ok() {
            continue;
        }

        let key = kv.key.escape_ascii();
        match file.repair(offset, &spare.value) {
            Ok(()) => {
                repaired += 1;
                tracing::warn!(%key, revision = kv.mod_revision.0, "healed a value from its spare");
            }
            Err(error) => tracing::error!(%key, %error, "cannot write a spare copy back"),
        }
    }
    repaired
}

/// True if a file of `bytes` may take a value of `more` bytes, on a disk with `available` bytes.
fn has_room(bytes: usize, more: usize, available: Option<u64>) -> bool {
    let fits = |available: u64| (bytes + more) as u64 <= available / FREE_SPACE_DIVISOR;
    bytes < MAX_FILE && available.is_none_or(fits)
}

fn list(folder: &DiskPath) -> Vec<DiskPath> {
    let mut paths = folder.list().unwrap_or_default();
    paths.retain(|path| path.extension().is_some_and(|end| end == SPARE));
    paths.sort_unstable_by(|one, other| Path::cmp(one, other));
    paths
}

fn append(path: &DiskPath, position: u64, record: &[u8]) -> io::Result<()> {
    Cursor { file: path.open(Access::Append)?, position }.write_all(record)
}

fn encode(kv: &KvRef<'_>, value: &[u8], encryption: &Encryption) -> Vec<u8> {
    let revision = [&kv.mod_revision.0.to_le_bytes()[..], &kv.sub.to_le_bytes()].concat();
    let clear = [&(kv.key.len() as u32).to_le_bytes(), kv.key, value].concat();
    let sealed = encryption.write_key().seal(&revision, clear.into());

    let length = (revision.len() + sealed.len()) as u32;
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&revision), &sealed);
    [&length.to_le_bytes()[..], &checksum.to_le_bytes(), &revision, &sealed].concat()
}

/// Takes the first record from `bytes` and returns what its checksum covers; `None` if it is torn
/// or damaged.
fn split_record(bytes: &mut Bytes) -> Option<Bytes> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let (record, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    if crc32c::crc32c(record) != u32::from_le_bytes(*checksum) {
        return None;
    }
    let record = bytes.slice_ref(record);
    *bytes = bytes.slice_ref(rest);
    Some(record)
}

fn decode(record: &Bytes, encryption: &Encryption) -> Option<Spare> {
    let (main, rest) = record.split_first_chunk()?;
    let (sub, sealed) = rest.split_first_chunk()?;
    let at =
        ModRevision { main: Revision(i64::from_le_bytes(*main)), sub: u32::from_le_bytes(*sub) };
    let revision = &record[..record.len() - sealed.len()];
    let clear = encryption.open(revision, record.slice_ref(sealed)).ok()?;

    let (key_length, rest) = clear.split_first_chunk()?;
    let (key, value) = rest.split_at_checked(u32::from_le_bytes(*key_length) as usize)?;
    Some(Spare { at, key: clear.slice_ref(key), value: clear.slice_ref(value) })
}
