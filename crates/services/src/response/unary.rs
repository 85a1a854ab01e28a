//! A unary response with lists of records: to a range, a put, a delete, a transaction, or about a
//! lease's keys.

use bytes::{BufMut, Bytes};
use grpc::frame_with;
use prost::Message;
use state::{Allowance, KvRef, OpReply, Pause, Records, Revision, Selection, Turn, Values, View};
use wire::etcdserverpb::ResponseHeader;

use super::job::Job;
use super::protobuf::{
    key_value_length, nested_length, number_length, put_after_value, put_before_value, put_bytes,
    put_message, put_number,
};
use super::reader::Halt;
use super::shape::{Form, Measured, Shape, Skeleton};
use super::writer::{Encoder, Piece, Remainder, SMALL_PIECE, Stop, Writer};

/// The work of beginning a list, in records.
const LIST_WORK: usize = 8;

/// A response in the making. Call [`UnaryResponse::measure`] to its end before taking pieces.
pub(crate) struct UnaryResponse {
    header: ResponseHeader,
    shape: Shape,
    lists: Vec<List>,
    oldest: Revision,
    /// The number of lists that have been measured.
    measured: usize,
    skeleton: Skeleton,
    writer: Writer,
    /// The number of lists, and of the skeleton's bytes, that have been written.
    written_lists: usize,
    written_bytes: usize,
}

struct List {
    records: Records,
    form: Form,
    measured: Measured,
}

/// The size of a measured response.
#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub(crate) records: usize,
    pub(crate) bytes: usize,
}

impl UnaryResponse {
    /// The response to a request of the KV service, which is the same inside a transaction and
    /// outside.
    pub(crate) fn of_op(header: ResponseHeader, reply: OpReply, memory: &Allowance) -> Self {
        let mut selections = Vec::new();
        let shape = Shape::of_op(reply, &mut |selection, form| selections.push((selection, form)));
        Self::new(header, shape, selections, memory)
    }

    /// The response to `LeaseTimeToLive`, whose other fields `shape` has.
    pub(crate) fn of_lease(
        header: ResponseHeader,
        shape: Shape,
        keys: Selection,
        memory: &Allowance,
    ) -> Self {
        Self::new(header, shape, vec![(keys, Form::LEASE)], memory)
    }

    fn new(
        header: ResponseHeader,
        shape: Shape,
        selections: Vec<(Selection, Form)>,
        memory: &Allowance,
    ) -> Self {
        let oldest = selections.iter().map(|(selection, _)| selection.oldest_revision()).min();
        let list = |(selection, form)| List {
            records: Records::twice(selection, memory.clone()),
            form,
            measured: Measured::default(),
        };
        Self {
            header,
            shape,
            lists: selections.into_iter().map(list).collect(),
            oldest: oldest.unwrap_or(Revision(header.revision)),
            measured: 0,
            skeleton: Skeleton::default(),
            writer: Writer::new(memory.clone()),
            written_lists: 0,
            written_bytes: 0,
        }
    }

    /// The oldest revision that the response depends on.
    pub(crate) const fn oldest_revision(&self) -> Revision {
        self.oldest
    }

    /// The framed response without its records. Its totals are right once it is measured.
    pub(crate) fn outline(&self) -> Bytes {
        let empty = self.lists.iter().map(|list| Measured { bytes: 0, ..list.measured });
        framed(&self.shape.skeleton(&self.header, empty))
    }

    /// Goes on finding the records and adding up their lengths.
    pub(crate) fn measure(&mut self, view: &View, turn: &mut Turn) -> Result<Size, Halt> {
        while let Some(List { records, form, measured }) = self.lists.get_mut(self.measured) {
            records.visit(view, Values::Skipped, turn, |kv, turn| {
                if matches!(form, Form::KeyValue(_)) {
                    turn.verify_if_suspect(kv)?;
                }
                measured.bytes += nested_length(match form {
                    Form::KeyValue(_) => key_value_length(kv),
                    Form::Key(_) => kv.key.len(),
                });
                Ok::<_, Pause>(())
            })?;
            measured.totals = records.totals(view, turn)?;
            measured.records = records.taken();
            records.rewind();
            self.measured += 1;
            turn.spend(LIST_WORK)?;
        }

        let lists = self.lists.iter().map(|list| list.measured);
        self.skeleton = self.shape.skeleton(&self.header, lists.clone());
        self.writer.begin(self.skeleton.length)?;
        Ok(Size { records: lists.map(|list| list.records).sum(), bytes: self.skeleton.length })
    }

    /// Writes the skeleton up to `end`, unless that has been done.
    fn write_skeleton(&mut self, end: usize) {
        self.writer.out().put_slice(&self.skeleton.bytes[self.written_bytes..end]);
        self.written_bytes = end;
    }

    fn write_lists(&mut self, view: &View, turn: &mut Turn) -> Result<(), Stop> {
        while let Some(&gap) = self.skeleton.gaps.get(self.written_lists) {
            self.write_skeleton(gap);

            let List { records, form, measured } = &mut self.lists[self.written_lists];
            let writer = &mut self.writer;
            let values = if matches!(form, Form::Key(_)) { Values::Skipped } else { Values::Read };
            // Otherwise an empty list could be searched for a second time.
            if measured.records > 0 {
                records.visit(view, values, turn, |kv, turn| match *form {
                    Form::KeyValue(field) => writer.key_value(|_| {}, field, kv, turn),
                    Form::Key(field) => {
                        writer.check_room().map(|()| put_bytes(writer.out(), field, kv.key))
                    }
                })?;
                // This frees the buffers of the search. A transaction may have thousands of lists.
                records.rewind();
            }
            self.written_lists += 1;
        }
        Ok(())
    }
}

impl Job for UnaryResponse {
    fn held_bytes(&self) -> usize {
        // Only the list that is being measured or written has a search in progress.
        let current = self.lists.get(self.measured).or(self.lists.get(self.written_lists));
        let search = current.map_or(0, |list| list.records.unreserved_bytes());
        let outline = self.lists.len() * size_of::<List>() + self.skeleton.bytes.len();
        search + outline + self.writer.unreserved_bytes()
    }
}

impl Encoder for UnaryResponse {
    fn next_piece(&mut self, view: &View, turn: &mut Turn) -> Result<Piece, Halt> {
        if let Err(stop) = self.write_lists(view, turn) {
            return self.writer.interrupted(stop);
        }
        self.write_skeleton(self.skeleton.bytes.len());
        Ok(self.writer.end(Remainder::Nothing))
    }
}

/// The response for a reply that selects no records.
pub(crate) fn without_records(header: ResponseHeader, reply: OpReply) -> Bytes {
    let shape = Shape::of_op(reply, &mut |_, _| unreachable!("the reply selects no records"));
    framed(&shape.skeleton(&header, std::iter::empty()))
}

/// A skeleton whose gaps are empty, as a message.
fn framed(skeleton: &Skeleton) -> Bytes {
    frame_with(skeleton.length, |out| out.put_slice(&skeleton.bytes))
}

/// The response to the most frequent request, a range of one key without options, if it is small
/// and at hand.
pub(crate) fn single_key(header: &ResponseHeader, kv: Option<KvRef<'_>>) -> Option<Bytes> {
    let header_length = nested_length(header.encoded_len());
    let Some(kv) = kv else {
        return Some(frame_with(header_length, |out| put_message(out, 1, header)));
    };

    let length = header_length + nested_length(key_value_length(&kv)) + number_length(1);
    if length > SMALL_PIECE {
        return None;
    }
    let value = Turn::inline().read(&kv).ok()?;
    Some(frame_with(length, |out| {
        put_message(out, 1, header);
        put_before_value(out, 2, &kv);
        out.put_slice(&value);
        put_after_value(out, &kv);
        put_number(out, 4, 1);
    }))
}
