//! The responses of `RangeStream`: one range in messages of about the same size.

use prost::Message;
use state::{Allowance, Records, Selection, Totals, Turn, Values, View};
use wire::etcdserverpb::ResponseHeader;

use super::job::Job;
use super::protobuf::{
    key_value_length, nested_length, number_length, put_message, put_nested, put_number,
};
use super::reader::Halt;
use super::writer::{Encoder, Piece, Remainder, Stop, Writer};

/// Keys in the first chunk of a stream. Later chunks adapt to the size in bytes.
const FIRST_CHUNK: usize = 10;

/// A range that is being cut into chunks. Only the last one has the header and the totals.
pub(crate) struct RangeChunks {
    header: ResponseHeader,
    /// The wanted size of a chunk in bytes, and the number of keys in the next one.
    target: usize,
    keys: usize,
    /// Measures a chunk before `behind` writes it.
    ahead: Records,
    behind: Records,
    chunk: Chunk,
    writer: Writer,
}

#[derive(Default)]
struct Chunk {
    /// The keys that are measured and not yet written.
    keys: usize,
    bytes: usize,
    /// Present in the last chunk.
    totals: Option<Totals>,
}

impl RangeChunks {
    pub(crate) fn new(
        header: ResponseHeader,
        selection: Selection,
        target: usize,
        memory: &Allowance,
    ) -> Self {
        Self {
            header,
            target,
            keys: FIRST_CHUNK,
            ahead: Records::new(selection.clone(), memory.clone()),
            behind: Records::new(selection, memory.clone()),
            chunk: Chunk::default(),
            writer: Writer::new(memory.clone()),
        }
    }

    /// Goes on measuring the next chunk, and then begins its message.
    fn begin_chunk(&mut self, view: &View, turn: &mut Turn) -> Result<(), Halt> {
        let chunk = &mut self.chunk;
        let visited = self.ahead.visit(view, Values::Skipped, turn, |kv, turn| {
            if chunk.keys == self.keys {
                return Err(Stop::Full);
            }
            turn.verify_if_suspect(kv)?;
            chunk.keys += 1;
            chunk.bytes += nested_length(key_value_length(kv));
            Ok(())
        });

        let mut length = chunk.bytes;
        match visited {
            Err(Stop::Paused(pause)) => return Err(pause.into()),
            Err(Stop::Full) => {}
            Ok(()) => {
                let totals = *chunk.totals.insert(self.ahead.totals(view, turn)?);
                length += nested_length(self.header.encoded_len())
                    + number_length(totals.more.into())
                    + number_length(totals.count);
            }
        }
        if length < self.target / 2 {
            self.keys *= 2;
        } else if length > self.target * 2 {
            self.keys = (self.keys / 2).max(1);
        }

        self.writer.begin(nested_length(length))?;
        put_nested(self.writer.out(), 1, length);
        if chunk.totals.is_some() {
            put_message(self.writer.out(), 1, &self.header);
        }
        Ok(())
    }
}

impl Job for RangeChunks {
    fn held_bytes(&self) -> usize {
        self.ahead.unreserved_bytes()
            + self.behind.unreserved_bytes()
            + self.writer.unreserved_bytes()
    }
}

impl Encoder for RangeChunks {
    fn next_piece(&mut self, view: &View, turn: &mut Turn) -> Result<Piece, Halt> {
        if !self.writer.is_in_message() {
            self.begin_chunk(view, turn)?;
        }

        let Self { behind, chunk, writer, .. } = self;
        let visited = behind.visit(view, Values::Read, turn, |kv, turn| {
            if chunk.keys == 0 {
                return Err(Stop::Full);
            }
            writer.key_value(|_| {}, 2, kv, turn)?;
            chunk.keys -= 1;
            Ok(())
        });
        if let Err(stop) = visited
            && chunk.keys > 0
        {
            return writer.interrupted(stop);
        }

        let Some(totals) = std::mem::take(chunk).totals else {
            return Ok(writer.end(Remainder::Messages));
        };
        put_number(writer.out(), 3, totals.more.into());
        put_number(writer.out(), 4, totals.count);
        Ok(writer.end(Remainder::Nothing))
    }
}
