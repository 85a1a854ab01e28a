//! Reads or writes a [`DiskFile`] from its start to its end.

use std::io::{self, Read, Write};
use std::sync::Arc;

use journal::file::DiskFile;

/// An open file, and how far it has been read or written. A file has at most one that writes.
pub(crate) struct Cursor {
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) position: u64,
}

impl Cursor {
    pub(crate) fn new(file: Arc<dyn DiskFile>) -> Self {
        Self { file, position: 0 }
    }
}

impl Read for Cursor {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(self.position, into)?;
        self.position += read as u64;
        Ok(read)
    }
}

impl Write for Cursor {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write_next(self.position, bytes)?;
        self.position += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
