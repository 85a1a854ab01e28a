//! The two messages that can contain themselves: a transaction and its response.
//!
//! prost decodes 100 nested messages, which are 50 transactions, and its limit can only be switched
//! off for the whole program. These types count their own levels and leave all other fields to
//! prost.

use bytes::{Buf, BufMut};
use prost::encoding::{
    self, DecodeContext, WireType, check_wire_type, decode_key, merge_loop, message, skip_field,
};
use prost::{DecodeError, Message};
use state::MAX_TXN_DEPTH;

use super::etcdserverpb::request_op::Request;
use super::etcdserverpb::response_op::Response;
use super::etcdserverpb::{Compare, RequestOp, ResponseHeader, ResponseOp};

/// The depth of the deepest valid message: two for each transaction, a range's response and its
/// keys.
pub const MAX_MESSAGE_DEPTH: usize = 2 * MAX_TXN_DEPTH + 2;

/// The field of `RequestOp` and `ResponseOp` that holds a transaction.
const NESTED: u32 = 4;

/// A transaction. One level more than [`MAX_TXN_DEPTH`] is decoded as an empty transaction, so that
/// the check of the request refuses it with etcd's error.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TxnRequest {
    /// The conditions.
    pub compare: Vec<Compare>,
    /// The operations if all conditions hold.
    pub success: Vec<RequestOp>,
    /// The operations otherwise.
    pub failure: Vec<RequestOp>,
}

/// The response to a [`TxnRequest`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TxnResponse {
    /// The header.
    pub header: Option<ResponseHeader>,
    /// True if all conditions held.
    pub succeeded: bool,
    /// One response for each operation of the chosen branch.
    pub responses: Vec<ResponseOp>,
}

/// The key of a field, and the level of the transaction that has it. The outermost has level 1.
#[derive(Clone, Copy)]
struct Field {
    tag: u32,
    wire_type: WireType,
    level: usize,
}

/// A message with lists of operations, each of which may hold such a message again.
trait Nesting: Sized {
    type Op: Message + Default;

    fn merge_at(&mut self, field: Field, buf: &mut impl Buf) -> Result<(), DecodeError>;

    /// Makes `op` a transaction, unless it is one, and returns that.
    fn inside(op: &mut Self::Op) -> &mut Self;
}

/// Decodes one operation and appends it to `ops`.
fn merge_op<T: Nesting>(
    ops: &mut Vec<T::Op>,
    field: Field,
    buf: &mut impl Buf,
) -> Result<(), DecodeError> {
    check_wire_type(WireType::LengthDelimited, field.wire_type)?;
    let mut op = T::Op::default();
    merge_loop(&mut op, buf, DecodeContext::default(), |op, buf, context| {
        let (tag, wire_type) = decode_key(buf)?;
        if tag != NESTED {
            return op.merge_field(tag, wire_type, buf, context);
        }

        check_wire_type(WireType::LengthDelimited, wire_type)?;
        let txn = T::inside(op);
        if field.level == MAX_TXN_DEPTH {
            return skip_field(wire_type, tag, buf, context);
        }
        merge_loop(txn, buf, context, |txn, buf, _| {
            let (tag, wire_type) = decode_key(buf)?;
            txn.merge_at(Field { tag, wire_type, level: field.level + 1 }, buf)
        })
    })?;
    ops.push(op);
    Ok(())
}

impl Nesting for TxnRequest {
    type Op = RequestOp;

    fn merge_at(&mut self, field: Field, buf: &mut impl Buf) -> Result<(), DecodeError> {
        let context = DecodeContext::default();
        match field.tag {
            1 => message::merge_repeated(field.wire_type, &mut self.compare, buf, context),
            2 => merge_op::<Self>(&mut self.success, field, buf),
            3 => merge_op::<Self>(&mut self.failure, field, buf),
            tag => skip_field(field.wire_type, tag, buf, context),
        }
    }

    fn inside(op: &mut RequestOp) -> &mut Self {
        match &mut op.request {
            Some(Request::RequestTxn(txn)) => txn,
            other => match other.insert(Request::RequestTxn(Self::default())) {
                Request::RequestTxn(txn) => txn,
                _ => unreachable!("it was just inserted"),
            },
        }
    }
}

impl Nesting for TxnResponse {
    type Op = ResponseOp;

    fn merge_at(&mut self, field: Field, buf: &mut impl Buf) -> Result<(), DecodeError> {
        let context = DecodeContext::default();
        match field.tag {
            1 => message::merge(field.wire_type, self.header.get_or_insert_default(), buf, context),
            2 => encoding::bool::merge(field.wire_type, &mut self.succeeded, buf, context),
            3 => merge_op::<Self>(&mut self.responses, field, buf),
            tag => skip_field(field.wire_type, tag, buf, context),
        }
    }

    fn inside(op: &mut ResponseOp) -> &mut Self {
        match &mut op.response {
            Some(Response::ResponseTxn(txn)) => txn,
            other => match other.insert(Response::ResponseTxn(Self::default())) {
                Response::ResponseTxn(txn) => txn,
                _ => unreachable!("it was just inserted"),
            },
        }
    }
}

impl Message for TxnRequest {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        message::encode_repeated(1, &self.compare, buf);
        message::encode_repeated(2, &self.success, buf);
        message::encode_repeated(3, &self.failure, buf);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        _: DecodeContext,
    ) -> Result<(), DecodeError> {
        self.merge_at(Field { tag, wire_type, level: 1 }, buf)
    }

    fn encoded_len(&self) -> usize {
        message::encoded_len_repeated(1, &self.compare)
            + message::encoded_len_repeated(2, &self.success)
            + message::encoded_len_repeated(3, &self.failure)
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

impl Message for TxnResponse {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        message::encode_repeated(1, self.header.as_slice(), buf);
        if self.succeeded {
            encoding::bool::encode(2, &true, buf);
        }
        message::encode_repeated(3, &self.responses, buf);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        _: DecodeContext,
    ) -> Result<(), DecodeError> {
        self.merge_at(Field { tag, wire_type, level: 1 }, buf)
    }

    fn encoded_len(&self) -> usize {
        let succeeded = if self.succeeded { encoding::bool::encoded_len(2, &true) } else { 0 };
        message::encoded_len_repeated(1, self.header.as_slice())
            + succeeded
            + message::encoded_len_repeated(3, &self.responses)
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}
