//! Finds the encryption keys that stored checkpoints need, by reading their headers.
//!
//! A key rotation calls a key unused if it is not found here. So this looks at the files themselves
//! and not at what the member believes it has written, and a checkpoint that cannot be read is an
//! error, never a file without a key. For value files that holds with one limit: see
//! `key_of_values`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use encryption::rotation::StorageError;
use futures::TryStreamExt;
use journal::file::Access;
use journal::{JournalError, Objects};
use parking_lot::Mutex;
use state::Slot;

use super::file::{self, ENCRYPTED_MAGIC, MAGIC};
use super::incoming::{BUNDLE_MAGIC, PACKED_MAGIC};
use super::{PRESERVED, shared};
use crate::disk_path::DiskPath;
use crate::object_blocks::BLOCK_PREFIX;
use crate::space::companion;
use crate::values::{self, Place};

/// The bytes that contain the longest possible header.
const HEADER_BYTES: usize = 132 << 10;

/// The checkpoints of one member and its cluster. Each method returns names of keys, or an error
/// that names the checkpoint that cannot be read.
pub struct CheckpointKeys {
    folder: DiskPath,
    objects: Option<Arc<dyn Objects>>,
    /// The keys of the shared checkpoints, which never change.
    shared: BTreeMap<Slot, String>,
    /// The keys of the value files, which never change either.
    values: Mutex<BTreeMap<PathBuf, String>>,
}

impl CheckpointKeys {
    /// `folder` and `objects` are those of the engine.
    #[must_use]
    pub const fn new(folder: DiskPath, objects: Option<Arc<dyn Objects>>) -> Self {
        Self { folder, objects, shared: BTreeMap::new(), values: Mutex::new(BTreeMap::new()) }
    }

    /// The keys of the member's own checkpoints and value files.
    pub fn local(&self) -> Result<BTreeSet<String>, StorageError> {
        // A file that arrives between the two looks is found by both.
        let awaited = Place::awaited_in(&self.folder);
        let mut paths =
            file::list(&self.folder).map_err(|error| unreadable(&self.folder, &error))?.values;
        paths.extend(awaited.iter().map(|place| values::path_of(&self.folder, place.id)));

        // Each header is read once. Filling the map anew forgets the files that are gone.
        let mut values = self.values.lock();
        let mut known = std::mem::take(&mut *values);
        for path in paths {
            let key =
                known.remove(&*path).map_or_else(|| key_of_values(&path), |key| Ok(Some(key)))?;
            values.extend(key.map(|key| (path.to_path_buf(), key)));
        }

        Ok(keys_in(&self.folder)?.into_iter().chain(values.values().cloned()).collect())
    }

    /// The keys of the states that were kept for `meridian repair`.
    pub fn preserved(&self) -> Result<BTreeSet<String>, StorageError> {
        keys_in(&self.folder.join(PRESERVED))
    }

    /// The keys of the shared checkpoints.
    pub async fn shared(&mut self) -> Result<BTreeSet<String>, StorageError> {
        let Some(objects) = &journal::if_shared(self.objects.as_ref()) else {
            return Ok(BTreeSet::new());
        };
        let failed = |error: JournalError| {
            StorageError::new(format!("cannot read the shared checkpoints: {error}"))
        };
        let mut slots = shared::slots(&**objects).await.map_err(failed)?;
        self.shared.retain(|slot, _| slots.contains(slot));
        slots.retain(|slot| !self.shared.contains_key(slot));

        for slot in slots {
            let name = file::name_of(slot);
            let Some(mut pieces) = objects.get(&name).await.map_err(failed)? else { continue };
            let mut start = Vec::new();
            while start.len() < HEADER_BYTES
                && let Some(piece) = pieces.try_next().await.map_err(failed)?
            {
                start.extend_from_slice(&piece);
            }
            self.shared.insert(slot, key_of(Path::new(&name), &start)?);
        }
        Ok(self.shared.values().cloned().collect())
    }
}

fn keys_in(folder: &DiskPath) -> Result<BTreeSet<String>, StorageError> {
    let mut keys = BTreeSet::new();
    for path in file::list(folder).map_err(|error| unreadable(folder, &error))?.checkpoints {
        keys.extend(start_of(&path)?.map(|start| key_of(&path, &start)).transpose()?);
    }
    Ok(keys)
}

/// `None` for a file that is gone or has no header yet. The writer of the latter still holds its
/// key. A file that is awaited has only its companion.
///
/// A file whose first bytes are damaged looks the same, but still loads from the copies of its
/// header. So its companion is asked, which exists only once the file is whole. The key is missed
/// if the companion is lacking too, or if the damaged bytes still pass for a header.
fn key_of_values(path: &DiskPath) -> Result<Option<String>, StorageError> {
    let start = start_of(path)?.unwrap_or_default();
    let copy = companion::read(path).unwrap_or_default();
    let header = values::encryption_header(&start).or_else(|| values::header_in_companion(&copy));

    let key = match header {
        None => return Ok(None),
        Some([]) => Ok(encryption::IDENTITY.to_owned()),
        Some(header) => encryption::key_of_header(header).map(str::to_owned),
    };
    key.map(Some).map_err(|error| damaged(path, &error))
}

/// The first bytes of a file; `None` if a newer checkpoint has removed it.
fn start_of(path: &DiskPath) -> Result<Option<Vec<u8>>, StorageError> {
    let mut start = Vec::new();
    match path
        .cursor(Access::Read)
        .and_then(|file| file.take(HEADER_BYTES as u64).read_to_end(&mut start))
    {
        Ok(_) => Ok(Some(start)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unreadable(path, &error)),
    }
}

fn unreadable(path: &Path, error: &io::Error) -> StorageError {
    StorageError::new(format!("cannot read {}: {error}", path.display()))
}

fn damaged(path: &Path, error: &encryption::Error) -> StorageError {
    StorageError::new(format!("{} is damaged: {error}", path.display()))
}

/// The key of the checkpoint whose first bytes are `start`.
fn key_of(path: &Path, start: &[u8]) -> Result<String, StorageError> {
    let naming_packs =
        start.strip_prefix(&PACKED_MAGIC).or_else(|| start.strip_prefix(&BUNDLE_MAGIC));
    let has_empty_header = naming_packs.is_some_and(|rest| rest.starts_with(&[0; BLOCK_PREFIX]));
    if start.starts_with(&MAGIC) || has_empty_header {
        return Ok(encryption::IDENTITY.to_owned());
    }

    let blocks = naming_packs.or_else(|| start.strip_prefix(&ENCRYPTED_MAGIC));
    let header = blocks.and_then(|rest| rest.get(BLOCK_PREFIX..));
    let key = encryption::key_of_header(header.unwrap_or_default());
    key.map(str::to_owned).map_err(|error| damaged(path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_file_with_a_damaged_start_keeps_its_key_in_use() {
        let dir = tempfile::tempdir().expect("a directory");
        let keys = CheckpointKeys::new(DiskPath::real(dir.path()), None);
        let path = values::path_of(&keys.folder, 7).to_path_buf();

        // Without a companion, this is a file that is being written.
        std::fs::write(&path, [0; 64]).expect("written");
        assert!(keys.local().expect("listed").is_empty());

        let copy_of_clear_header = b"MRDNVAL2\0\0\0\0MRDNVAL1\0\0\0\0";
        std::fs::write(path.with_extension("keys"), copy_of_clear_header).expect("written");
        assert!(keys.local().expect("listed").contains(encryption::IDENTITY));
    }
}
