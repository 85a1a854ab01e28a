//! Scans the segments on open and finds the end of the log. A torn tail is truncated and reported;
//! damage to synced data is an error.
//!
//! One thread writes a batch, syncs, then writes the next. After a crash, any sectors of the last
//! batch may be present, in any order; everything before it is. `durable` tells an incomplete last
//! write from damage:
//!
//! 1. Frames are taken in order while they are whole and numbered without gaps. Let *s* be the
//!    first missing slot.
//! 2. In a segment that is not the last, *s* must be the next segment's first slot; otherwise it is
//!    damage.
//! 3. If the last frame of the last segment says that the log is continued, a file is missing, and
//!    that is damage too. Otherwise, if only zeros follow, the log ends here.
//! 4. Otherwise every multiple of 8 behind is examined. A whole frame with `durable` ≥ *s* means
//!    that slot *s* had been synced and is gone: **damage**, refused with file and offset, nothing
//!    changed.
//! 5. If there is none, the rest is an **incomplete last write**. It is overwritten with zeros to
//!    its last byte, synced, and reported with file, offset and length.
//!
//! Frames that no later frame declares durable are written again and synced before they are shown,
//! because a killed process or a failed sync can leave pages that are readable but not on the disk.
//! Damage to the very last batch looks like an incomplete write until the next frame or
//! confirmation is written. Every later read verifies the checksum again.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::{Disk, DiskFile};
use super::frame::{CONTINUED, Found, FrameHeader, FrameKind, FrameReader, seed};
use super::layout::{Damage, Layout, Seal, close_older, damaged};
use super::recent::RecentNonces;
use super::segment::{self, HEADER, Header, HeaderError, Segment, SlotOffset};
use super::spare;
use crate::{JournalError, Slot, Successor};

const SCAN_CHUNK: usize = 1 << 20;
/// No log reaches this slot, so a file name with a greater number is invalid.
const MAX_SLOTS: u64 = 1 << 62;

/// A torn tail that is truncated on open. None of it had been acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The segment file.
    pub file: PathBuf,
    /// The byte offset at which the log now ends.
    pub offset: u64,
    /// The length of the tail up to its last non-zero byte.
    pub bytes: u64,
}

/// The state of the log after recovery.
pub(crate) struct Recovered {
    pub(crate) log: u128,
    pub(crate) layout: Layout,
    /// The number of the next frame: the tail, or one more when the log is sealed.
    pub(crate) next: Slot,
    /// The highest slot that a frame declares durable.
    pub(crate) declared: Slot,
    pub(crate) recent: RecentNonces,
    pub(crate) cut: Option<TornTail>,
}

#[derive(Debug)]
pub(crate) enum ScanError {
    /// The file is corrupt.
    Damage(Damage),
    /// An I/O error, or the file was written by a newer version.
    Disk(JournalError),
}

impl From<Damage> for ScanError {
    fn from(damage: Damage) -> Self {
        Self::Damage(damage)
    }
}

impl From<JournalError> for ScanError {
    fn from(error: JournalError) -> Self {
        Self::Disk(error)
    }
}

impl From<ScanError> for JournalError {
    fn from(error: ScanError) -> Self {
        match error {
            ScanError::Damage(damage) => damage.into(),
            ScanError::Disk(error) => error,
        }
    }
}

/// Scans the segments in order. Only [`Scanner::repair_tail`] writes to the disk.
pub(super) struct Scanner {
    /// The log id, from the oldest segment.
    pub(super) log: u128,
    /// The first slot whose frame has not been found.
    pub(super) next: Slot,
    /// The highest slot that a frame declares durable.
    declared: Slot,
    pub(super) sealed: Option<Seal>,
    /// The segment's last frame so far says that another segment follows.
    is_continued: bool,
    recent: RecentNonces,
    /// The frames of the segment that no later frame declares durable yet.
    undeclared: VecDeque<SlotOffset>,
}

/// Recovers the log in `dir`. Returns `None` if there is none.
pub(crate) fn recover(
    shared: &Arc<dyn Disk>,
    dir: &Path,
) -> Result<Option<Recovered>, JournalError> {
    let disk = &**shared;
    let first_slots = first_slots(disk, dir)?;
    let Some(first) = first_slots.first().copied() else { return Ok(None) };

    // Nothing is written before the last segment has been examined, so a log that is refused as
    // damaged stays as it was.
    let mut scanner = Scanner::new(first);
    let mut segments = VecDeque::new();
    let mut cut = None;
    for (at, first) in first_slots.iter().enumerate() {
        let mut segment = scanner.open(disk, dir, *first, at == 0)?;
        let ends_in_zeros = scanner.scan(&mut segment)?;
        if let Some(following) = first_slots.get(at + 1) {
            scanner.check_complete(&segment, *following)?;
        } else {
            cut = scanner.find_torn_tail(&segment, ends_in_zeros)?;
            scanner.repair_tail(&segment, cut.as_ref())?;
        }
        segments.push_back(segment);
        close_older(&mut segments, shared);
    }

    let spare = dir.join(spare::SPARE);
    if disk.exists(&spare) {
        disk.remove(&spare).map_err(|error| failed("removing", &spare, &error))?;
    }

    // The last process may have died between renaming a segment and syncing the directory. Entries
    // must not be acknowledged in a file whose name can still vanish.
    disk.sync_dir(dir).map_err(|error| failed("syncing", dir, &error))?;

    let tail = scanner.sealed.as_ref().map_or(scanner.next, |seal| seal.slot);
    let sealed = scanner.sealed.map(|seal| seal.successor);
    Ok(Some(Recovered {
        log: scanner.log,
        layout: Layout { segments, tail, sealed, failure: None },
        next: scanner.next,
        declared: scanner.declared,
        recent: scanner.recent,
        cut,
    }))
}

/// Returns the first slot of each segment, in order. Fails on an invalid segment name.
fn first_slots(disk: &dyn Disk, dir: &Path) -> Result<Vec<Slot>, JournalError> {
    let (first_slots, misnamed) = list_segments(disk, dir)?;
    misnamed.into_iter().next().map_or(Ok(first_slots), |damage| Err(damage.into()))
}

/// Returns the first slot of each segment, in order, and the `.journal` files with invalid names.
pub(super) fn list_segments(
    disk: &dyn Disk,
    dir: &Path,
) -> Result<(Vec<Slot>, Vec<Damage>), JournalError> {
    let mut names = disk.list(dir).map_err(|error| failed("listing", dir, &error))?;
    names.sort_unstable();
    let mut first_slots = Vec::new();
    let mut misnamed = Vec::new();
    for name in names {
        match segment::slot_of(&name) {
            None => {}
            Some(Some(first)) if (1..MAX_SLOTS).contains(&first.0) => first_slots.push(first),
            Some(_) => {
                misnamed.push(damaged(&dir.join(name), 0, "invalid name for a journal file"));
            }
        }
    }
    Ok((first_slots, misnamed))
}

impl Scanner {
    pub(super) fn new(first: Slot) -> Self {
        Self {
            log: 0,
            next: first,
            declared: Slot(first.0 - 1),
            sealed: None,
            is_continued: false,
            recent: RecentNonces::default(),
            undeclared: VecDeque::new(),
        }
    }

    /// Opens a segment and checks its header against its name and its neighbours.
    pub(super) fn open(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        first: Slot,
        is_oldest: bool,
    ) -> Result<Segment, ScanError> {
        let path = segment::path(dir, first);
        let file = disk.open(&path).map_err(|error| failed("opening", &path, &error))?;
        let size = file.size().map_err(|error| failed("opening", &path, &error))?;
        let mut page = vec![0; HEADER as usize];
        let read = file.read_at(0, &mut page).map_err(|error| failed("reading", &path, &error))?;
        let header =
            Header::decode(&page[..read]).map_err(|reason| header_error(&path, &reason))?;

        // These rule out a file that was renamed, cut short, or copied from another log.
        if header.first != first {
            let what = format!("the header says slot {}, the name says {first}", header.first);
            return Err(damaged(&path, 32, &what).into());
        }
        if header.size != size {
            let what = format!("the file ends here, and its header says {} bytes", header.size);
            return Err(damaged(&path, size.min(header.size), &what).into());
        }
        if is_oldest {
            self.log = header.log;
        } else if header.log != self.log {
            return Err(damaged(&path, 16, "the file belongs to another log").into());
        }
        Ok(Segment::new(first, path, file, size))
    }

    /// Reads frames while they are valid and consecutive. Returns true if zeros follow the last
    /// one.
    pub(super) fn scan(&mut self, segment: &mut Segment) -> Result<bool, ScanError> {
        // A segment gets its name only after everything before it was synced.
        self.declared = Slot(segment.first.0 - 1);
        self.undeclared.clear();
        self.is_continued = false;

        let file = Arc::clone(&segment.file);
        let mut reader = FrameReader::new(&*file, seed(self.log), segment.size, SCAN_CHUNK);
        loop {
            let offset = segment.end;
            let found =
                reader.frame(offset).map_err(|error| read_error(segment, offset, &error))?;
            let header = match found {
                Found::Frame(header) => header,
                Found::Empty => return Ok(true),
                Found::Invalid => return Ok(false),
            };
            // A whole frame that does not belong here ends the scan as garbage does.
            if header.slot != self.next || header.durable >= header.slot {
                return Ok(false);
            }
            let body = reader
                .body(offset, &header)
                .map_err(|error| read_error(segment, offset, &error))?;
            self.accept_frame(segment, offset, &header, body)?;
            segment.end += header.frame_bytes();
        }
    }

    /// Takes the next frame into the log.
    fn accept_frame(
        &mut self,
        segment: &mut Segment,
        offset: u64,
        header: &FrameHeader,
        body: &[u8],
    ) -> Result<(), ScanError> {
        self.declared = self.declared.max(header.durable);
        while self.undeclared.front().is_some_and(|frame| frame.slot <= self.declared) {
            self.undeclared.pop_front();
        }

        self.is_continued = header.kind == FrameKind::Confirmation && header.nonce == CONTINUED;
        if header.kind == FrameKind::Confirmation {
            return Ok(());
        }
        if self.sealed.is_some() {
            return Err(damaged(&segment.path, offset, "a record follows the seal").into());
        }
        if header.kind == FrameKind::Seal {
            let successor = Successor(String::from_utf8_lossy(body).into_owned());
            self.sealed = Some(Seal { slot: header.slot, successor });
        } else {
            segment.index_record(header.slot, offset);
            self.recent.push(header.slot, header.nonce);
        }
        self.undeclared.push_back(SlotOffset { slot: header.slot, offset });
        self.next = self.next.next();
        Ok(())
    }

    /// Checks that a segment other than the last ends where the next one begins. All its frames
    /// were synced before the next got its name, so it cannot have a torn tail.
    pub(super) fn check_complete(
        &self,
        segment: &Segment,
        following: Slot,
    ) -> Result<(), ScanError> {
        if self.next == following {
            return Ok(());
        }
        let what = format!(
            "slot {} is missing here, but the log continues at slot {following}; the frame is \
             damaged or a file between the two is missing",
            self.next
        );
        Err(damaged(&segment.path, segment.end, &what).into())
    }

    /// Examines the bytes after the last frame of the last segment and returns the torn tail, if
    /// any.
    pub(super) fn find_torn_tail(
        &self,
        segment: &Segment,
        ends_in_zeros: bool,
    ) -> Result<Option<TornTail>, ScanError> {
        if self.is_continued {
            let missing = segment::path(Path::new(""), self.next);
            let what = format!(
                "the log continues in the file {}, which is missing; put it back if you can",
                missing.display()
            );
            return Err(damaged(&segment.path, segment.end, &what).into());
        }

        let rest =
            last_nonzero_byte(segment).map_err(|error| read_error(segment, segment.end, &error))?;
        if rest.is_some() || !ends_in_zeros {
            self.refuse_damage(segment)?;
        }
        Ok(rest.map(|last| TornTail {
            file: segment.path.clone(),
            offset: segment.end,
            bytes: last + 1 - segment.end,
        }))
    }

    /// Zeroes the torn tail and makes the frames before it durable.
    ///
    /// The tail may contain whole frames behind a missing one. If they stayed, new frames could
    /// close the gap, and a later recovery would take the old ones for their successors.
    fn repair_tail(&self, segment: &Segment, cut: Option<&TornTail>) -> Result<(), ScanError> {
        let kept = self.undeclared.front().map_or(segment.end, |frame| frame.offset);
        rewrite(&*segment.file, kept, segment.end)
            .and_then(|()| cut.map_or(Ok(()), |cut| zero(&*segment.file, cut)))
            .and_then(|()| segment.file.sync())
            .map_err(|error| failed("making durable", &segment.path, &error).into())
    }

    /// Fails if a later frame proves that the first missing slot had been synced.
    fn refuse_damage(&self, segment: &Segment) -> Result<(), ScanError> {
        let mut reader = FrameReader::new(&*segment.file, seed(self.log), segment.size, SCAN_CHUNK);

        // The length of the missing frame cannot be trusted, so every offset at which a frame could
        // begin is tried. A frame of the same batch proves nothing: its `durable` is lower.
        let slots = self.next.0..=self.next.0 + (segment.size - segment.end) / 8;
        let mut offset = segment.end;
        while offset < segment.size {
            let plausible = reader.plausible(offset, &slots);
            if plausible.map_err(|error| read_error(segment, offset, &error))?
                && let Found::Frame(header) =
                    reader.frame(offset).map_err(|error| read_error(segment, offset, &error))?
                && header.durable >= self.next
            {
                let what = format!(
                    "slot {} is missing here, and the frame at byte {offset} proves that it had \
                     been written",
                    self.next
                );
                return Err(damaged(&segment.path, segment.end, &what).into());
            }
            offset += 8;
        }
        Ok(())
    }
}

/// Returns the offset of the last non-zero byte after the segment's frames.
pub(super) fn last_nonzero_byte(segment: &Segment) -> io::Result<Option<u64>> {
    let mut reader = FrameReader::new(&*segment.file, 0, segment.size, SCAN_CHUNK);
    let mut offset = segment.end;
    let mut last = None;
    let zeros = vec![0; SCAN_CHUNK];
    while offset < segment.size {
        let bytes = reader.get(offset, SCAN_CHUNK)?;
        // Nearly all chunks are empty, which a comparison shows much sooner than a search.
        if !zeros.starts_with(bytes)
            && let Some(at) = bytes.iter().rposition(|byte| *byte != 0)
        {
            last = Some(offset + at as u64);
        }
        offset += bytes.len() as u64;
    }
    Ok(last)
}

/// Writes the last frames again. A killed process or a failed sync can leave pages that are
/// readable but not on the disk, and that another sync would not write.
fn rewrite(file: &dyn DiskFile, from: u64, to: u64) -> io::Result<()> {
    let mut at = from;
    let mut chunk = Vec::new();
    while at < to {
        chunk.resize((to - at).min(SCAN_CHUNK as u64) as usize, 0);
        file.read_at(at, &mut chunk)?;
        file.write_at(at, &chunk)?;
        at += chunk.len() as u64;
    }
    Ok(())
}

fn zero(file: &dyn DiskFile, cut: &TornTail) -> io::Result<()> {
    let zeros = vec![0; SCAN_CHUNK.min(cut.bytes as usize)];
    let mut done = 0;
    while done < cut.bytes {
        let chunk = (cut.bytes - done).min(zeros.len() as u64);
        file.write_at(cut.offset + done, &zeros[..chunk as usize])?;
        done += chunk;
    }
    Ok(())
}

fn read_error(segment: &Segment, offset: u64, error: &io::Error) -> JournalError {
    let path = segment.path.display();
    JournalError::Unavailable(format!("reading {path} at byte {offset}: {error}"))
}

fn failed(action: &str, path: &Path, error: &io::Error) -> JournalError {
    JournalError::Unavailable(format!("{action} {}: {error}", path.display()))
}

/// A file of a newer version is not damaged, so its error must not advise a restore.
fn header_error(path: &Path, reason: &HeaderError) -> ScanError {
    match reason {
        HeaderError::Damaged(what) => damaged(path, 0, what).into(),
        HeaderError::Newer { found, supported } => {
            ScanError::Disk(JournalError::Occupied(format!(
                "{} was written by a newer version (its format is {found}, ours {supported}). \
                 Nothing was changed. Start the version that wrote it, or a later one",
                path.display()
            )))
        }
    }
}
