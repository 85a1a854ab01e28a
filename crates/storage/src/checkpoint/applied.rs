//! Records the last applied entry beside the checkpoints. Recovery compares it with the journal, so
//! a database that lost entries is detected across a restart.
//!
//! A checkpoint alone would not do: it is often far behind, and the lost entries are the newest.
//! The record is written after the entry was applied, so it can lag, but never claims an entry that
//! the journal has not committed. It does not lag behind a checkpoint that the member writes.

use std::io::{self, Write};

use journal::file::{Access, is_full};
use journal::remote::EntryId;
use journal::stored;
use journal::{Nonce, Slot};
use parking_lot::Mutex;

use crate::disk_path::DiskPath;

pub(super) const NAME: &str = stored::APPLIED;

/// The file `applied`. The mutex serializes writes and holds the recorded slot.
pub(crate) struct AppliedFile {
    folder: DiskPath,
    written: Mutex<Slot>,
}

impl AppliedFile {
    pub(crate) fn new(folder: DiskPath) -> Self {
        Self { folder, written: Mutex::default() }
    }

    /// True if a write of `entry` would change the file, and no other write is under way.
    pub(crate) fn lacks(&self, entry: EntryId) -> bool {
        self.written.try_lock().is_some_and(|written| *written < entry.slot)
    }

    /// Records `entry` durably, unless a later entry is already recorded.
    pub(crate) fn write(&self, entry: EntryId) {
        let mut written = self.written.lock();
        // Each write has a thread of its own, so an older one can get the lock after a newer one.
        if entry.slot <= *written {
            return;
        }

        // `kubeadm reset` empties the data directory before it stops the member, and the next
        // `kubeadm init` needs it empty. So a folder that was deleted is not made again for this.
        if *written != Slot::default() && !self.folder.exists() {
            *written = entry.slot;
            return;
        }

        match write(&self.folder, entry) {
            Ok(()) => *written = entry.slot,
            Err(error) => {
                let folder = self.folder.display();
                tracing::warn!(%folder, %error, "cannot record the last applied entry");
            }
        }
    }
}

/// Overwrites the file in place if its length stays the same or the disk is full, and otherwise
/// replaces it.
fn write(folder: &DiskPath, entry: EntryId) -> io::Result<()> {
    // `kubeadm upgrade` copies the directory of a running member with `cp -r`, and gives up if a
    // file is renamed or replaced meanwhile. This one changes several times a second.
    let length = text(entry).len() as u64;
    if folder.join(NAME).metadata().is_ok_and(|file| file.bytes == length) {
        return overwrite(folder, entry);
    }

    match folder.join(NAME).replace_durably(&text(entry)) {
        Err(error) if is_full(&error) => overwrite(folder, entry).map_err(|_| error),
        result => result,
    }
}

/// Needs no new block. The text lies in one sector, and its checksum shows if it was torn.
fn overwrite(folder: &DiskPath, entry: EntryId) -> io::Result<()> {
    let text = text(entry);
    let mut cursor = folder.join(NAME).cursor(Access::Update)?;
    cursor.write_all(text.as_bytes())?;
    cursor.file.truncate(cursor.position)?;
    cursor.file.sync_all()
}

/// The recorded entry. A damaged file is ignored with a warning, because it holds no user data.
pub fn read(folder: &DiskPath) -> Option<EntryId> {
    let path = folder.join(NAME);
    let found = match path.read_to_string() {
        Ok(found) => parse(&found),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        Err(_) => None,
    };
    if found.is_none() {
        tracing::warn!(file = %path.display(), "ignoring a damaged record of the applied slot");
    }
    found
}

fn text(entry: EntryId) -> String {
    let nonce =
        entry.nonce.map_or_else(|| "unknown".to_owned(), |Nonce(nonce)| format!("{nonce:032x}"));
    let lines = format!("slot {}\nnonce {nonce}\n", entry.slot);
    format!("{lines}checksum {:08x}\n", crc32c::crc32c(lines.as_bytes()))
}

fn parse(text: &str) -> Option<EntryId> {
    let line = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    let nonce = u128::from_str_radix(line("nonce ")?, 16).ok().map(Nonce);
    let entry = EntryId { slot: Slot(line("slot ")?.parse().ok()?), nonce };
    // Writing the text again tests its checksum and its exact form at once.
    (self::text(entry) == text).then_some(entry)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    #[test]
    fn the_newest_entry_is_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        let folder = DiskPath::real(dir.path().join("checkpoints"));
        assert_eq!(read(&folder), None);
        let file = AppliedFile::new(folder.clone());
        let entry =
            |slot, nonce: Option<u128>| EntryId { slot: Slot(slot), nonce: nonce.map(Nonce) };
        for kept in [entry(7, Some(u128::MAX)), entry(8, None), entry(9, Some(0))] {
            file.write(kept);
            file.write(entry(6, Some(1)));
            assert_eq!(read(&folder), Some(kept));
        }
        fs::write(&*folder.join(NAME), text(entry(9, None)).replace('9', "1")).expect("written");
        assert_eq!(read(&folder), None, "damaged");
    }

    #[test]
    fn a_record_of_the_same_length_stays_the_same_file() {
        use std::os::unix::fs::MetadataExt;

        let dir = tempfile::tempdir().expect("a directory");
        let file = AppliedFile::new(DiskPath::real(dir.path()));
        let entry = |slot| EntryId { slot: Slot(slot), nonce: Some(Nonce(1)) };
        file.write(entry(10));
        let opened = File::open(dir.path().join(NAME)).expect("written");

        file.write(entry(11));
        assert_eq!(opened.metadata().expect("open").nlink(), 1);
        assert_eq!(read(&DiskPath::real(dir.path())), Some(entry(11)));
    }
}
