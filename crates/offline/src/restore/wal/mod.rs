//! Reads and checks the write-ahead log of a stopped etcd.
//!
//! etcd only appends to its log. When a new leader replaces uncommitted entries, the new ones
//! follow the old ones in the file, with the same indexes. So it takes two passes: the first checks
//! every record and finds the entries that no later leader has overwritten, and the second reads
//! those.

mod frames;
mod record;
mod segments;
mod term;

use std::path::Path;

use frames::{End, Frames, Place, TornAt, damaged, read_at};
pub use record::{Entry, Owner, Proposal, VoterChange};
use record::{HardState, Record};
use segments::Segment;

use super::StoreError;

/// The entries of a log after a given index.
#[derive(Debug)]
pub struct Wal {
    segments: Vec<Segment>,
    /// The entry that the first of `entries` follows.
    after: u64,
    /// Where the entries that count are, without a gap.
    entries: Vec<Place>,
    owner: Owner,
    committed: u64,
    term: u64,
    end: End,
    /// The indexes of the committed snapshots, oldest first.
    snapshots: Vec<u64>,
    torn: Option<TornAt>,
}

/// An incomplete record at the end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Torn<'a> {
    /// The last file of the log.
    pub file: &'a Path,
    /// The offset of the record's frame.
    pub offset: u64,
}

impl Wal {
    /// Reads the entries after index `after` from the log in `dir`.
    ///
    /// # Errors
    /// [`StoreError`] if files are missing or damaged: which, and where.
    pub fn open(
        dir: &Path,
        after: u64,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Self, StoreError> {
        let segments = segments::from_index(dir, after.saturating_add(1))?;
        let mut wal = Self {
            segments: Vec::new(),
            after,
            entries: Vec::new(),
            owner: Owner::default(),
            committed: 0,
            term: 0,
            end: End::default(),
            snapshots: Vec::new(),
            torn: None,
        };

        let all = segments.iter().map(|segment| segment.bytes).sum();
        let mut frames = Frames::new(&segments);
        loop {
            progress(frames.passed(), all);
            let Some((place, record)) = frames.next()? else { break };
            let segment = &segments[place.segment as usize];
            wal.take(segment, place, &record)?;
        }

        wal.torn = frames.torn;
        wal.end = frames.end;
        wal.segments = segments;
        // etcd records a snapshot before the commit index that covers it, and ignores one without.
        wal.snapshots.retain(|index| *index <= wal.committed);
        Ok(wal)
    }

    /// Takes note of one record in the first pass.
    fn take(
        &mut self,
        segment: &Segment,
        place: Place,
        record: &Record<'_>,
    ) -> Result<(), StoreError> {
        let not = |what: &'static str| move |_| damaged(segment, place.offset, what);
        match record.kind {
            record::METADATA => {
                self.owner = Owner::decode(record.data).map_err(not("it names no member"))?;
            }
            record::STATE => {
                let state = HardState::decode(record.data);
                let state = state.map_err(not("it is no state of raft"))?;
                self.term = state.term;
                self.committed = state.committed;
            }
            record::SNAPSHOT => {
                let index = record::snapshot(record.data);
                self.snapshots.push(index.map_err(not("it names no snapshot"))?);
            }
            record::ENTRY => {
                let entry = Entry::decode(record.data);
                let index = entry.map_err(not("it is no entry of raft"))?.index;
                self.place(segment, place, index)?;
            }
            other => {
                let what = format!("a record of kind {other}, which no etcd up to 3.8 writes");
                return Err(damaged(segment, place.offset, &what));
            }
        }
        Ok(())
    }

    /// An entry replaces the one with the same index and all after that.
    fn place(&mut self, segment: &Segment, place: Place, index: u64) -> Result<(), StoreError> {
        let Some(nth) = index.checked_sub(self.after + 1) else { return Ok(()) };
        if nth > self.entries.len() as u64 {
            let what = format!(
                "entry {index} follows entry {}: those between them are missing",
                self.last()
            );
            return Err(damaged(segment, place.offset, &what));
        }
        self.entries.truncate(nth as usize);
        self.entries.push(place);
        Ok(())
    }

    /// The entry after which this was read.
    #[must_use]
    pub const fn after(&self) -> u64 {
        self.after
    }

    /// The newest entry.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.after + self.entries.len() as u64
    }

    /// The newest entry that was known here to be committed.
    #[must_use]
    pub const fn committed(&self) -> u64 {
        self.committed
    }

    /// The member and cluster that the log belongs to.
    #[must_use]
    pub const fn owner(&self) -> Owner {
        self.owner
    }

    /// The newest committed entry at which a snapshot stands, as far as the files read name one.
    #[must_use]
    pub fn snapshot(&self) -> Option<u64> {
        self.snapshots.last().copied()
    }

    /// The file and offset of an incomplete last record.
    #[must_use]
    pub fn torn(&self) -> Option<Torn<'_>> {
        let TornAt { segment, offset } = self.torn?;
        Some(Torn { file: &self.segments[segment].path, offset })
    }

    /// Calls `each` with the entries up to `upto`, in order.
    ///
    /// # Errors
    /// `each` fails, or the log has changed since it was opened.
    pub fn replay(
        &self,
        upto: u64,
        mut each: impl FnMut(Entry<'_>) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let count = usize::try_from(upto.saturating_sub(self.after)).unwrap_or(usize::MAX);
        let mut bytes = Vec::new();
        for place in self.entries.iter().take(count) {
            let segment = &self.segments[place.segment as usize];
            bytes.resize(place.length as usize, 0);
            read_at(segment, place.offset + 8, &mut bytes)?;
            let entry = Record::decode(&bytes).and_then(|record| Entry::decode(record.data));
            let changed = |_| damaged(segment, place.offset, "it changed while it was read");
            each(entry.map_err(changed)?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
