//! Parses frames, with all checks that need no state (RFC 9113 §6).

use bytes::Buf;

use crate::error::ErrorCode::{FrameSize, Protocol};
use crate::error::{ErrorCode, Violation};

pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub(crate) const HEADER_LENGTH: usize = 9;
/// The protocol's default limit, which this server keeps in both directions.
pub(crate) const MAX_PAYLOAD: usize = 16 << 10;
/// The largest stream id, window and increment.
pub(crate) const MAX_U31: u32 = u32::MAX >> 1;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const PRIORITY: u8 = 2;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const PUSH_PROMISE: u8 = 5;
pub(crate) const PING: u8 = 6;
pub(crate) const GOAWAY: u8 = 7;
pub(crate) const WINDOW_UPDATE: u8 = 8;
pub(crate) const CONTINUATION: u8 = 9;

pub(super) const HEADER_TABLE_SIZE: u16 = 1;
pub(super) const ENABLE_PUSH: u16 = 2;
pub(super) const MAX_CONCURRENT_STREAMS: u16 = 3;
pub(super) const INITIAL_WINDOW_SIZE: u16 = 4;
pub(super) const MAX_FRAME_SIZE: u16 = 5;
pub(super) const MAX_HEADER_LIST_SIZE: u16 = 6;

pub(crate) const ACK: u8 = 0x01;
pub(crate) const END_STREAM: u8 = 0x01;
pub(crate) const END_HEADERS: u8 = 0x04;
pub(crate) const PADDED: u8 = 0x08;
pub(crate) const HAS_PRIORITY: u8 = 0x20;

const PRIORITY_LENGTH: usize = 5;
pub(crate) const SETTING_LENGTH: usize = 6;

/// The number of a stream on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StreamId(pub(crate) u32);

impl StreamId {
    pub(crate) const CONNECTION: Self = Self(0);
    pub(crate) const MAX: Self = Self(MAX_U31);
}

/// The properties of a header block that its HEADERS frame gives.
#[derive(Clone, Copy)]
pub(super) struct BlockStart {
    pub(super) id: StreamId,
    pub(super) end_stream: bool,
    pub(super) depends_on_itself: bool,
}

pub(super) struct Data<'a> {
    pub(super) id: StreamId,
    pub(super) bytes: &'a [u8],
    /// Further bytes that count for flow control.
    pub(super) padding: usize,
    pub(super) end_stream: bool,
}

pub(super) enum Frame<'a> {
    Data(Data<'a>),
    Headers {
        start: BlockStart,
        fragment: &'a [u8],
        is_last: bool,
    },
    Continuation {
        id: StreamId,
        fragment: &'a [u8],
        is_last: bool,
    },
    Reset(StreamId),
    Settings(&'a [u8]),
    Ping(&'a [u8]),
    Pong(&'a [u8]),
    WindowUpdate {
        id: StreamId,
        increment: u32,
    },
    StreamError(StreamId, ErrorCode),
    /// A valid or unknown frame that needs no action.
    Ignored,
}

/// Removes the first frame from `input`, if it is complete.
pub(super) fn parse<'a>(input: &mut &'a [u8]) -> Result<Option<Frame<'a>>, Violation> {
    let Some((header, rest)) = input.split_first_chunk::<HEADER_LENGTH>() else { return Ok(None) };
    let [a, b, c, kind, flags, id @ ..] = *header;
    let length = u32::from_be_bytes([0, a, b, c]) as usize;
    if length > MAX_PAYLOAD {
        return Err(FrameSize.because("frame too large"));
    }
    let Some((payload, rest)) = rest.split_at_checked(length) else { return Ok(None) };
    *input = rest;
    let id = StreamId(u31(&id));
    check_header(kind, flags, id, length)?;
    Ok(Some(match kind {
        DATA => {
            let bytes = unpadded(flags, payload)?;
            let end_stream = flags & END_STREAM != 0;
            Frame::Data(Data { id, bytes, padding: length - bytes.len(), end_stream })
        }
        HEADERS => headers(flags, id, unpadded(flags, payload)?)?,
        CONTINUATION => {
            Frame::Continuation { id, fragment: payload, is_last: flags & END_HEADERS != 0 }
        }
        PRIORITY if u31(payload) == id.0 => Frame::StreamError(id, Protocol),
        RST_STREAM => Frame::Reset(id),
        SETTINGS if flags & ACK == 0 => Frame::Settings(payload),
        PING if flags & ACK == 0 => Frame::Ping(payload),
        PING => Frame::Pong(payload),
        WINDOW_UPDATE => Frame::WindowUpdate { id, increment: u31(payload) },
        _ => Frame::Ignored,
    }))
}

fn check_header(kind: u8, flags: u8, id: StreamId, length: usize) -> Result<(), Violation> {
    let on_stream = id != StreamId::CONNECTION;
    let (is_allowed, has_valid_length) = match kind {
        DATA | HEADERS | CONTINUATION => (id.0 % 2 == 1, true),
        PRIORITY => (on_stream, length == PRIORITY_LENGTH),
        RST_STREAM => (on_stream, length == 4),
        SETTINGS if flags & ACK != 0 => (!on_stream, length == 0),
        SETTINGS => (!on_stream, length.is_multiple_of(SETTING_LENGTH)),
        PUSH_PROMISE => (false, true),
        PING => (!on_stream, length == 8),
        GOAWAY => (!on_stream, length >= 8),
        WINDOW_UPDATE => (true, length == 4),
        _ => (true, true),
    };
    match (is_allowed, has_valid_length) {
        (false, _) => Err(Protocol.because("frame type not allowed on this stream")),
        (_, false) => Err(FrameSize.because("wrong length for the frame type")),
        _ => Ok(()),
    }
}

fn headers(flags: u8, id: StreamId, mut fragment: &[u8]) -> Result<Frame<'_>, Violation> {
    let mut start =
        BlockStart { id, end_stream: flags & END_STREAM != 0, depends_on_itself: false };
    if flags & HAS_PRIORITY != 0 {
        let priority = fragment.split_off(..PRIORITY_LENGTH);
        start.depends_on_itself =
            u31(priority.ok_or(FrameSize.because("truncated priority"))?) == id.0;
    }
    Ok(Frame::Headers { start, fragment, is_last: flags & END_HEADERS != 0 })
}

fn unpadded(flags: u8, payload: &[u8]) -> Result<&[u8], Violation> {
    if flags & PADDED == 0 {
        return Ok(payload);
    }
    payload
        .split_first()
        .and_then(|(padding, rest)| rest.get(..rest.len().checked_sub(usize::from(*padding))?))
        .ok_or(Protocol.because("padding longer than the frame"))
}

/// The caller has checked that there are four bytes.
fn u31(mut bytes: &[u8]) -> u32 {
    bytes.get_u32() & MAX_U31
}
