//! Brings one value file from its pack into a member's folder.

use std::io::{self, Write};
use std::path::Path;

use boxed::boxed;
use encryption::Encryption;
use futures::{StreamExt, TryStreamExt, stream};
use journal::file::Access;
use journal::{JournalError, Objects, Pieces};

use super::ends::EndsReader;
use super::place::{Content, Place};
use super::{awaited, format};
use crate::disk_path::DiskPath;
use crate::error::OpenError;
use crate::pack_object::{self, PackDownload};
use crate::progress::ProgressLog;

/// Written between two syncs, so that the page cache never holds a burst that stalls the journal.
const SYNC_EVERY: usize = 8 << 20;

/// How a download has ended, if another attempt would end the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fetched {
    /// The file is durable under its name.
    Whole,
    /// The pack is gone or damaged. The values have to be healed like those of a lost file.
    Lost,
}

/// Fetches all files that `folder` awaits, for a reader that cannot wait for them later. One that
/// is lost stays missing, which the reader of the checkpoint reports.
#[boxed]
pub async fn fetch_awaited(
    objects: &dyn Objects,
    folder: &DiskPath,
    encryption: &Encryption,
) -> Result<(), OpenError> {
    let places = Place::awaited_in(folder);
    let mut left = places.iter().map(|place| place.bytes).sum();
    let mut progress = ProgressLog::new("fetching value files", left);
    for place in &places {
        fetch(objects, place, folder, encryption).await?;
        left -= place.bytes;
        progress.update(left);
    }
    Place::await_in(folder, &[]).map_err(|error| cannot_save(folder, &error))
}

/// Downloads a file. It gets its name only when it is whole, verified and synced.
pub(super) async fn fetch(
    objects: &dyn Objects,
    place: &Place,
    folder: &DiskPath,
    encryption: &Encryption,
) -> Result<Fetched, OpenError> {
    let path = format::path_of(folder, place.id);
    let pieces = match download(objects, place, &path, encryption).await {
        Ok(Some(pieces)) => pieces,
        // The second is a companion that is damaged, which says nothing against the pack.
        Ok(None) | Err(OpenError::Checkpoint(_)) => return Ok(Fetched::Lost),
        Err(OpenError::Journal(JournalError::Damaged(_))) => {
            return report_damage(objects, place).await;
        }
        Err(error) => return Err(error),
    };

    // The download of an engine that has stopped may still be writing the same file.
    let unfinished = path.with_extension(&format!("{:08x}.unfinished", rand::random::<u32>()));
    let mut fetched = copy(pieces, place, &unfinished).await;
    if let Ok(Fetched::Whole) = fetched {
        let named = unfinished.rename(&path).and_then(|()| folder.sync_dir());
        fetched = named.map(|()| Fetched::Whole).map_err(|error| cannot_save(folder, &error));
    }

    // After the rename there is no such file, and the next start removes one that stays.
    drop(unfinished.remove());
    match fetched? {
        Fetched::Whole => Ok(Fetched::Whole),
        Fetched::Lost => report_damage(objects, place).await,
    }
}

/// The bytes of the file at `path`; `None` if its pack is gone.
async fn download(
    objects: &dyn Objects,
    place: &Place,
    path: &DiskPath,
    encryption: &Encryption,
) -> Result<Option<Pieces>, OpenError> {
    let range = place.offset..place.offset + place.bytes;
    if place.content != Content::Records {
        return Ok(objects.get_range(&place.pack, range).await?);
    }

    let (_, ends) = EndsReader { path, id: place.id, encryption }.read()?;
    let records = PackDownload::begin(objects, &place.pack, range, encryption).await?;
    let Some(records) = records else { return Ok(None) };
    let mut file = awaited::assemble(&ends, &place.pack, records).await?;
    let pieces = std::iter::from_fn(move || {
        (!file.is_empty()).then(|| Ok(file.split_to(file.len().min(SYNC_EVERY))))
    });
    Ok(Some(stream::iter(pieces).boxed()))
}

async fn report_damage(objects: &dyn Objects, place: &Place) -> Result<Fetched, OpenError> {
    pack_object::report_damage(objects, &place.pack).await?;
    Ok(Fetched::Lost)
}

async fn copy(mut pieces: Pieces, place: &Place, path: &DiskPath) -> Result<Fetched, OpenError> {
    let failed = |error| cannot_save(&path.folder(), &error);
    let mut cursor = path.cursor(Access::CreateNew).map_err(failed)?;

    let mut bytes = 0;
    let mut checksum = 0;
    let mut unsynced = 0;
    loop {
        let piece = match pieces.try_next().await {
            Ok(Some(piece)) => piece,
            Ok(None) => break,
            Err(JournalError::Damaged(_)) => return Ok(Fetched::Lost),
            Err(error) => return Err(error.into()),
        };
        bytes += piece.len() as u64;
        checksum = crc32c::crc32c_append(checksum, &piece);
        cursor.write_all(&piece).map_err(failed)?;

        unsynced += piece.len();
        if unsynced >= SYNC_EVERY {
            cursor.file.sync().map_err(failed)?;
            unsynced = 0;
        }
    }

    // Records have been verified block by block.
    let is_intact = place.content == Content::Records
        || (place.bytes, place.content) == (bytes, Content::Copy { checksum });
    if !is_intact {
        return Ok(Fetched::Lost);
    }
    cursor.file.sync_all().map_err(failed)?;
    Ok(Fetched::Whole)
}

fn cannot_save(folder: &Path, error: &io::Error) -> OpenError {
    OpenError::Io(format!(
        "cannot save a value file in {}: {error}; make room there",
        folder.display()
    ))
}
