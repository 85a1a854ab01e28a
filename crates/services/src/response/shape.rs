//! The fields of a unary response around its lists of records.

use bytes::Bytes;
use state::{OpReply, Revision, Selection, Totals, TxnReply};
use wire::etcdserverpb::ResponseHeader;

use super::protobuf::{put_message, put_nested, put_number};

/// A response without its records. Each `bool` says whether the response has a list of them.
pub(crate) enum Shape {
    Range,
    Put { prev_kv: bool },
    Delete { deleted: i64, prev_kvs: bool },
    Txn { succeeded: bool, responses: Vec<(Revision, Shape)> },
    LeaseKeys { id: i64, ttl: i64, granted_ttl: i64 },
}

/// The form in which a response has the records of a list.
#[derive(Clone, Copy)]
pub(super) enum Form {
    /// As `mvccpb.KeyValue` in this field.
    KeyValue(u8),
    /// Only the keys, in this field.
    Key(u8),
}

impl Form {
    pub(super) const RANGE: Self = Self::KeyValue(2);
    pub(super) const PUT: Self = Self::KeyValue(2);
    pub(super) const DELETE: Self = Self::KeyValue(3);
    pub(super) const LEASE: Self = Self::Key(5);
}

/// What the first reading has found out about a list.
#[derive(Clone, Copy, Default)]
pub(super) struct Measured {
    pub(super) records: usize,
    pub(super) bytes: usize,
    pub(super) totals: Totals,
}

/// The encoded fields of a response, with a gap for each list.
#[derive(Default)]
pub(super) struct Skeleton {
    pub(super) bytes: Bytes,
    /// For each list, the number of `bytes` before it.
    pub(super) gaps: Vec<usize>,
    /// The length of the response with its lists.
    pub(super) length: usize,
}

impl Shape {
    /// The shape of the response to one operation. Passes its selections to `list`, in the order of
    /// the response.
    pub(super) fn of_op(reply: OpReply, list: &mut impl FnMut(Selection, Form)) -> Self {
        let mut optional = |selection: Option<Selection>, form| {
            selection.map(|selection| list(selection, form)).is_some()
        };
        match reply {
            OpReply::Range(selection) => {
                list(selection, Form::RANGE);
                Self::Range
            }
            OpReply::Put { prev_kv } => Self::Put { prev_kv: optional(prev_kv, Form::PUT) },
            OpReply::DeleteRange { deleted, prev_kvs } => {
                Self::Delete { deleted, prev_kvs: optional(prev_kvs, Form::DELETE) }
            }
            OpReply::Txn(TxnReply { succeeded, responses }) => {
                let shape = |(revision, reply)| (revision, Self::of_op(reply, list));
                Self::Txn { succeeded, responses: responses.into_iter().map(shape).collect() }
            }
        }
    }

    /// Encodes the response around `lists`, which are in its order.
    pub(super) fn skeleton(
        &self,
        header: &ResponseHeader,
        lists: impl DoubleEndedIterator<Item = Measured>,
    ) -> Skeleton {
        let mut out = Backwards { bytes: Vec::with_capacity(64), gaps: Vec::new(), length: 0 };
        self.write(header, &mut lists.rev(), &mut out);

        let Backwards { mut bytes, gaps, length } = out;
        bytes.reverse();
        let gaps = gaps.into_iter().rev().map(|behind| bytes.len() - behind).collect();
        Skeleton { bytes: bytes.into(), gaps, length }
    }

    /// Writes the fields from the last to the first, and takes the lists in that order.
    fn write(
        &self,
        header: &ResponseHeader,
        lists: &mut impl Iterator<Item = Measured>,
        out: &mut Backwards,
    ) {
        let mut next_list = || lists.next().expect("each list of a shape is measured");
        match self {
            Self::Range => {
                let list = next_list();
                out.number(4, list.totals.count);
                out.number(3, list.totals.more.into());
                out.gap(list);
            }
            Self::Put { prev_kv } => {
                if *prev_kv {
                    out.gap(next_list());
                }
            }
            Self::Delete { deleted, prev_kvs } => {
                if *prev_kvs {
                    out.gap(next_list());
                }
                out.number(2, *deleted);
            }
            Self::Txn { succeeded, responses } => {
                for (revision, response) in responses.iter().rev() {
                    // The header of an operation has only a revision.
                    let header = ResponseHeader { revision: revision.0, ..Default::default() };
                    let behind = out.length;
                    response.write(&header, lists, out);
                    out.enclose(response.field_in_response_op(), behind);
                    out.enclose(3, behind);
                }
                out.number(2, (*succeeded).into());
            }
            Self::LeaseKeys { id, ttl, granted_ttl } => {
                out.gap(next_list());
                out.number(4, *granted_ttl);
                out.number(3, *ttl);
                out.number(2, *id);
            }
        }
        out.prepend(|bytes| put_message(bytes, 1, header));
    }

    fn field_in_response_op(&self) -> u8 {
        match self {
            Self::Range => 1,
            Self::Put { .. } => 2,
            Self::Delete { .. } => 3,
            Self::Txn { .. } => 4,
            Self::LeaseKeys { .. } => unreachable!("a transaction has no operation on leases"),
        }
    }
}

/// A message that is written from its end, so that the length of each nested one is known when it
/// is needed.
struct Backwards {
    /// The last byte first.
    bytes: Vec<u8>,
    /// For each gap, the number of `bytes` behind it.
    gaps: Vec<usize>,
    /// The length so far, gaps included.
    length: usize,
}

impl Backwards {
    /// Puts what `write` appends before everything else.
    fn prepend(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        write(&mut self.bytes);
        self.bytes[start..].reverse();
        self.length += self.bytes.len() - start;
    }

    fn number(&mut self, field: u8, number: i64) {
        self.prepend(|bytes| put_number(bytes, field, number));
    }

    fn gap(&mut self, list: Measured) {
        self.gaps.push(self.bytes.len());
        self.length += list.bytes;
    }

    /// Makes all but the last `behind` bytes the message in `field`.
    fn enclose(&mut self, field: u8, behind: usize) {
        let length = self.length - behind;
        self.prepend(|bytes| put_nested(bytes, field, length));
    }
}
