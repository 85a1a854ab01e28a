//! Raises the Raft term in the log of a stopped etcd, by one more record of its hard state.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::FileExt;

use basics::varint;

use super::frames::End;
use super::{Wal, record};
use crate::restore::StoreError;

impl Wal {
    /// Makes the log's term at least `term`. An interruption leaves the log as it was, or with an
    /// incomplete last record, which etcd drops.
    pub(in crate::restore) fn raise_term(&self, term: u64) -> Result<(), StoreError> {
        if self.term >= term {
            return Ok(());
        }

        // The member has not voted in the new term.
        let mut state = Vec::new();
        put_number(&mut state, 1, term);
        put_number(&mut state, 3, self.committed);

        let End { segment, offset, checksum } = self.end;
        let segment = &self.segments[segment];
        let frame = frame(&state, crc32c::crc32c_append(checksum, &state));
        let append = || -> io::Result<()> {
            let file = OpenOptions::new().write(true).open(&segment.path)?;
            // This drops what is left of an incomplete record.
            file.set_len(offset)?;
            file.write_all_at(&frame, offset)?;
            file.sync_all()
        };
        append().map_err(|error| StoreError::io(&segment.path, &error))
    }
}

/// The frame of a record with this hard `state`.
fn frame(state: &[u8], checksum: u32) -> Vec<u8> {
    let mut record = Vec::new();
    put_number(&mut record, 1, record::STATE);
    put_number(&mut record, 2, checksum.into());
    record.push(3 << 3 | 2);
    varint::put(&mut record, state.len() as u64);
    record.extend_from_slice(state);

    let length = record.len() as u64;
    let padding = length.next_multiple_of(8) - length;
    let head = if padding == 0 { length } else { length | (0x80 | padding) << 56 };
    record.resize(record.len().next_multiple_of(8), 0);
    [&head.to_le_bytes()[..], &record].concat()
}

fn put_number(out: &mut Vec<u8>, field: u8, number: u64) {
    out.push(field << 3);
    varint::put(out, number);
}
