//! The writer thread: takes a batch of requests, writes it, syncs once and replies.
//!
//! An acknowledged entry survives a crash because of four rules:
//!
//! 1. No reply is sent, and no reader sees a frame, before the sync that covers it. Even the reply
//!    to a retry waits, because the slot that it finds may be in the same, unsynced batch.
//! 2. A batch is written only after the one before it is synced, and each frame records how far the
//!    log was durable. `recovery.rs` relies on both to tell a torn tail from damage.
//! 3. Nothing is written to a segment before its name is durable.
//! 4. Nothing is written after a failed write or sync, and the sync is not tried again. The kernel
//!    may have dropped the pages, so a second sync could succeed without having stored them.
//!
//! Appends may arrive in any order; each is compared with the next free slot.
//!
//! Writes are in whole blocks of 4,096 bytes, with `O_DIRECT` where the file system allows it: a
//! batch begins with what its first block already holds and ends with zeros. Rewriting that block
//! is safe if the device writes a sector of at least 512 bytes whole or not at all.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::RwLock;

use super::FileOptions;
use super::disk::{BLOCK, Disk, DiskFile};
use super::flush::Flush;
use super::frame::{self, CONTINUED, FrameHeader, FrameKind, MAX_BODY};
use super::layout::{self, Layout, Seal};
use super::queue::{AppendRequest, Queue, Request, SealReply, Taken};
use super::recent::RecentNonces;
use super::replies::Replies;
use super::reserve::{JOURNAL_PIECE, Reserve};
use super::segment::{HEADER, Header};
use super::spare::{ActivateSegmentError, Spares, activate};
use crate::failure::StoreFailure;
use crate::{Append, JournalError, Nonce, Slot, Successor};

/// The limits of one write. The nonces of that many frames must fit in [`RecentNonces`].
const FLUSH_BYTES: usize = 8 << 20;
const FLUSH_FRAMES: usize = 1024;

/// How large a buffer is kept for the next batch.
const KEEP_BYTES: usize = 1 << 20;

/// The maximum length of a successor's address.
const MAX_SUCCESSOR: usize = 4096;

/// The size of a confirmation. An entry leaves room for two: one for when the journal is idle, and
/// one for when it goes on in the next segment.
const CONFIRMATION_BYTES: u64 = frame::HEADER_BYTES as u64;

const REMOVED: &str = "the journal's files have been deleted from --data-dir, or moved; do not \
                       stop the server, and run `meridian doctor`";

/// The resources and recovered state that a [`Writer`] takes over.
pub(crate) struct WriterParts {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: PathBuf,
    pub(crate) options: FileOptions,
    /// The log id.
    pub(crate) log: u128,
    /// The number of the first frame to be written.
    pub(crate) next: Slot,
    /// The highest slot that the disk shows to be durable. The writer keeps it current.
    pub(crate) declared: Slot,
    pub(crate) recent: RecentNonces,
    pub(crate) layout: Arc<RwLock<Layout>>,
    pub(crate) queue: Arc<Queue>,
    pub(crate) spares: Spares,
}

/// The state of the writer thread, the only one that writes frames.
pub(crate) struct Writer {
    parts: WriterParts,
    /// See [`frame::seed`].
    seed: u32,
    /// The path, the file and the size of the segment that is being written.
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    size: u64,
    /// False on a file system that does not tell whether an open file has been removed.
    shows_removal: bool,
    /// Where the last durable frame ends.
    end: u64,
    /// The existing bytes of the block that contains `end`, followed by new frames.
    buffer: Vec<u8>,
    /// The frames in the buffer.
    frames: Vec<BufferedFrame>,
    /// The number of the next frame.
    next: Slot,
    /// The last frame that was synced.
    durable: Slot,
    sealed: Option<Seal>,
    /// Appends whose predecessors have not arrived, by slot.
    waiting: BTreeMap<Slot, Vec<AppendRequest>>,
    replies: Replies,
    /// Set from a failure to get a new segment until the next append is accepted.
    full: Option<NoRoom>,
    /// The I/O error that has stopped the journal for good.
    failure: Option<String>,
}

/// A frame that is not synced yet.
struct BufferedFrame {
    header: FrameHeader,
    /// Where it will begin in the file.
    offset: u64,
}

/// A failure to get a new segment.
struct NoRoom {
    reason: JournalError,
    at: Instant,
}

/// The action to take for an append.
enum Action {
    /// Its slot is the next one.
    Write,
    /// A slot before it is still free.
    Wait,
    /// Its slot is taken, perhaps by an earlier attempt of the same append.
    Compare,
    Reply(Append),
}

impl Writer {
    pub(crate) fn new(parts: WriterParts) -> io::Result<Self> {
        let (path, file, size, end, sealed) = {
            let layout = parts.layout.read();
            let last = &layout.segments[layout.segments.len() - 1];
            parts.options.reserve.note_segments(&layout);
            let sealed =
                layout.sealed.clone().map(|successor| Seal { slot: layout.tail, successor });
            (last.path.clone(), Arc::clone(&last.file), last.size, last.end, sealed)
        };

        // The first write begins at a block boundary, so it needs what that block already holds.
        let mut buffer = vec![0; (end % BLOCK) as usize];
        if file.read_at(end - end % BLOCK, &mut buffer)? < buffer.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        Ok(Self {
            seed: frame::seed(parts.log),
            shows_removal: file.has_name(),
            path,
            file,
            size,
            end,
            buffer,
            frames: Vec::new(),
            next: parts.next,
            durable: Slot(parts.next.0 - 1),
            sealed,
            waiting: BTreeMap::new(),
            replies: Replies::default(),
            full: None,
            failure: None,
            parts,
        })
    }

    /// The file offset of the buffer.
    const fn block(&self) -> u64 {
        self.end - self.end % BLOCK
    }

    /// Writes until the queue is closed and empty.
    pub(crate) fn run(mut self) {
        loop {
            // The thread wakes by itself only while the last batch lacks its confirmation.
            let timeout = self.lacks_confirmation().then_some(self.parts.options.confirm_after);
            match self.parts.queue.take(timeout) {
                Taken::Batch(requests) => self.process_batch(requests),
                Taken::Idle => self.confirm(),
                Taken::Closed => break,
            }
        }
        self.confirm();
    }

    /// Writes one batch, or confirms the last one once the queue is closed or has been empty for a
    /// while. `last_batch` is the time of that. Returns when the next call is due.
    pub(super) fn take_turn(&mut self, last_batch: &mut Instant) -> Option<Duration> {
        match self.parts.queue.take(Some(Duration::ZERO)) {
            Taken::Batch(requests) => {
                self.process_batch(requests);
                *last_batch = Instant::now();
                return Some(Duration::ZERO);
            }
            Taken::Idle if self.lacks_confirmation() => {
                let left = self.parts.options.confirm_after.checked_sub(last_batch.elapsed());
                if left.is_some() {
                    return left;
                }
            }
            Taken::Idle | Taken::Closed => {}
        }

        self.confirm();
        self.buffer.shrink_to_fit();
        self.frames.shrink_to_fit();
        None
    }

    /// True if no frame declares the last batch durable yet.
    pub(super) fn lacks_confirmation(&self) -> bool {
        self.parts.declared < self.durable
    }

    /// The size of the next segment, unless an entry needs more.
    fn next_segment_bytes(&self) -> u64 {
        let options = &self.parts.options;
        options.footprint.segment_bytes(self.size, options.segment_bytes)
    }

    fn process_batch(&mut self, requests: Vec<Request>) {
        for request in requests {
            match request {
                Request::Append(append) => self.handle_append(append),
                Request::Seal(successor, reply) => self.seal(successor, reply),
            }
        }
        self.flush();
    }

    /// Processes one batch. Returns false if the queue is empty.
    pub(super) fn step(&mut self) -> bool {
        let batch = self.parts.queue.try_take();
        batch.map(|requests| self.process_batch(requests)).is_some()
    }

    fn handle_append(&mut self, append: AppendRequest) {
        match self.decide(&append) {
            Action::Write => self.accept(append),
            Action::Wait => self.waiting.entry(append.slot).or_default().push(append),
            Action::Compare => {
                let outcome = self.compare(append.slot, append.nonce);
                self.replies.append(append, outcome);
            }
            Action::Reply(outcome) => self.replies.append(append, outcome),
        }
    }

    /// Decides what to do with an append, without I/O.
    fn decide(&self, append: &AppendRequest) -> Action {
        let slot = append.slot;
        if let Some(reason) = &self.failure {
            // An earlier attempt of this append may have reached the disk.
            return Action::Reply(Append::Unknown(JournalError::Failed(reason.clone())));
        }
        if slot == Slot(0) {
            let reason = JournalError::Unavailable("there is no slot 0".into());
            return Action::Reply(Append::Refused(reason));
        }
        if let Some(Seal { slot: end, successor }) = &self.sealed
            && slot >= *end
        {
            return Action::Reply(Append::Refused(JournalError::Sealed(successor.clone())));
        }

        // This comes before the refusals below: a retry of a written append must not be refused.
        if slot < self.next {
            return Action::Compare;
        }
        if append.body.len() > MAX_BODY {
            let message = format!("a body of {} bytes; the limit is {MAX_BODY}", append.body.len());
            return Action::Reply(Append::Refused(JournalError::Full(message)));
        }

        // On a full disk, only the next slot tries again. Later ones would wait for a predecessor
        // that was refused.
        match &self.full {
            Some(full) if slot > self.next => Action::Reply(Append::Refused(full.reason.clone())),
            _ if slot > self.next => Action::Wait,
            _ => Action::Write,
        }
    }

    /// Decides an append to an occupied slot by comparing nonces.
    fn compare(&self, slot: Slot, nonce: Nonce) -> Append {
        let stored = match self.parts.recent.get(slot) {
            Some(nonce) => Ok(nonce),
            None => self.read_nonce(slot),
        };
        match stored {
            Ok(stored) if stored == nonce => Append::Committed,
            Ok(_) => Append::Lost,
            Err(error) => Append::Unknown(error),
        }
    }

    /// Reads the nonce of a slot that is too old for [`RecentNonces`], and therefore synced.
    fn read_nonce(&self, slot: Slot) -> Result<Nonce, JournalError> {
        let found = layout::read(&self.parts.layout, self.seed, slot, 0)?;
        let missing = || JournalError::Unavailable(format!("slot {slot} is missing"));
        Ok(found.first().ok_or_else(missing)?.nonce)
    }

    /// Buffers an append to the next slot, followed by the appends that waited for it.
    fn accept(&mut self, append: AppendRequest) {
        let mut ready = vec![append];
        while let Some(append) = ready.pop() {
            // Several appends may have waited for one slot, and only the first gets it.
            if !matches!(self.decide(&append), Action::Write) {
                self.handle_append(append);
                continue;
            }

            if let Err(reason) = self.make_room(append.body.len()) {
                // Appends that wait for a refused slot would wait for ever.
                ready.push(append);
                self.refuse(ready, &reason);
                self.refuse_waiting(&reason);
                return;
            }
            // Making room may have flushed, and failed. The next turn then answers the append.
            if self.failure.is_some() {
                ready.push(append);
                continue;
            }

            // The reply is only recorded here. `flush` sends it after the sync, or changes it to
            // unknown.
            self.full = None;
            self.buffer_frame(FrameKind::Record, append.nonce, &append.body);
            self.parts.recent.push(append.slot, append.nonce);
            self.replies.append(append, Append::Committed);
            if let Some(appends) = self.waiting.remove(&self.next) {
                ready.extend(appends.into_iter().rev());
            }
        }
    }

    /// Refuses appends, except those whose slots are taken: their nonces decide.
    fn refuse(&mut self, appends: Vec<AppendRequest>, reason: &JournalError) {
        for append in appends {
            let outcome = if append.slot < self.next {
                self.compare(append.slot, append.nonce)
            } else {
                Append::Refused(reason.clone())
            };
            self.replies.append(append, outcome);
        }
    }

    /// Adds a frame to the buffer. The caller has made room for it.
    fn buffer_frame(&mut self, kind: FrameKind, nonce: Nonce, body: &[u8]) {
        let header =
            FrameHeader { kind, slot: self.next, durable: self.durable, nonce, length: body.len() };
        let offset = self.block() + self.buffer.len() as u64;
        frame::encode(&mut self.buffer, self.seed, &header, body);
        self.frames.push(BufferedFrame { header, offset });
        if kind != FrameKind::Confirmation {
            self.next = self.next.next();
        }
    }

    fn refuse_waiting(&mut self, reason: &JournalError) {
        let waiting = std::mem::take(&mut self.waiting);
        self.refuse(waiting.into_values().flatten().collect(), reason);
    }

    fn seal(&mut self, successor: Successor, reply: SealReply) {
        let result = match &self.sealed {
            Some(seal) if seal.successor == successor => Ok(seal.slot),
            Some(seal) => Err(JournalError::Sealed(seal.successor.clone())),
            None => self.seal_now(&successor),
        };
        self.replies.seal(reply, result);
    }

    fn seal_now(&mut self, successor: &Successor) -> Result<Slot, JournalError> {
        if let Some(reason) = &self.failure {
            return Err(JournalError::Failed(reason.clone()));
        }
        if successor.0.len() > MAX_SUCCESSOR {
            let message = format!("the successor's name is longer than {MAX_SUCCESSOR} bytes");
            return Err(JournalError::Unavailable(message));
        }

        self.make_room(successor.0.len())?;
        let end = self.next;
        self.buffer_frame(FrameKind::Seal, Nonce(0), successor.0.as_bytes());
        self.sealed = Some(Seal { slot: end, successor: successor.clone() });
        self.refuse_waiting(&JournalError::Sealed(successor.clone()));
        Ok(end)
    }

    /// Makes sure that the next frame has room, in this segment or the next one.
    ///
    /// An error means that nothing was written. If the journal fails meanwhile, the result is `Ok`
    /// and `self.failure` is set, because the outcome is then not a refusal.
    fn make_room(&mut self, length: usize) -> Result<(), JournalError> {
        if self.buffer.len() >= FLUSH_BYTES || self.frames.len() >= FLUSH_FRAMES {
            self.flush();
        }

        // A removed file takes writes and syncs like any other. The journal does not fail, because
        // the member's memory may have the only copy of the store, which it must still hand out.
        let is_removed = || self.shows_removal && !self.file.has_name();
        if self.frames.is_empty() && (is_removed() || !self.parts.disk.is_in_place()) {
            let reason = JournalError::Unavailable(REMOVED.to_owned());
            self.full = Some(NoRoom { reason: reason.clone(), at: Instant::now() });
            return Err(reason);
        }

        let need = frame::frame_bytes(length) + 2 * CONFIRMATION_BYTES;
        let used = self.block() + self.buffer.len() as u64;
        // The next segment is zeroed in the background while the second half of this one fills.
        if used > self.size / 2 {
            self.parts.spares.request(self.next_segment_bytes());
        }
        let least = (HEADER + need).next_multiple_of(HEADER);
        let roll_requested = self.parts.queue.roll_requested.swap(false, Ordering::Relaxed);

        // Large puts that were on their way when the disk filled must leave the reserve to deletes.
        let reserve = &self.parts.options.reserve;
        let is_small = need <= Reserve::MAX_ENTRY_BYTES as u64;
        let is_in_reserve = self.size <= JOURNAL_PIECE && reserve.is_disk_full();
        let may_borrow = is_small && reserve.is_enabled();
        if used + need <= self.size && (is_small || !is_in_reserve) {
            // An empty segment is already new, and its successor would have the same name. A new
            // segment that the journal can do without must not take the last room from the
            // checkpoint.
            let has_room = || !reserve.is_disk_full() || reserve.has_piece_for_journal();
            if roll_requested && used > HEADER && has_room() {
                // On failure the frame still fits in the current segment.
                drop(self.roll(least));
            }
            return Ok(());
        }

        // Each attempt on a full disk fills what is free with zeros, so it is not made every time.
        if let Some(NoRoom { reason, at }) = &self.full
            && !may_borrow
            && at.elapsed() < self.parts.options.retry_full
        {
            return Err(reason.clone());
        }
        let rolled = self.roll(least);
        if let Err(reason) = &rolled {
            self.full = Some(NoRoom { reason: reason.clone(), at: Instant::now() });
        }
        rolled
    }

    /// Switches to a new segment. It gets its name only after all earlier frames are durable, so
    /// that a missing frame in any segment but the last is damage. It has at least `least` bytes.
    fn roll(&mut self, least: u64) -> Result<(), JournalError> {
        self.flush();
        if self.failure.is_some() {
            return Ok(());
        }

        let spare = self.parts.spares.take(self.next_segment_bytes().max(least), least)?;
        let size = spare.size;
        let header = Header { log: self.parts.log, first: self.next, size };
        match activate(&*self.parts.disk, &self.parts.dir, spare, &header) {
            Ok(segment) => {
                if segment.path != self.path {
                    self.mark_continued();
                }
                self.file = Arc::clone(&segment.file);
                self.path = segment.path.clone();
                self.size = size;
                self.end = HEADER;
                self.buffer.clear();
                // The new segment's name shows that everything before it is durable.
                self.parts.declared = self.durable;

                let mut layout = self.parts.layout.write();
                let segments = &mut layout.segments;
                // An empty segment had the same name, so its file was just replaced. A trim must
                // not remove that name.
                segments.pop_back_if(|last| last.path == segment.path);
                segments.push_back(segment);
                layout::close_older(segments, &self.parts.disk);
                self.parts.options.reserve.note_segments(&layout);
                Ok(())
            }
            Err(ActivateSegmentError::Refused(error)) => Err(error),
            // The new name may survive a crash or not, so neither segment can take the next slot.
            Err(ActivateSegmentError::Unknown(message)) => {
                self.fail(message);
                Ok(())
            }
        }
    }

    /// Ends the segment with a frame that says that the next one exists. Without it, a log that has
    /// lost its newest file would look whole, and its slots would be given out again.
    ///
    /// Call it only when the next segment's name is durable, or a crash could leave the mark alone.
    /// A segment that an earlier release has filled may have no room for it.
    fn mark_continued(&mut self) {
        if self.end + CONFIRMATION_BYTES <= self.size {
            self.buffer_frame(FrameKind::Confirmation, CONTINUED, &[]);
            self.flush();
        }
    }

    /// Writes and syncs the buffer, publishes it to readers and sends the replies.
    fn flush(&mut self) {
        if !self.frames.is_empty() && self.failure.is_none() {
            match self.write() {
                Ok(flush) => {
                    self.publish();
                    (self.parts.options.on_flush)(&flush);
                }
                Err(error) => {
                    let path = self.path.display();
                    self.fail(format!("writing {path} at byte {}: {error}", self.end));
                }
            }
        }
        self.buffer.shrink_to(KEEP_BYTES);
        self.frames.clear();

        // The replies come after `publish`, so whoever gets one finds its entry below the tail.
        self.replies.send(&self.parts.queue, self.failure.as_deref());
    }

    /// Writes whole blocks: the first starts with its existing bytes, the last is padded with
    /// zeros.
    fn write(&mut self) -> io::Result<Flush> {
        let block = self.block();
        let used = self.buffer.len();
        let started = Instant::now();
        let room = (self.size - block) as usize;
        self.buffer.resize(used.next_multiple_of(BLOCK as usize).min(room), 0);
        self.file.write_at(block, &self.buffer)?;
        self.buffer.truncate(used);

        if basics::planted("reply-before-sync") {
            self.replies.send(&self.parts.queue, None);
        }

        // A failed sync is final; see rule 4 at the top of this file.
        let written = Instant::now();
        if basics::planted("failed-sync-tried-again") {
            self.file.sync().or_else(|_| self.file.sync())?;
        } else if !basics::planted("sync-skipped") {
            self.file.sync()?;
        }
        Ok(Flush {
            durable: Slot(self.next.0 - 1),
            records: self
                .frames
                .iter()
                .filter(|frame| frame.header.kind == FrameKind::Record)
                .count(),
            bytes: block + used as u64 - self.end,
            write: written - started,
            sync: written.elapsed(),
        })
    }

    /// Shows the synced frames to readers.
    fn publish(&mut self) {
        // The buffer keeps the last, partly filled block, with which the next write begins.
        let block = self.block();
        self.end = block + self.buffer.len() as u64;
        self.buffer.drain(..(self.block() - block) as usize);
        assert!(
            self.end + CONFIRMATION_BYTES <= self.size || self.frames.len() == 1,
            "room for a confirmation"
        );

        // The frames just synced declare the batch before them durable, not themselves.
        self.parts.declared = self.durable;
        self.durable = Slot(self.next.0 - 1);

        let mut layout = self.parts.layout.write();
        let last = layout.segments.len() - 1;
        let segment = &mut layout.segments[last];
        for BufferedFrame { header, offset } in &self.frames {
            if header.kind == FrameKind::Record {
                segment.index_record(header.slot, *offset);
            }
        }
        segment.end = self.end;
        layout.tail = self.sealed.as_ref().map_or(self.next, |seal| seal.slot);
        layout.sealed = self.sealed.as_ref().map(|seal| seal.successor.clone());
    }

    /// Writes a confirmation if no frame declares the last batch durable yet. Without one,
    /// recovery would take damage to that batch for a torn tail, and drop acknowledged entries.
    pub(super) fn confirm(&mut self) {
        let room = self.end + CONFIRMATION_BYTES <= self.size;
        if self.failure.is_none() && self.lacks_confirmation() {
            if room {
                self.buffer_frame(FrameKind::Confirmation, Nonce(0), &[]);
                self.flush();
            }
            self.parts.declared = self.durable;
        }
    }

    /// Stops the journal permanently, because the content of the disk is now unknown.
    fn fail(&mut self, message: String) {
        for append in std::mem::take(&mut self.waiting).into_values().flatten() {
            let reason = JournalError::Failed(message.clone());
            self.replies.append(append, Append::Unknown(reason));
        }
        self.parts.layout.write().failure = Some(message.clone());
        self.parts.options.failure.report(StoreFailure::Disk(message.clone()));
        (self.parts.options.on_fault)(&message);
        self.failure = Some(message);
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // Wakes all waiting callers, also after a panic.
        self.parts.queue.abandon();
    }
}
