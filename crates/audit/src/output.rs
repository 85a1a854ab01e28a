//! Writes lines to the audit log's destination. Survives partial writes and external rotation.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use observe::rotation::RotatingFile;

use super::policy::Target;

/// The open destination, owned by the writer thread.
pub(super) struct Output {
    target: Target,
    writer: Box<dyn Write + Send>,
    /// Device and inode of the file when it was opened.
    file_id: (u64, u64),
    /// Bytes of the current batch that earlier attempts have written.
    written: usize,
}

impl Output {
    pub(super) fn open(target: Target) -> io::Result<Self> {
        let mut output = Self::with_writer(target, Box::new(io::sink()));
        output.reopen()?;
        Ok(output)
    }

    pub(super) fn with_writer(target: Target, writer: Box<dyn Write + Send>) -> Self {
        Self { target, writer, file_id: (0, 0), written: 0 }
    }

    /// Writes a batch of lines. After an error, call it with the same batch to continue.
    pub(super) fn write(&mut self, batch: &[u8]) -> io::Result<()> {
        if self.was_moved() {
            self.reopen()?;
            // Repeat a line whose beginning went to the old file.
            let line_end = batch[..self.written].iter().rposition(|byte| *byte == b'\n');
            self.written = line_end.map_or(0, |at| at + 1);
        }
        while self.written < batch.len() {
            match self.writer.write(&batch[self.written..]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => self.written += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        self.written = 0;
        Ok(())
    }

    /// Detects that logrotate or an operator has renamed or deleted the file.
    fn was_moved(&self) -> bool {
        match &self.target {
            Target::Stdout => false,
            Target::File(path) => {
                !fs::metadata(path).is_ok_and(|now| file_id(&now) == self.file_id)
            }
            // Built-in rotation changes the inode itself.
            Target::Rotating(path, _) => !path.exists(),
        }
    }

    fn reopen(&mut self) -> io::Result<()> {
        self.writer = match &self.target {
            // A duplicate descriptor bypasses the buffer of `io::Stdout`.
            Target::Stdout => Box::new(File::from(io::stdout().as_fd().try_clone_to_owned()?)),
            Target::File(path) => {
                let file = open_for_append(path)?;
                self.file_id = file_id(&file.metadata()?);
                Box::new(file)
            }
            Target::Rotating(path, rotation) => {
                if !open_for_append(path)?.metadata()?.is_file() {
                    return Err(io::Error::other("only a regular file can rotate"));
                }
                Box::new(RotatingFile::open(path, *rotation)?)
            }
        };
        Ok(())
    }
}

/// Opens or creates the file, and ends a last line that a crash has cut off.
fn open_for_append(path: &Path) -> io::Result<File> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    // With read access, a named pipe opens without a reader and outlives each reader.
    let mut file =
        OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    let metadata = file.metadata()?;
    if metadata.is_file() && metadata.len() > 0 {
        let mut last = [0];
        file.read_exact_at(&mut last, metadata.len() - 1)?;
        // A full disk must not prevent the start; `when-full` decides what happens then.
        if last != *b"\n"
            && let Err(error) = file.write_all(b"\n")
        {
            tracing::warn!(%error, "cannot end the incomplete last line of the audit log");
        }
    }
    Ok(file)
}

fn file_id(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}
