//! Checks that apply reads no value that it does not need.
//!
//! The replay that gives the ground truth keeps its values in files that count their reads, so a
//! copy for a response shows as a read. A member cannot be asked for this count, because its
//! responses read from the same files.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use state::{
    Command, CompareTarget, Entry, KeyTable, Layout, Op, Slot, State, Txn, ValueFile,
    ValueReadError,
};

/// The entries between two moves of the values to a file.
const MOVE_EVERY: u64 = 32;

/// Applies entries to a state whose values it moves to counting files.
#[derive(Default)]
pub(crate) struct ValueReads {
    reads: Arc<AtomicU64>,
    /// The first entry whose apply read more values than it compares.
    pub(crate) first_needless: Option<Slot>,
}

impl ValueReads {
    pub(crate) fn apply(&mut self, state: &mut State, slot: Slot, entry: &Entry) {
        let before = self.reads.load(Relaxed);
        state.apply(slot, entry);
        let reads = self.reads.load(Relaxed) - before;
        if reads > entry.commands.iter().map(compared_values).sum() {
            self.first_needless.get_or_insert(slot);
        }

        if slot.0.is_multiple_of(MOVE_EVERY) {
            self.move_values(state.into(), slot.0);
        }
    }

    fn move_values(&self, mut layout: Layout<'_>, id: u64) {
        let segments = layout.segments();
        let first = segments.partition_point(|segment| segment.file.is_some());
        if first == segments.len() {
            return;
        }

        let moved = layout.begin_move(first..segments.len());
        let table = (!moved.is_empty()).then(|| {
            let mut values = Vec::new();
            let table = moved.write(|value| {
                let offset = values.len();
                values.extend_from_slice(&value.read());
                u32::try_from(offset)
            });
            let file = CountingFile { id, values, reads: Arc::clone(&self.reads) };
            KeyTable::decode(&table.expect("a small file"), Arc::new(file)).expect("a new table")
        });
        layout.finish_move(&moved, table);
    }
}

/// The most values that a command needs. Simulated clients compare single keys, and never set
/// `ignore_value`.
fn compared_values(command: &Command) -> u64 {
    match command.bare() {
        Command::Txn(txn) => compared_by(txn),
        _ => 0,
    }
}

fn compared_by(txn: &Txn) -> u64 {
    let own = txn.compare.iter().filter(|it| matches!(it.target, CompareTarget::Value(_)));
    let nested = txn.success.iter().chain(&txn.failure).map(|op| match op {
        Op::Txn(txn) => compared_by(txn),
        _ => 0,
    });
    own.count() as u64 + nested.sum::<u64>()
}

struct CountingFile {
    id: u64,
    values: Vec<u8>,
    reads: Arc<AtomicU64>,
}

impl ValueFile for CountingFile {
    fn id(&self) -> u64 {
        self.id
    }

    fn read(&self, offset: u32, len: u32) -> Result<Vec<u8>, ValueReadError> {
        self.reads.fetch_add(1, Relaxed);
        Ok(self.values[offset as usize..][..len as usize].to_vec())
    }

    fn prefetch(&self, _: Range<u32>) {}

    fn repair(&self, _: u32, _: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
