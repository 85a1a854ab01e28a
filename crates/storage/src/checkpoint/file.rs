//! Writes and lists checkpoint files. `docs/internals/format.md` describes the format.
//!
//! A file with its final name is complete: it is renamed only after it was synced. Recovery can
//! therefore take the newest name without asking whether its write had ended, and a wrong checksum
//! in such a file always means damage.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use encryption::CheckpointSealer;
use journal::file::{DiskFile, Purpose, Reserve};
use journal::stored::{self, Name, Place};
use state::{DamagedValue, Slot};

use super::parity::Parity;
use crate::disk_path::DiskPath;
use crate::error::OpenError;
use crate::object_blocks::write_block;
use crate::space::{self, ReservedFile, companion};
use crate::values;

/// The last byte is the version.
pub(super) const MAGIC: [u8; 8] = *b"MRDNCKP1";
/// The first block is the encryption header, and the others are encrypted.
pub(super) const ENCRYPTED_MAGIC: [u8; 8] = *b"MRDNCKP2";
pub(super) const SUFFIX: &str = stored::CHECKPOINT;
/// The extension of the files with spare copies of values.
pub const SPARE: &str = "spare";
/// The subfolder for the state of a member whose journal has lost entries.
pub const PRESERVED: &str = stored::PRESERVED;
/// The file that names the newest timeline that the member has reached.
pub(super) const TIMELINE: &str = stored::TIMELINE;
/// The file in which the compactor notes the times of revisions.
pub const REVISION_TIMES: &str = stored::REVISION_TIMES;
const UNFINISHED: &str = stored::UNFINISHED;
/// Written between two syncs, so that the page cache never holds a burst that stalls the journal.
const SYNC_EVERY: usize = 4 << 20;

/// The space for a checkpoint on a full disk. The default is none.
#[derive(Clone, Default)]
pub(crate) struct Room {
    pub(super) reserve: Reserve,
    /// About the size of the file.
    pub(super) bytes: u64,
}

/// A checkpoint file that is durable under its final name.
pub(crate) struct Installed {
    /// The size of the file.
    pub(crate) bytes: u64,
    /// The time that its final sync took.
    pub(crate) sync: Duration,
}

/// Writes a checkpoint durably to `folder`.
pub(crate) fn write(
    folder: &DiskPath,
    slot: Slot,
    chunks: impl Iterator<Item = Result<Bytes, DamagedValue>>,
    sealer: &mut CheckpointSealer,
    room: &Room,
) -> io::Result<Installed> {
    let mut file = Unfinished::begin(folder, slot, sealer.header(), room)?;

    let mut unsynced = 0;
    for chunk in chunks {
        let chunk = chunk.map_err(io::Error::other)?;
        file.write(sealer.seal(&chunk))?;
        unsynced += chunk.len();
        if unsynced >= SYNC_EVERY {
            file.sync()?;
            unsynced = 0;
        }
    }

    file.finish()
}

/// A checkpoint file under its temporary name. Dropping it deletes the file, because on a full disk
/// the journal needs the space.
pub(super) struct Unfinished {
    file: ReservedFile,
    parity: Parity,
    reserve: Reserve,
    /// The temporary name.
    path: DiskPath,
    /// The final name.
    named: DiskPath,
    /// The temporary name is gone, so there is nothing to delete.
    finished: bool,
}

/// Writes to a checkpoint file and to its parity.
struct Output<'a>(&'a mut Unfinished);

impl Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.0.file.write(bytes)?;
        self.0.parity.add(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.file.flush()
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if !self.finished {
            // Best effort: the next start removes it, too.
            drop(space::remove(&self.reserve, &self.path));
        }
    }
}

impl Unfinished {
    /// Creates the file. An encrypted one has a `header`.
    pub(super) fn begin(
        folder: &DiskPath,
        slot: Slot,
        header: Option<&[u8]>,
        room: &Room,
    ) -> io::Result<Self> {
        let mut unfinished = Self::create(folder, slot, room)?;
        write_start(&mut Output(&mut unfinished), header)?;
        Ok(unfinished)
    }

    /// Creates an empty file, for a copy of a whole checkpoint.
    pub(super) fn create(folder: &DiskPath, slot: Slot, room: &Room) -> io::Result<Self> {
        let named = folder.join(name_of(slot));
        let path = named.with_extension("unfinished");
        let file = ReservedFile::create(&room.reserve, &path, room.bytes, Purpose::Checkpoint)?;
        let reserve = room.reserve.clone();
        Ok(Self { file, parity: Parity::default(), reserve, path, named, finished: false })
    }

    /// Writes bytes of a copy.
    pub(super) fn copy(&mut self, bytes: &[u8]) -> io::Result<()> {
        Output(self).write_all(bytes)
    }

    pub(super) fn file(&self) -> &Arc<dyn DiskFile> {
        self.file.file()
    }

    /// Writes a block, which is not empty.
    pub(super) fn write(&mut self, block: &[u8]) -> io::Result<()> {
        assert!(!block.is_empty(), "an empty block is the end");
        write_block(&mut Output(self), block)
    }

    fn sync(&self) -> io::Result<()> {
        self.file().sync()
    }

    /// Writes the end, then does [`Unfinished::install`].
    pub(super) fn finish(mut self) -> io::Result<Installed> {
        write_block(&mut Output(&mut self), &[])?;
        self.install()
    }

    /// Makes the file durable under its final name. Only after this may the caller remove or trim
    /// what the checkpoint replaces.
    pub(super) fn install(mut self) -> io::Result<Installed> {
        self.file.end()?;

        // The content is synced before the rename. A file system may store the two in either order,
        // and a power loss could then leave the name on a file with holes.
        let begun = Instant::now();
        if !basics::planted("checkpoint-not-synced") {
            self.file().sync_all()?;
        }
        let sync = begun.elapsed();
        let bytes = self.file().size()?;

        // The parity of an earlier checkpoint of the same slot does not fit this one.
        companion::remove(&self.named)?;

        // A rename over a checkpoint of the same slot would free its blocks. After an exchange,
        // dropping this value gives them to the reserve.
        let is_exchanged = self.reserve.is_disk_full()
            && self.named.metadata().is_ok_and(|named| named.is_file)
            && self.path.exchange(&self.named).is_ok();
        if !is_exchanged {
            self.path.rename(&self.named)?;
            self.finished = true;
        }

        // The rename is durable only once the folder is synced. Until then a power loss can undo
        // it, while the removals and the trim that follow may last.
        //
        // The file has its name by now, so this error must not pass for a full disk, after which
        // the caller assumes that nothing is left behind.
        self.named.folder().sync_dir().map_err(io::Error::other)?;

        // The parity is optional, so it comes last and cannot fail the checkpoint.
        self.parity.save(&self.named, &self.reserve);
        Ok(Installed { bytes, sync })
    }
}

/// The magic and, for an encrypted checkpoint, the header.
pub(super) fn write_start(file: &mut impl Write, header: Option<&[u8]>) -> io::Result<()> {
    file.write_all(if header.is_some() { &ENCRYPTED_MAGIC } else { &MAGIC })?;
    header.map_or(Ok(()), |header| write_block(file, header))
}

/// The error for a download that cannot be written to `folder`.
pub(super) fn cannot_save(folder: &DiskPath, error: &io::Error) -> OpenError {
    OpenError::Io(format!("cannot save a checkpoint in {}: {error}", folder.display()))
}

/// The files of a folder of checkpoints, by name.
#[derive(Debug, Default)]
pub struct Listing {
    /// Oldest first.
    pub checkpoints: Vec<DiskPath>,
    /// Temporary files of interrupted writes.
    pub unfinished: Vec<DiskPath>,
    pub(crate) values: Vec<DiskPath>,
    /// The checkpoints that have a parity, whether they still exist or not.
    with_parity: Vec<DiskPath>,
    /// The files that Meridian has not written.
    pub foreign: Vec<DiskPath>,
}

/// Lists `folder`, which need not exist.
pub fn list(folder: &DiskPath) -> io::Result<Listing> {
    let mut listing = Listing::default();
    if !folder.exists() {
        return Ok(listing);
    }

    for path in folder.list()? {
        if path.to_string_lossy().ends_with(UNFINISHED) {
            listing.unfinished.push(path);
        } else if slot_of(&path).is_some() {
            listing.checkpoints.push(path);
        } else if values::id_of(&path).is_some() {
            listing.values.push(path);
        } else if let Some(owner) = companion::owner(&path) {
            listing.with_parity.extend(slot_of(&owner).map(|_| owner));
        } else if !has_fixed_name(&path) && path.extension().is_none_or(|end| end != SPARE) {
            listing.foreign.push(path);
        }
    }

    listing.checkpoints.sort_unstable_by(|one, other| Path::cmp(one, other));
    listing.unfinished.sort_unstable_by(|one, other| Path::cmp(one, other));
    listing.foreign.sort_unstable_by(|one, other| Path::cmp(one, other));
    Ok(listing)
}

/// Returns the newest checkpoint in `folder`, and deletes temporary files. So it must not be called
/// while another thread writes a checkpoint there.
pub fn newest(folder: &DiskPath) -> io::Result<Option<DiskPath>> {
    let listing = list(folder)?;
    for path in listing.unfinished {
        tracing::info!(file = %path.display(), "removing an unfinished checkpoint");
        path.remove()?;
    }
    Ok(listing.checkpoints.into_iter().next_back())
}

/// Gives the space of interrupted writes back to the reserve, if it lacks any. [`newest`] removes
/// what is left.
pub fn recycle_unfinished(folder: Option<&DiskPath>, reserve: &Reserve) {
    let listing = folder.and_then(|folder| list(folder).ok()).unwrap_or_default();
    for path in listing.unfinished {
        reserve.recycle(&path);
    }
}

/// Removes the checkpoints older than the one at `slot`.
pub fn remove_before(folder: &DiskPath, slot: Slot, reserve: &Reserve) -> io::Result<()> {
    let listing = list(folder)?;
    for path in listing.checkpoints.into_iter().chain(listing.with_parity) {
        if slot_of(&path).is_some_and(|older| older < slot) {
            space::remove(reserve, &path)?;
        }
    }
    Ok(())
}

/// True for a file or folder among the checkpoints of which there is only one.
fn has_fixed_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    stored::find(&[Place::Checkpoints], &name).is_some_and(|it| matches!(it.name, Name::Is(_)))
}

/// The name of the checkpoint at `slot`, both as a file and as an object.
pub(super) fn name_of(slot: Slot) -> String {
    format!("{:020}{SUFFIX}", slot.0)
}

/// The slot in a checkpoint's name; `None` for another file.
pub fn slot_of(path: &Path) -> Option<Slot> {
    let number = path.file_name()?.to_str()?.strip_suffix(SUFFIX)?;
    // The fixed width makes names sort by slot.
    let well_formed = number.len() == 20 && number.bytes().all(|byte| byte.is_ascii_digit());
    if well_formed { number.parse().ok().map(Slot) } else { None }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn an_unfinished_file_is_deleted() {
        let dir = tempfile::tempdir().expect("a directory");
        let folder = DiskPath::real(dir.path());
        let mut file = Unfinished::begin(&folder, Slot(7), None, &Room::default()).expect("begun");
        file.write(b"block").expect("written");
        assert_eq!(list(&folder).expect("listed").unfinished.len(), 1);
        drop(file);
        assert_eq!(fs::read_dir(dir.path()).expect("listed").count(), 0);

        // A directory blocks the rename.
        fs::create_dir(dir.path().join(format!("{:020}{SUFFIX}", 8))).expect("made");
        let checkpoint = state::State::new().checkpoint();
        let mut file = Unfinished::begin(&folder, Slot(8), None, &Room::default()).expect("begun");
        checkpoint.chunks().for_each(|chunk| file.write(&chunk).expect("written"));
        assert!(file.finish().is_err());
        assert_eq!(list(&folder).expect("listed").unfinished.len(), 0);
    }
}
