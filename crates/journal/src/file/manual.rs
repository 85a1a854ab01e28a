//! Runs a file journal without threads, one step at a time, so that a simulation controls when the
//! disk is written and what happens between writes.

use std::path::Path;
use std::sync::Arc;

use super::disk::Disk;
use super::spare::{self, SegmentWorker};
use super::writer::Writer;
use super::{FileJournal, FileOptions, Opening, unavailable};
use crate::JournalError;

/// Does the work of a [`FileJournal`]'s threads on the caller's thread. Dropping it abandons
/// pending work, like a process crash.
pub struct ManualDriver {
    writer: Writer,
    worker: Arc<SegmentWorker>,
}

impl ManualDriver {
    /// Like [`FileJournal::open_on`], but appends and seals complete only in [`step`](Self::step).
    /// Trimmed segments are removed immediately. Dropping the journal flushes nothing.
    ///
    /// # Errors
    /// See [`FileJournal::open`].
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: FileOptions,
    ) -> Result<(FileJournal, Self, Opening), JournalError> {
        let (opened, opening) = FileJournal::recover(disk, dir, options)?;
        let (spares, remover, worker) = spare::manual(opened.place());
        let assembled = opened.assemble(spares, remover);
        let (journal, writer) = assembled.map_err(|error| unavailable(dir, &error))?;
        Ok((journal, Self { writer, worker }, opening))
    }

    /// Writes and syncs one batch of queued requests or, if there are none, prepares a requested
    /// spare segment. Returns false if there was no work.
    pub fn step(&mut self) -> bool {
        self.writer.step() || self.worker.step()
    }

    /// Writes a confirmation, as the writer thread does when it has been idle for
    /// [`FileOptions::confirm_after`].
    pub fn idle(&mut self) {
        self.writer.confirm();
    }

    /// Flushes all queued requests and writes a confirmation, as the writer thread does on close.
    pub fn finish(&mut self) {
        while self.writer.step() {}
        self.writer.confirm();
    }
}
