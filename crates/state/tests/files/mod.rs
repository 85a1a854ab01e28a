//! Value files in memory, and moves into them that last for any number of steps.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use state::{
    CheckpointLoader, IncrementalCheckpoint, KeyTable, Layout, Move, State, ValueFile,
    ValueReadError,
};

struct MemoryFile {
    id: u64,
    values: Vec<u8>,
    table: Bytes,
    reads: AtomicUsize,
}

impl ValueFile for MemoryFile {
    fn id(&self) -> u64 {
        self.id
    }

    fn read(&self, offset: u32, len: u32) -> Result<Vec<u8>, ValueReadError> {
        self.reads.fetch_add(1, Relaxed);
        Ok(self.values[offset as usize..][..len as usize].to_vec())
    }

    fn prefetch(&self, bytes: Range<u32>) {
        assert!(bytes.end as usize <= self.values.len());
    }

    fn repair(&self, _: u32, _: &[u8]) -> std::io::Result<()> {
        unreachable!("the state machine repairs nothing")
    }
}

/// All files so far, by id, and the move under way.
#[derive(Default)]
pub(crate) struct Files {
    written: Vec<Arc<MemoryFile>>,
    pub(crate) moving: Option<Move>,
}

impl Files {
    /// Finishes the move under way, or else begins one of up to `count` segments that starts `back`
    /// files before the first segment in memory.
    pub(crate) fn step(&mut self, state: &mut State, back: usize, count: usize) {
        let mut layout = Layout::from(state);
        if let Some(moved) = self.moving.take() {
            return layout.finish_move(&moved, (!moved.is_empty()).then(|| self.write(&moved)));
        }
        let segments = layout.segments();
        let first = segments.partition_point(|one| one.file.is_some()).saturating_sub(back);
        let run = first..segments.len().min(first + count);
        self.moving = (!run.is_empty()).then(|| layout.begin_move(run));
    }

    /// The number of values that have been read from all files.
    pub(crate) fn reads(&self) -> usize {
        self.written.iter().map(|file| file.reads.load(Relaxed)).sum()
    }

    /// The state as an incremental checkpoint restores it.
    pub(crate) fn reload(&mut self, state: &State) -> State {
        self.moving = None;
        let mut loader = CheckpointLoader::new();
        IncrementalCheckpoint::pin(state, 0)
            .chunks()
            .for_each(|chunk| loader.push(&chunk).unwrap());
        let tables = loader.manifest().unwrap().files.iter().map(|id| self.table(*id)).collect();
        let loaded = loader.finish_incremental(tables).unwrap();
        assert_eq!(loaded.digest(), state.digest());
        assert_eq!(
            loaded.sizes(),
            state::Sizes {
                allocated: loaded.sizes().allocated,
                kept_deletions: 0,
                ..state.sizes()
            }
        );
        loaded
    }

    fn write(&mut self, moved: &Move) -> KeyTable {
        let id = self.written.len() as u64;
        let mut values = Vec::new();
        let Ok(table) = moved.write::<!>(|value| {
            values.extend_from_slice(&value.read());
            Ok((values.len() - value.len()) as u32)
        });
        self.written.push(Arc::new(MemoryFile { id, values, table, reads: AtomicUsize::new(0) }));
        self.table(id)
    }

    fn table(&self, id: u64) -> KeyTable {
        let file = &self.written[id as usize];
        KeyTable::decode(&file.table, file.clone()).unwrap()
    }
}
