//! Writes a new file, into the reserve if the disk is full.

use std::io::{self, Write};
use std::sync::Arc;

use journal::file::{Access, DiskFile, Purpose, Reserve};

use crate::cursor::Cursor;
use crate::disk_path::DiskPath;

/// A file that is written from its start to its end. Until [`ReservedFile::end`] it may be longer
/// than its content.
pub(crate) struct ReservedFile {
    cursor: Cursor,
    reserve: Reserve,
    purpose: Purpose,
}

impl ReservedFile {
    /// Creates or replaces `path`, with room for about `bytes`. A missing folder is created
    /// durably.
    pub(crate) fn create(
        reserve: &Reserve,
        path: &DiskPath,
        bytes: u64,
        purpose: Purpose,
    ) -> io::Result<Self> {
        let create = || {
            let folder = path.folder();
            folder.create_dir().or_else(|error| reserve.provide_folder(&folder, error))?;
            reserve.provide(path, bytes, purpose)?;

            // Truncating would free the blocks that were just provided.
            let access =
                if reserve.is_enabled() { Access::UpdateOrCreate } else { Access::Replace };
            path.cursor(access).inspect_err(|_| drop(super::removal::remove(reserve, path)))
        };
        let cursor = create().inspect_err(|error| reserve.note(error))?;
        Ok(Self { cursor, reserve: reserve.clone(), purpose })
    }

    /// Cuts off the room that was not needed. Call it before the last sync, or a crash could leave
    /// a file that goes on after its content.
    pub(crate) fn end(&mut self) -> io::Result<()> {
        if !self.reserve.is_enabled() {
            return Ok(());
        }
        self.reserve.reclaim(|| self.file().truncate(self.cursor.position))
    }

    pub(crate) fn file(&self) -> &Arc<dyn DiskFile> {
        &self.cursor.file
    }
}

impl Write for ReservedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            match self.cursor.write(bytes) {
                // Each turn shrinks the reserve, so this ends.
                Err(error) if self.reserve.release_for(&error, self.purpose) => {}
                result => return result,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.cursor.flush()
    }
}
