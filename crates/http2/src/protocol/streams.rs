//! The states and windows of a connection's streams (RFC 9113 §5).

use std::collections::{BTreeMap, VecDeque};

use http::StatusCode;
use slab::Slab;

use super::frame::{
    BlockStart, Data, END_STREAM, INITIAL_WINDOW_SIZE, MAX_U31, RST_STREAM, SETTINGS, StreamId,
};
use super::output::Output;
use super::window::{DEFAULT_WINDOW, Intake, MAX_UNREAD, ReceiveWindow, UNREAD_AFTER_RESETS};
use crate::error::ErrorCode::{
    self, EnhanceYourCalm, FlowControl, NoError, Protocol, RefusedStream, StreamClosed,
};
use crate::error::Violation;
use crate::fields::Headers;
use crate::head::{Defect, Head, HeadBuilder};

/// The number of streams reset by the server whose late frames are ignored.
const REMEMBERED_RESETS: usize = 256;

/// A small index that stands for an open stream. It is reused once the stream has closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key(pub(crate) usize);

/// The effect of a frame on the requests in progress.
pub(crate) enum Event<'a> {
    Request {
        key: Key,
        head: Head,
        end: bool,
    },
    /// The bytes occupy the stream's window until they are released or the stream closes.
    Data {
        key: Key,
        bytes: &'a [u8],
        end: bool,
    },
    /// Either side has reset the stream.
    Reset(Key),
    /// The send window of this stream is no longer exhausted.
    WindowOpened(Key),
    /// The send windows of all streams have grown.
    WindowsGrew,
}

/// The send window that is exhausted.
pub(crate) enum Blocked {
    Stream,
    Connection,
}

struct Stream {
    id: StreamId,
    receive_window: ReceiveWindow,
    /// The send window less the initial window, so that SETTINGS need not visit every stream.
    credit: i64,
    /// The bytes that `content-length` still promises.
    expected: Option<u64>,
    request_ended: bool,
}

impl Stream {
    fn receive(&mut self, data: &Data<'_>, intake: &mut Intake) -> Result<(), ErrorCode> {
        if std::mem::replace(&mut self.request_ended, data.end_stream) {
            return Err(StreamClosed);
        }
        if let Some(expected) = &mut self.expected {
            let rest = expected.checked_sub(data.bytes.len() as u64);
            *expected = rest.filter(|rest| *rest == 0 || !data.end_stream).ok_or(Protocol)?;
        }
        let length = data.bytes.len() + data.padding;
        self.receive_window.take(length, intake).then_some(()).ok_or(FlowControl)
    }
}

/// The open streams of a connection. A stream closes with the end of its response or with a reset;
/// methods that take a [`Key`] must not be called after that.
pub(crate) struct Streams {
    pub(crate) output: Output,
    open: Slab<Stream>,
    keys: BTreeMap<StreamId, Key>,
    max_open: usize,
    recent_resets: VecDeque<StreamId>,
    intake: Intake,
    send_window: i64,
    pub(super) initial_send_window: i64,
}

impl Streams {
    pub(super) fn new(max_open: u32, stream_window: u32) -> Self {
        Self {
            output: Output::default(),
            open: Slab::new(),
            keys: BTreeMap::new(),
            max_open: max_open as usize,
            recent_resets: VecDeque::new(),
            intake: Intake::new(stream_window),
            send_window: DEFAULT_WINDOW.into(),
            initial_send_window: DEFAULT_WINDOW.into(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// The memory of the table of streams, of their unread data, and of the output.
    pub(crate) fn held_bytes(&self) -> usize {
        self.open.capacity() * size_of::<Stream>() + self.intake.unread + self.output.capacity()
    }

    pub(crate) fn id(&self, key: Key) -> StreamId {
        self.open[key.0].id
    }

    pub(super) fn receive_request(
        &mut self,
        start: BlockStart,
        fields: HeadBuilder,
    ) -> Option<Event<'static>> {
        let id = start.id;
        let end = start.end_stream;
        let expected = fields.content_length;
        if self.open.len() >= self.max_open {
            return self.reset(id, RefusedStream);
        }
        if start.depends_on_itself || (end && expected.is_some_and(|length| length > 0)) {
            return self.reset(id, Protocol);
        }

        let receive_window = ReceiveWindow::default();
        let stream = Stream { id, receive_window, credit: 0, expected, request_ended: end };
        let key = Key(self.open.insert(stream));
        self.keys.insert(id, key);

        match fields.finish() {
            Ok(head) => return Some(Event::Request { key, head, end }),
            Err(Defect::Malformed) => drop(self.reset(id, Protocol)),
            Err(Defect::TooLarge) => {
                let status = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
                self.end_with_headers(key, Some(status), &Headers::Static(&[]));
            }
        }
        None
    }

    /// Trailers end the request; their fields are discarded.
    pub(super) fn receive_trailers(
        &mut self,
        start: BlockStart,
        fields: &HeadBuilder,
    ) -> Result<Option<Event<'static>>, Violation> {
        let id = start.id;
        match self.keys.get(&id) {
            None if self.recent_resets.contains(&id) => Ok(None),
            None => Err(Protocol.because("HEADERS on a closed stream")),
            Some(key) if self.open[key.0].request_ended => Ok(self.reset(id, StreamClosed)),
            Some(_) if start.end_stream && fields.is_valid_as_trailers() => {
                Ok(self.receive_data(&Data { id, bytes: &[], padding: 0, end_stream: true }))
            }
            Some(_) => Ok(self.reset(id, Protocol)),
        }
    }

    pub(super) fn receive_data<'a>(&mut self, data: &Data<'a>) -> Option<Event<'a>> {
        // The client has charged the frame to the connection's window whatever becomes of its
        // stream. Without the credit, that window would shrink with every frame that is dropped.
        self.intake.arrived(data.bytes.len() + data.padding, &mut self.output);

        let Some(&key) = self.keys.get(&data.id) else {
            let is_late = self.recent_resets.contains(&data.id);
            return if is_late { None } else { self.reset(data.id, StreamClosed) };
        };
        if let Err(code) = self.open[key.0].receive(data, &mut self.intake) {
            return self.reset(data.id, code);
        }

        // No handler will read the padding.
        self.release(key, data.id, data.padding);
        Some(Event::Data { key, bytes: data.bytes, end: data.end_stream })
    }

    pub(super) fn grow_connection_window(&mut self, increment: u32) -> Result<(), Violation> {
        self.send_window += i64::from(increment);
        check_increment(increment, self.send_window)
            .map_err(|code| code.because("invalid WINDOW_UPDATE"))
    }

    pub(super) fn grow_window(&mut self, id: StreamId, increment: u32) -> Option<Event<'static>> {
        let key = *self.keys.get(&id)?;
        let credit = &mut self.open[key.0].credit;
        *credit += i64::from(increment);
        let window = self.initial_send_window + *credit;
        match check_increment(increment, window) {
            // A window in this range was exhausted before the increment.
            Ok(()) => (1..=increment.into()).contains(&window).then_some(Event::WindowOpened(key)),
            Err(code) => self.reset(id, code),
        }
    }

    /// Credits the client with request data that was read. The stream may have closed since.
    pub(crate) fn release(&mut self, key: Key, id: StreamId, bytes: usize) {
        let Some(stream) = self.open.get_mut(key.0).filter(|stream| stream.id == id) else {
            return;
        };
        stream.receive_window.release(bytes, &mut self.intake);
        stream.receive_window.update(id, &self.intake, &mut self.output);
    }

    /// Gives a stream the largest window. It may have closed since it asked.
    pub(crate) fn widen_window(&mut self, key: Key, id: StreamId) {
        if let Some(stream) = self.open.get_mut(key.0).filter(|stream| stream.id == id) {
            stream.receive_window.widen(id, &self.intake, &mut self.output);
        }
    }

    /// Keeps the unread request data within its limits. Returns the streams that it has reset.
    pub(crate) fn limit_unread(&mut self) -> Vec<Key> {
        if let Some(size) = self.intake.resize() {
            let setting = [&INITIAL_WINDOW_SIZE.to_be_bytes()[..], &size.to_be_bytes()].concat();
            self.output.frame(SETTINGS, 0, StreamId::CONNECTION, &setting);

            // The credit that a stream has collected may exceed a narrow window. Its client would
            // then wait for ever, because the handler has nothing more to read.
            for (_, stream) in &mut self.open {
                stream.receive_window.update(stream.id, &self.intake, &mut self.output);
            }
        }
        if self.intake.unread <= MAX_UNREAD {
            return Vec::new();
        }

        // The streams that have waited longest go first: a healthy one also has unread data for a
        // moment.
        let mut waiting: Vec<_> =
            self.open.iter().filter(|(_, stream)| stream.receive_window.unread > 0).collect();
        waiting.sort_unstable_by_key(|(_, stream)| stream.receive_window.waiting_since);
        let mut keys: Vec<_> = waiting.into_iter().map(|(index, _)| Key(index)).collect();
        keys.retain(|key| {
            let is_excess = self.intake.unread > UNREAD_AFTER_RESETS;
            if is_excess {
                self.reset(self.id(*key), EnhanceYourCalm);
            }
            is_excess
        });
        keys
    }

    pub(crate) fn send_head(&mut self, key: Key, status: StatusCode, headers: &Headers) {
        self.output.headers(self.id(key), 0, Some(status), headers);
    }

    pub(crate) fn has_send_window(&self) -> bool {
        self.send_window > 0
    }

    /// Sends as many bytes as the windows allow, and returns their number.
    pub(crate) fn send_data(&mut self, key: Key, bytes: &[u8]) -> Result<usize, Blocked> {
        let stream = &mut self.open[key.0];
        let length = match (self.initial_send_window + stream.credit, self.send_window) {
            (..=0, _) => return Err(Blocked::Stream),
            (_, ..=0) => return Err(Blocked::Connection),
            (own, shared) => bytes.len().min(own.min(shared) as usize),
        };
        stream.credit -= length as i64;
        self.send_window -= length as i64;
        self.output.data(stream.id, &bytes[..length]);
        Ok(length)
    }

    /// Closes the stream with trailers or, given a status, with a response that has no body.
    pub(crate) fn end_with_headers(
        &mut self,
        key: Key,
        status: Option<StatusCode>,
        headers: &Headers,
    ) {
        self.output.headers(self.id(key), END_STREAM, status, headers);
        self.close_after_response(key);
    }

    /// Closes the stream without trailers.
    pub(crate) fn end(&mut self, key: Key) {
        self.output.end_data(self.id(key));
        self.close_after_response(key);
    }

    /// Tells a client that is still sending to stop (RFC 9113 §8.1).
    fn close_after_response(&mut self, key: Key) {
        let Stream { id, request_ended, .. } = self.open[key.0];
        if request_ended {
            self.close(id);
        } else {
            self.reset(id, NoError);
        }
    }

    pub(crate) fn reset(&mut self, id: StreamId, code: ErrorCode) -> Option<Event<'static>> {
        self.output.frame(RST_STREAM, 0, id, &(code as u32).to_be_bytes());

        // The client may have sent more frames before it sees the reset. They are not its fault.
        self.recent_resets.truncate(REMEMBERED_RESETS - 1);
        self.recent_resets.push_front(id);
        self.close(id).map(Event::Reset)
    }

    pub(super) fn close(&mut self, id: StreamId) -> Option<Key> {
        let key = self.keys.remove(&id)?;
        self.intake.unread -= self.open.remove(key.0).receive_window.unread;
        Some(key)
    }
}

fn check_increment(increment: u32, new_window: i64) -> Result<(), ErrorCode> {
    match increment {
        0 => Err(Protocol),
        _ if new_window > i64::from(MAX_U31) => Err(FlowControl),
        _ => Ok(()),
    }
}
