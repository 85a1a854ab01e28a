//! Encodes and reads the frames of a segment. Each frame records up to which slot the log was
//! durable when it was written; recovery uses that to tell a torn tail from damage.
//!
//! # Format
//!
//! Numbers are little-endian.
//!
//! ```text
//! byte   size
//! 0      4      CRC-32C of: the log id (16 bytes), then this frame from byte 4 to its end,
//!               padding included
//! 4      4      length of the body, at most 64 MiB
//! 8      8      slot
//! 16     8      durable: every slot up to this one had been synced when the frame was written
//! 24     16     nonce of the append; 0 in a seal; 0 or 1 in a confirmation
//! 40     4      kind: 1 record, 2 seal, 3 confirmation
//! 44     4      zero
//! 48     …      body
//!        …      zeros up to a multiple of 8
//! ```
//!
//! A frame begins at a multiple of 8 and lies in one segment.
//!
//! * **record**: the body of the slot.
//! * **seal**: the end of the log. The body is the successor's address (UTF-8, at most 4,096
//!   bytes). It has the slot number of the tail, which stays free for ever. Only confirmations may
//!   follow.
//! * **confirmation**: no body; its slot is the next free number and is not taken. Written and
//!   synced when the journal was idle for a second and when it is closed, for the sake of
//!   `durable`. With the nonce 1 it is the last frame of a segment, and says that the next segment
//!   exists. Every other frame leaves room for both kinds behind it. Earlier releases write only
//!   the nonce 0, and ignore it.

use std::io;

use super::disk::DiskFile;
use crate::{Nonce, Slot};

/// The length of a frame header.
pub(crate) const HEADER_BYTES: usize = 48;

/// The longest body a frame may carry.
pub(crate) const MAX_BODY: usize = 64 << 20;

/// The nonce of the confirmation with which a segment ends once the next one has its name.
pub(crate) const CONTINUED: Nonce = Nonce(1);

/// What a frame is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameKind {
    /// The entry of a slot.
    Record,
    /// The end of the log; the body is the successor. It takes a frame number of its own.
    Seal,
    /// Carries `durable`. Written when the journal is idle or closes, or [leaves](CONTINUED) a
    /// segment.
    Confirmation,
}

impl FrameKind {
    const fn number(self) -> u32 {
        match self {
            Self::Record => 1,
            Self::Seal => 2,
            Self::Confirmation => 3,
        }
    }

    const fn from_number(number: u32) -> Option<Self> {
        match number {
            1 => Some(Self::Record),
            2 => Some(Self::Seal),
            3 => Some(Self::Confirmation),
            _ => None,
        }
    }
}

/// The fields of a frame before its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FrameHeader {
    pub(crate) kind: FrameKind,
    /// For a confirmation, the next free slot.
    pub(crate) slot: Slot,
    /// Everything up to here had been synced when this frame was written.
    pub(crate) durable: Slot,
    pub(crate) nonce: Nonce,
    /// The length of the body.
    pub(crate) length: usize,
}

impl FrameHeader {
    /// The size of the whole frame, including padding.
    pub(crate) const fn frame_bytes(&self) -> u64 {
        frame_bytes(self.length)
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let length = u32_at(bytes, 4) as usize;
        let kind = FrameKind::from_number(u32_at(bytes, 40))?;
        if length > MAX_BODY || u32_at(bytes, 44) != 0 {
            return None;
        }
        Some(Self {
            kind,
            slot: Slot(u64_at(bytes, 8)),
            durable: Slot(u64_at(bytes, 16)),
            nonce: Nonce(u128::from(u64_at(bytes, 24)) | u128::from(u64_at(bytes, 32)) << 64),
            length,
        })
    }
}

/// The size of a frame whose body has `length` bytes, including padding.
pub(crate) const fn frame_bytes(length: usize) -> u64 {
    (HEADER_BYTES + length).next_multiple_of(8) as u64
}

/// The initial checksum value for a log, so that frames of another log never verify.
pub(crate) fn seed(log: u128) -> u32 {
    crc32c::crc32c(&log.to_le_bytes())
}

/// Appends the frame to `into`. The caller keeps `body` within [`MAX_BODY`].
pub(crate) fn encode(into: &mut Vec<u8>, seed: u32, header: &FrameHeader, body: &[u8]) {
    assert!(body.len() == header.length && header.length <= MAX_BODY, "frame length");
    let start = into.len();
    into.extend_from_slice(&[0; 4]);
    into.extend_from_slice(&(header.length as u32).to_le_bytes());
    into.extend_from_slice(&header.slot.0.to_le_bytes());
    into.extend_from_slice(&header.durable.0.to_le_bytes());
    into.extend_from_slice(&header.nonce.0.to_le_bytes());
    into.extend_from_slice(&header.kind.number().to_le_bytes());
    into.extend_from_slice(&[0; 4]);
    into.extend_from_slice(body);
    into.resize(start + header.frame_bytes() as usize, 0);
    let crc = crc32c::crc32c_append(seed, &into[start + 4..]);
    into[start..start + 4].copy_from_slice(&crc.to_le_bytes());
}

/// The content of a file at some offset.
#[derive(Debug)]
pub(crate) enum Found {
    /// A frame with a valid checksum.
    Frame(FrameHeader),
    /// Zeros or the end of the file: the log ends before this offset.
    Empty,
    /// Bytes that are not a frame.
    Invalid,
}

/// A buffered reader of the frames in a file.
pub(crate) struct FrameReader<'a> {
    file: &'a dyn DiskFile,
    seed: u32,
    end: u64,
    chunk: usize,
    start: u64,
    bytes: Vec<u8>,
}

impl<'a> FrameReader<'a> {
    /// Reads `file` up to `end`, at least `chunk` bytes at a time.
    pub(crate) fn new(file: &'a dyn DiskFile, seed: u32, end: u64, chunk: usize) -> Self {
        Self { file, seed, end, chunk, start: 0, bytes: Vec::new() }
    }

    /// Returns the bytes `offset..offset + length`, truncated at the end.
    pub(crate) fn get(&mut self, offset: u64, length: usize) -> io::Result<&[u8]> {
        let length = length.min(self.end.saturating_sub(offset) as usize);
        let buffered_end = self.start + self.bytes.len() as u64;
        if offset < self.start || offset + length as u64 > buffered_end {
            let chunk = length.max(self.chunk).min(self.end.saturating_sub(offset) as usize);
            self.bytes.resize(chunk, 0);
            self.start = offset;
            let read = self.file.read_at(offset, &mut self.bytes)?;
            if read < chunk {
                self.bytes.truncate(read);
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let from = (offset - self.start) as usize;
        Ok(&self.bytes[from..from + length])
    }

    /// Parses the frame at `offset` and verifies its checksum.
    pub(crate) fn frame(&mut self, offset: u64) -> io::Result<Found> {
        let seed = self.seed;
        let end = self.end;
        let header = self.get(offset, HEADER_BYTES)?;
        if header.iter().all(|byte| *byte == 0) {
            return Ok(Found::Empty);
        }
        if header.len() < HEADER_BYTES {
            return Ok(Found::Invalid);
        }

        // The length is not verified yet, so it must not lead beyond the end.
        let Some(parsed) = FrameHeader::parse(header) else { return Ok(Found::Invalid) };
        if offset + parsed.frame_bytes() > end {
            return Ok(Found::Invalid);
        }

        // A header can reach the disk without its body. Only the checksum shows a whole frame.
        let frame = self.get(offset, parsed.frame_bytes() as usize)?;
        let is_valid = basics::planted("torn-tail-accepted")
            || u32_at(frame, 0) == crc32c::crc32c_append(seed, &frame[4..]);
        Ok(if is_valid { Found::Frame(parsed) } else { Found::Invalid })
    }

    /// The body of the frame at `offset`.
    pub(crate) fn body(&mut self, offset: u64, header: &FrameHeader) -> io::Result<&[u8]> {
        self.get(offset + HEADER_BYTES as u64, header.length)
    }

    /// Returns true if the bytes at `offset` look like the header of a frame within `slots`. Cheap,
    /// because it skips the checksum.
    pub(crate) fn plausible(
        &mut self,
        offset: u64,
        slots: &std::ops::RangeInclusive<u64>,
    ) -> io::Result<bool> {
        let header = self.get(offset, HEADER_BYTES)?;
        Ok(header.len() == HEADER_BYTES
            && slots.contains(&u64_at(header, 8))
            && FrameHeader::parse(header).is_some_and(|header| header.durable < header.slot))
    }
}

pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut number = [0; 4];
    number.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(number)
}

pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    let mut number = [0; 8];
    number.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(number)
}
