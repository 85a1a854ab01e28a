//! Writes a checkpoint at full speed, for a restore. Encoding, writing and syncing run on separate
//! threads, with no regard for the latency of a journal on the same disk.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, SyncSender, TrySendError};
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use encryption::{CheckpointSealer, Encryption};
use journal::Slot;
use journal::file::DiskFile;
use state::{Checkpoint, Digest};

use super::file::{Room, Unfinished};
use crate::disk_path::DiskPath;

/// The capacity of the write queue, in blocks.
const AHEAD: usize = 4;
/// The bytes between two syncs; few enough to keep the disk busy.
const SYNC_EVERY: usize = 16 << 20;

/// A checkpoint that was written in one go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Saved {
    /// The size of the file.
    pub bytes: u64,
    /// The digest of its state.
    pub digest: Digest,
}

/// Writes `checkpoint` durably to `folder` and reports progress in bytes to `written`.
pub fn write_at_once(
    folder: &DiskPath,
    checkpoint: &Checkpoint,
    written: &mut dyn FnMut(u64),
    encryption: &Encryption,
) -> io::Result<Saved> {
    let file = ParallelWriter::begin(folder, checkpoint.slot(), encryption)?;
    thread::scope(|scope| {
        // The digest ends the file and needs a pass over all records, so it is computed while the
        // blocks are written.
        let computing = thread::Builder::new().name("digest".to_owned());
        let computing = computing.spawn_scoped(scope, || checkpoint.try_digest())?;
        let mut all = 0;
        let mut digest = None;
        let joined = || {
            let computed = computing.join().unwrap_or_else(|_| checkpoint.try_digest());
            computed.inspect(|computed| digest = Some(*computed))
        };

        for chunk in checkpoint.chunks_with(joined) {
            let chunk = chunk.map_err(io::Error::other)?;
            all += chunk.len() as u64;
            if !file.write(chunk) {
                break;
            }
            written(all);
        }
        let bytes = file.finish()?;
        Ok(Saved { bytes, digest: digest.expect("a finished checkpoint ends with its digest") })
    })
}

/// A checkpoint that a background thread writes. Dropping it unfinished deletes the file: the
/// thread installs it only after the empty block that [`ParallelWriter::finish`] sends.
pub struct ParallelWriter {
    blocks: Option<SyncSender<Bytes>>,
    writing: Option<JoinHandle<io::Result<u64>>>,
}

impl ParallelWriter {
    /// Creates the file for `slot` in `folder`.
    pub fn begin(folder: &DiskPath, slot: Slot, encryption: &Encryption) -> io::Result<Self> {
        let sealer = encryption.seal_checkpoint(slot);
        let file = Unfinished::begin(folder, slot, sealer.header(), &Room::default())?;
        let (blocks, made) = mpsc::sync_channel(AHEAD);
        let thread = thread::Builder::new().name("write".to_owned());
        let writing = thread.spawn(move || write(file, sealer, made))?;
        Ok(Self { blocks: Some(blocks), writing: Some(writing) })
    }

    /// Queues a block. Returns false after a failure, which [`ParallelWriter::finish`] reports.
    pub fn write(&self, block: Bytes) -> bool {
        self.blocks.as_ref().is_some_and(|blocks| blocks.send(block).is_ok())
    }

    /// Waits until the file is durable under its final name. Returns its size.
    pub fn finish(mut self) -> io::Result<u64> {
        // An empty block is the end.
        self.write(Bytes::new());
        self.join()
    }

    fn join(&mut self) -> io::Result<u64> {
        self.blocks = None;
        let written = self.writing.take().map(JoinHandle::join);
        written
            .and_then(Result::ok)
            .unwrap_or_else(|| Err(io::Error::other("the write thread panicked")))
    }
}

impl Drop for ParallelWriter {
    fn drop(&mut self) {
        // The thread must not outlive this value. `finish` has reported any relevant error.
        drop(self.join());
    }
}

fn write(
    mut file: Unfinished,
    mut sealer: CheckpointSealer,
    blocks: Receiver<Bytes>,
) -> io::Result<u64> {
    let mut sync = SyncThread::begin(Arc::clone(file.file()))?;
    for block in blocks {
        if block.is_empty() {
            // Linux reports a failed write-back once. If the other thread has got that error, the
            // final sync would succeed on a file with lost pages.
            sync.end()?;
            return file.finish().map(|installed| installed.bytes);
        }
        file.write(sealer.seal(&block))?;
        if !sync.written(block.len()) {
            return sync.end().and_then(|()| Err(io::Error::other("syncing stopped")));
        }
    }
    Err(io::Error::other("the checkpoint was abandoned"))
}

/// A thread that syncs a file repeatedly while it is written.
struct SyncThread {
    unsynced: usize,
    due: SyncSender<()>,
    syncing: JoinHandle<io::Result<()>>,
}

impl SyncThread {
    fn begin(file: Arc<dyn DiskFile>) -> io::Result<Self> {
        let (due, dues) = mpsc::sync_channel::<()>(1);
        let thread = thread::Builder::new().name("sync".to_owned());
        let syncing = thread.spawn(move || dues.iter().try_for_each(|()| file.sync()))?;
        Ok(Self { unsynced: 0, due, syncing })
    }

    /// Counts written bytes. Returns false if a sync has failed.
    fn written(&mut self, bytes: usize) -> bool {
        self.unsynced += bytes;
        if self.unsynced < SYNC_EVERY {
            return true;
        }
        self.unsynced = 0;
        // A full channel means that a sync is already due, which will cover these bytes too.
        !matches!(self.due.try_send(()), Err(TrySendError::Disconnected(())))
    }

    /// Waits for the running sync and returns its error, which a later sync may not repeat.
    fn end(self) -> io::Result<()> {
        drop(self.due);
        self.syncing.join().unwrap_or_else(|_| Err(io::Error::other("the sync thread panicked")))
    }
}
