//! Makes a value file from a pack, in two steps. Its companion is written from the pack's keys,
//! which lets a new member serve. The file itself follows when the pack's records have arrived,
//! with each value where the companion says.

use bytes::Bytes;
use encryption::{Encryption, ValueSealer};
use journal::JournalError;
use state::{CheckpointLoader, Pack, ValuePlace};

use super::ends::Ends;
use super::format::{self, BlockCodec};
use super::place::{Content, Place};
use crate::disk_path::DiskPath;
use crate::error::OpenError;
use crate::object_blocks::damaged;
use crate::pack_object::PackDownload;
use crate::space::companion;

/// Gives the `keys` of `pack` to `loader` as those of a new file in `folder`, and writes that
/// file's companion.
pub(crate) fn await_file(
    folder: &DiskPath,
    pack: &Pack,
    keys: &Bytes,
    loader: &mut CheckpointLoader,
    encryption: &Encryption,
) -> Result<Place, OpenError> {
    let id = rand::random();
    let ValueSealer { header, cipher } = encryption.write_key().seal_values(id);
    let codec = BlockCodec { id, cipher };

    let mut end = format::start(&header).len();
    let allocate = |length: u32| {
        let offset = end as u32;
        end += length as usize + codec.overhead();
        offset
    };
    let name = &pack.place.name;
    let table = loader.push_keys(pack, keys, id, allocate).map_err(|why| damaged(name, why))?;
    let offset = u32::try_from(end + format::second_copy_bytes(&header, &codec, &table));
    let offset = offset.map_err(|_| damaged(name, "it is too large"))?;

    let bytes = format::companion(&header, &codec, offset, &table);
    companion::write_ahead(&format::path_of(folder, id), &bytes).map_err(|error| {
        OpenError::Io(format!("cannot save a checkpoint in {}: {error}", folder.display()))
    })?;
    let bytes = pack.place.keys_at;
    Ok(Place { id, pack: name.clone(), offset: 0, bytes, content: Content::Records })
}

/// The bytes of the file that has `ends`. It is put together in memory, because the values arrive
/// in the order of their revisions, and lie in that of their keys.
pub(super) async fn assemble(
    ends: &Ends,
    name: &str,
    mut records: PackDownload<'_>,
) -> Result<Bytes, JournalError> {
    let places = ValuePlace::all_in(&ends.table).map_err(|why| damaged(name, why))?;
    let mut places = places.into_iter().peekable();
    let mut file = ends.file_without_values();
    let mut block = Vec::new();

    while let Some(blocks) = records.next().await? {
        let read = state::for_each_record(&blocks, |kv| {
            let is_its = |it: &ValuePlace| it.at == kv.at() && it.len as usize == kv.value.len();
            let Some(ValuePlace { offset, .. }) = places.next_if(is_its) else { return };
            block.clear();
            ends.codec.encode(offset, &kv.value.read(), &mut block);
            file[offset as usize..][..block.len()].copy_from_slice(&block);
        });
        read.map_err(|why| damaged(name, why))?;
    }

    match places.next() {
        Some(_) => Err(damaged(name, "a record is missing")),
        None => Ok(file.into()),
    }
}
