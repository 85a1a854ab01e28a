//! Writes a new file, into the reserve if the disk is full.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::ops::Deref;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use journal::file::{Purpose, Reserve};

/// A file that is written from its start to its end. Until [`ReservedFile::end`] it may be longer
/// than its content.
pub(crate) struct ReservedFile {
    file: File,
    reserve: Reserve,
    purpose: Purpose,
}

impl ReservedFile {
    /// Creates or replaces `path`, with room for about `bytes`. A missing folder is created
    /// durably.
    pub(crate) fn create(
        reserve: &Reserve,
        path: &Path,
        bytes: u64,
        purpose: Purpose,
    ) -> io::Result<Self> {
        let create = || {
            path.parent().map_or(Ok(()), |folder| reserve.create_dir(folder))?;
            reserve.provide(path, bytes, purpose)?;

            // Truncating would free the blocks that were just provided.
            let mut options = File::options();
            options.read(true).write(true).create(true).truncate(!reserve.is_enabled());
            options
                .mode(0o600)
                .open(path)
                .inspect_err(|_| drop(super::removal::remove(reserve, path)))
        };
        let file = create().inspect_err(|error| reserve.note(error))?;
        Ok(Self { file, reserve: reserve.clone(), purpose })
    }

    /// Cuts off the room that was not needed. Call it before the last sync, or a crash could leave
    /// a file that goes on after its content.
    pub(crate) fn end(&mut self) -> io::Result<()> {
        if !self.reserve.is_enabled() {
            return Ok(());
        }
        let end = self.file.stream_position()?;
        self.reserve.reclaim(|| self.file.set_len(end))
    }

    pub(crate) fn into_file(self) -> File {
        self.file
    }
}

impl Deref for ReservedFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.file
    }
}

impl Write for ReservedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            match self.file.write(bytes) {
                // Each turn shrinks the reserve, so this ends.
                Err(error) if self.reserve.release_for(&error, self.purpose) => {}
                result => return result,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
