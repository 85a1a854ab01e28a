//! A read-only scan of every frame of a log, with the scanner that recovery uses.
//!
//! Recovery stops at the first damage; a survey records it and continues with the next file.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use parking_lot::RwLock;

use super::disk::Disk;
use super::frame::{Found, FrameKind, FrameReader, seed};
use super::layout::{self, Damage, Layout};
use super::recovery::{self, ScanError, Scanner, TornTail};
use super::segment::Segment;
use crate::{Append, Body, Journal, JournalError, Nonce, Record, Slot, Successor};

/// The read size when searching for a frame.
const CHUNK_BYTES: usize = 64 << 10;

/// The result of scanning one segment.
#[derive(Debug)]
pub struct Surveyed {
    /// The segment file.
    pub file: PathBuf,
    /// The first slot, by its name.
    pub first: Slot,
    /// The slot after the last that could be read from it.
    pub next: Slot,
    /// Where its frames end, as far as they could be read.
    pub end: u64,
    /// Its size.
    pub size: u64,
    /// Why it could not be read to its end.
    pub damage: Option<Damage>,
    /// The offset of the last non-zero byte after the frames of an otherwise intact file.
    pub trailing_data: Option<u64>,
}

/// Where a record is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordPlace {
    /// The segment file.
    pub file: PathBuf,
    /// The byte offset of its frame.
    pub offset: u64,
}

/// The id of the log in `dir`; `None` if no segment has a valid header. It reads no entry.
pub fn log_in(disk: &dyn Disk, dir: &Path) -> Option<u128> {
    let (first_slots, _) = recovery::list_segments(disk, dir).ok()?;
    first_slots.into_iter().find_map(|first| {
        let mut scanner = Scanner::new(first);
        scanner.open(disk, dir, first, true).ok()?;
        Some(scanner.log)
    })
}

/// The result of scanning all segments of a log.
pub struct Survey {
    /// The log id.
    pub log: Option<u128>,
    /// Its files, oldest first.
    pub files: Vec<Surveyed>,
    /// `.journal` files with invalid names.
    pub misnamed: Vec<Damage>,
    /// The torn tail that recovery will truncate, unless it fails earlier.
    pub torn: Option<TornTail>,
    /// The successor, if the log is sealed.
    pub sealed: Option<Successor>,
    /// The readable part of each file.
    segments: Vec<Option<Segment>>,
}

impl Survey {
    /// Scans the log in `dir`. Calls `progress` with the bytes done and the estimated total.
    ///
    /// # Errors
    /// [`JournalError::Unavailable`] on an I/O error. Damage is recorded in the result instead.
    pub fn of(
        disk: &dyn Disk,
        dir: &Path,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Self, JournalError> {
        let (first_slots, misnamed) = recovery::list_segments(disk, dir)?;
        let mut survey = Self {
            log: None,
            files: Vec::new(),
            misnamed,
            torn: None,
            sealed: None,
            segments: Vec::new(),
        };
        let Some(oldest) = first_slots.first().copied() else { return Ok(survey) };
        let mut scanner = Scanner::new(oldest);
        for (at, first) in first_slots.iter().copied().enumerate() {
            if scanner.next != first {
                scanner = Scanner::new(first);
                scanner.log = survey.log.unwrap_or_default();
            }
            survey.visit(&mut scanner, disk, dir, first, first_slots.get(at + 1).copied())?;
            let left = (first_slots.len() - at - 1) as u64;
            let done: u64 = survey.files.iter().map(|file| file.size).sum();
            progress(done, done + left * survey.files[at].size);
        }
        survey.sealed = scanner.sealed.map(|seal| seal.successor);
        Ok(survey)
    }

    fn visit(
        &mut self,
        scanner: &mut Scanner,
        disk: &dyn Disk,
        dir: &Path,
        first: Slot,
        following: Option<Slot>,
    ) -> Result<(), JournalError> {
        let file = super::segment::path(dir, first);
        let mut report = Surveyed {
            file,
            first,
            next: first,
            end: 0,
            size: 0,
            damage: None,
            trailing_data: None,
        };
        let opened = split_damage(scanner.open(disk, dir, first, self.log.is_none()))?;
        let segment = match opened {
            Err(damage) => {
                report.damage = Some(damage);
                None
            }
            Ok(mut segment) => {
                self.log = Some(scanner.log);
                report.size = segment.size;
                report.damage =
                    self.frames(scanner, &mut segment, following, &mut report.trailing_data)?;
                report.next = scanner.sealed.as_ref().map_or(scanner.next, |seal| seal.slot);
                report.end = segment.end;
                Some(segment)
            }
        };
        self.files.push(report);
        self.segments.push(segment);
        Ok(())
    }

    /// Scans the frames of a file and the bytes after them.
    fn frames(
        &mut self,
        scanner: &mut Scanner,
        segment: &mut Segment,
        following: Option<Slot>,
        trailing_data: &mut Option<u64>,
    ) -> Result<Option<Damage>, JournalError> {
        let ends_in_zeros = match split_damage(scanner.scan(segment))? {
            Ok(ends_in_zeros) => ends_in_zeros,
            Err(damage) => return Ok(Some(damage)),
        };
        let Some(following) = following else {
            return match split_damage(scanner.find_torn_tail(segment, ends_in_zeros))? {
                Ok(torn) => {
                    self.torn = torn;
                    Ok(None)
                }
                Err(damage) => Ok(Some(damage)),
            };
        };
        if let Err(damage) = split_damage(scanner.check_complete(segment, following))? {
            return Ok(Some(damage));
        }
        *trailing_data =
            recovery::last_nonzero_byte(segment).map_err(|error| unreadable(segment, &error))?;
        Ok(None)
    }

    /// The first slot there is a file for, and the one after the last that could be read.
    #[must_use]
    pub fn slots(&self) -> Option<Range<Slot>> {
        Some(self.files.first()?.first..self.files.last()?.next)
    }

    /// Returns the gap-free slot ranges, oldest first.
    #[must_use]
    pub fn stretches(&self) -> Vec<Range<Slot>> {
        let mut stretches: Vec<Range<Slot>> = Vec::new();
        for file in self.files.iter().filter(|file| file.next > file.first) {
            match stretches.last_mut() {
                Some(last) if last.end == file.first => last.end = file.next,
                _ => stretches.push(file.first..file.next),
            }
        }
        stretches
    }

    /// Returns a journal of the records from `from`, which may be free, up to the first gap.
    #[must_use]
    pub fn readable(&self, from: Slot) -> Option<Readable> {
        let after = self.files.partition_point(|file| file.first <= from);
        let begin = after.checked_sub(1)?;
        let mut segments = vec![self.segments[begin].clone()?];
        let mut tail = self.files[begin].next;
        if from > tail {
            return None;
        }
        for (file, segment) in self.files.iter().zip(&self.segments).skip(begin + 1) {
            if file.first != tail {
                break;
            }
            let Some(segment) = segment else { break };
            segments.push(segment.clone());
            tail = file.next;
        }
        let layout = Layout { segments: segments.into(), tail, sealed: None, failure: None };
        Some(Readable { layout: RwLock::new(layout), seed: seed(self.log.unwrap_or_default()) })
    }

    /// Returns the file and offset of the record of `slot`.
    #[must_use]
    pub fn place(&self, slot: Slot) -> Option<RecordPlace> {
        let after = self.files.partition_point(|file| file.first <= slot);
        let segment = self.segments[after.checked_sub(1)?].as_ref()?;
        let seed = seed(self.log?);
        let mut reader = FrameReader::new(&*segment.file, seed, segment.end, CHUNK_BYTES);
        let mut offset = segment.seek(slot);
        while offset < segment.end {
            let Ok(Found::Frame(header)) = reader.frame(offset) else { return None };
            if header.kind == FrameKind::Record && header.slot == slot {
                return Some(RecordPlace { file: segment.path.clone(), offset });
            }
            offset += header.frame_bytes();
        }
        None
    }
}

/// Separates damage, which is recorded, from I/O errors, which end the survey.
fn split_damage<T>(found: Result<T, ScanError>) -> Result<Result<T, Damage>, JournalError> {
    match found {
        Ok(found) => Ok(Ok(found)),
        Err(ScanError::Damage(damage)) => Ok(Err(damage)),
        Err(ScanError::Disk(error)) => Err(error),
    }
}

fn unreadable(segment: &Segment, error: &io::Error) -> JournalError {
    JournalError::Unavailable(format!("reading {}: {error}", segment.path.display()))
}

/// A read-only journal of the records of a surveyed log, from some slot up to the first gap.
pub struct Readable {
    layout: RwLock<Layout>,
    seed: u32,
}

fn read_only() -> JournalError {
    JournalError::Unavailable("the journal is open read-only".into())
}

impl Journal for Readable {
    fn append(&self, _: Slot, _: Nonce, _: Body) -> BoxFuture<'_, Append> {
        ready(Append::Refused(read_only())).boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        async move { layout::read(&self.layout, self.seed, from, limit) }.boxed()
    }

    fn remember(&self, _: Slot, _: Option<Nonce>) {}

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        ready(Ok(self.layout.read().tail)).boxed()
    }

    fn trim(&self, _: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        ready(Err(read_only())).boxed()
    }

    fn seal(&self, _: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        ready(Err(read_only())).boxed()
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        ready(Ok(None)).boxed()
    }
}
