//! The state of a connection as a whole: handshake, settings, header blocks, pings and shutdown.

use std::time::Instant;

use bytes::{Buf, BufMut};

use super::frame::{
    self, ACK, BlockStart, ENABLE_PUSH, Frame, HEADER_LENGTH, HEADER_TABLE_SIZE,
    INITIAL_WINDOW_SIZE, MAX_CONCURRENT_STREAMS, MAX_FRAME_SIZE, MAX_HEADER_LIST_SIZE, MAX_PAYLOAD,
    MAX_U31, PING, PREFACE, SETTING_LENGTH, SETTINGS, StreamId, WINDOW_UPDATE,
};
use super::pings::Strikes;
use super::probes::{BULK_BYTES, PROBE, Probes};
use super::streams::{Event, Streams};
use super::window::{CONNECTION_WINDOW, DEFAULT_WINDOW, MAX_STREAM_WINDOW};
use crate::error::ErrorCode::{
    Compression, EnhanceYourCalm, FlowControl, NoError, Protocol, RefusedStream,
};
use crate::error::Violation;
use crate::head::{HeadBuilder, MAX_HEADER_LIST};
use crate::hpack::Decoder;
use crate::settings::Settings;

/// Maximum size of the frames of a header block. Their headers count, so empty frames do too.
const MAX_BLOCK: usize = 2 * MAX_HEADER_LIST as usize;
const SHUTDOWN_PING: &[u8] = b"shutdown";

type Outcome<'a> = Result<Option<Event<'a>>, Violation>;

/// The input that must come next.
enum Expected {
    Preface,
    Settings,
    AnyFrame,
    Continuation { start: BlockStart, block: Vec<u8>, frames: usize },
}

/// The steps of a graceful shutdown (RFC 9113 §6.8).
#[derive(Clone, Copy, PartialEq)]
enum Shutdown {
    NotStarted,
    /// Requests that were sent before the client saw GOAWAY are still accepted.
    Announced,
    /// No stream after this one is accepted.
    Final(StreamId),
}

/// The server side of one connection. After a [`Violation`] it takes no further input.
pub(crate) struct Connection {
    pub(crate) streams: Streams,
    hpack: Decoder,
    expected: Expected,
    /// The highest stream that the client has used.
    last_id: StreamId,
    strikes: Option<Strikes>,
    probes: Probes,
    shutdown: Shutdown,
}

impl Connection {
    /// A connection whose output starts with the server's settings.
    pub(crate) fn new(settings: &Settings) -> Self {
        let stream_window = settings.stream_window.unwrap_or(u32::MAX).min(MAX_STREAM_WINDOW);
        let mut payload = Vec::new();
        for (setting, value) in [
            (MAX_CONCURRENT_STREAMS, settings.max_concurrent_streams),
            (INITIAL_WINDOW_SIZE, stream_window),
            (MAX_FRAME_SIZE, MAX_PAYLOAD as u32),
            (MAX_HEADER_LIST_SIZE, MAX_HEADER_LIST),
        ] {
            payload.put_u16(setting);
            payload.put_u32(value);
        }

        let mut streams = Streams::new(settings.max_concurrent_streams, stream_window);
        streams.output.frame(SETTINGS, 0, StreamId::CONNECTION, &payload);
        let increment = CONNECTION_WINDOW - DEFAULT_WINDOW;
        streams.output.frame(WINDOW_UPDATE, 0, StreamId::CONNECTION, &increment.to_be_bytes());
        Self {
            streams,
            hpack: Decoder::default(),
            expected: Expected::Preface,
            last_id: StreamId::CONNECTION,
            strikes: settings.min_ping_interval.map(Strikes::new),
            probes: Probes::default(),
            shutdown: Shutdown::NotStarted,
        }
    }

    /// Consumes frames up to the next event. Returns `None` once `input` has no complete frame.
    pub(crate) fn receive<'a>(&mut self, input: &mut &'a [u8], now: Instant) -> Outcome<'a> {
        if matches!(self.expected, Expected::Preface) {
            match input.strip_prefix(PREFACE) {
                Some(rest) => {
                    *input = rest;
                    self.expected = Expected::Settings;
                }
                None if PREFACE.starts_with(input) => return Ok(None),
                None => return Err(Protocol.because("invalid preface")),
            }
        }

        while let Some(frame) = frame::parse(input)? {
            self.check_order(&frame)?;
            if let Some(event) = self.frame(frame, now)? {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    /// Refuses a frame that interrupts a header block, comes before the client's settings, or is
    /// for a stream that the client has never opened.
    fn check_order(&self, frame: &Frame<'_>) -> Result<(), Violation> {
        let is_used = |id: &StreamId| id.0 % 2 == 1 && *id <= self.last_id;
        let is_expected = match (&self.expected, frame) {
            (Expected::Continuation { start, .. }, Frame::Continuation { id, .. }) => {
                start.id == *id
            }
            (Expected::Continuation { .. }, _) | (_, Frame::Continuation { .. }) => false,
            (Expected::Settings, frame) => matches!(frame, Frame::Settings(_)),
            (_, Frame::Data(data)) => is_used(&data.id),
            (_, Frame::Reset(id) | Frame::StreamError(id, _)) => is_used(id),
            (_, Frame::WindowUpdate { id, .. }) => *id == StreamId::CONNECTION || is_used(id),
            _ => true,
        };
        is_expected.then_some(()).ok_or(Protocol.because("unexpected frame"))
    }

    fn frame<'a>(&mut self, frame: Frame<'a>, now: Instant) -> Outcome<'a> {
        match frame {
            Frame::Data(data) => Ok(self.streams.receive_data(&data)),
            Frame::Headers { start, fragment, is_last: true } => self.block(start, fragment),
            Frame::Headers { start, fragment, is_last: false } => {
                self.expected =
                    Expected::Continuation { start, block: fragment.to_vec(), frames: 1 };
                Ok(None)
            }
            Frame::Continuation { fragment, is_last, .. } => self.continuation(fragment, is_last),
            Frame::Reset(id) => Ok(self.streams.close(id).map(Event::Reset)),
            Frame::StreamError(id, code) => Ok(self.streams.reset(id, code)),
            Frame::Settings(payload) => self.settings(payload),
            Frame::WindowUpdate { id: StreamId::CONNECTION, increment } => {
                self.streams.grow_connection_window(increment).map(|()| None)
            }
            Frame::WindowUpdate { id, increment } => Ok(self.streams.grow_window(id, increment)),
            Frame::Ping(payload) => self.answer_ping(payload, now).map(|()| None),
            Frame::Pong(SHUTDOWN_PING) if self.shutdown == Shutdown::Announced => {
                self.refuse_new_streams();
                Ok(None)
            }
            Frame::Pong(_) | Frame::Ignored => Ok(None),
        }
    }

    fn continuation(&mut self, fragment: &[u8], is_last: bool) -> Outcome<'static> {
        let Expected::Continuation { start, block, frames } = &mut self.expected else {
            return Ok(None);
        };

        *frames += 1;
        if block.len() + fragment.len() + *frames * HEADER_LENGTH > MAX_BLOCK {
            return Err(EnhanceYourCalm.because("header block too large"));
        }
        block.extend_from_slice(fragment);
        if !is_last {
            return Ok(None);
        }

        let start = *start;
        let block = std::mem::take(block);
        self.expected = Expected::AnyFrame;
        self.block(start, &block)
    }

    fn block(&mut self, start: BlockStart, block: &[u8]) -> Outcome<'static> {
        // The block is decoded even if its stream is refused, because it may change the HPACK table
        // on which all later blocks depend.
        let mut fields = HeadBuilder::new();
        let decoded = self.hpack.decode(block, |field| fields.add(field));
        decoded.ok_or(Compression.because("invalid header block"))?;

        if start.id <= self.last_id {
            return self.streams.receive_trailers(start, &fields);
        }

        self.last_id = start.id;
        Ok(match self.shutdown {
            Shutdown::Final(_) => self.streams.reset(start.id, RefusedStream),
            _ => self.streams.receive_request(start, fields),
        })
    }

    /// Like grpc-go, tolerates an initial window that raises an open stream's above the maximum.
    fn settings(&mut self, payload: &[u8]) -> Outcome<'static> {
        let window_before = self.streams.initial_send_window;
        for setting in payload.as_chunks::<SETTING_LENGTH>().0 {
            let mut setting = setting.as_slice();
            match (setting.get_u16(), setting.get_u32()) {
                (HEADER_TABLE_SIZE, size) => self.streams.output.hpack.limit_table(size),
                (INITIAL_WINDOW_SIZE, size @ ..=MAX_U31) => {
                    self.streams.initial_send_window = size.into()
                }
                (INITIAL_WINDOW_SIZE, _) => return Err(FlowControl.because("window too large")),
                (ENABLE_PUSH, 2..) | (MAX_FRAME_SIZE, ..0x4000 | 0x100_0000..) => {
                    return Err(Protocol.because("setting out of range"));
                }
                _ => {}
            }
        }

        self.expected = Expected::AnyFrame;
        self.streams.output.frame(SETTINGS, ACK, StreamId::CONNECTION, &[]);
        Ok((self.streams.initial_send_window > window_before).then_some(Event::WindowsGrew))
    }

    fn answer_ping(&mut self, payload: &[u8], now: Instant) -> Result<(), Violation> {
        if let Some(strikes) = &mut self.strikes {
            strikes.resets = std::mem::take(&mut self.streams.output.has_responded);
            if strikes.ping(now, self.streams.is_empty()) {
                // gRPC clients match this text.
                return Err(EnhanceYourCalm.because("too_many_pings"));
            }
        }

        // Answers keep the order of their pings.
        self.release_probe(now);
        if payload == PROBE {
            self.probes.receive(now, &mut self.streams.output);
        } else {
            self.streams.output.frame(PING, ACK, StreamId::CONNECTION, payload);
        }
        Ok(())
    }

    /// The time to call [`Connection::release_probe`], if a bandwidth probe waits for its answer.
    pub(crate) fn probe_held_until(&self) -> Option<Instant> {
        self.probes.held_until()
    }

    /// Returns true if the client's window may be too small, so that a probe must not wait.
    pub(crate) fn is_sending_bulk(&self) -> bool {
        self.streams.output.data_since_probe >= BULK_BYTES
    }

    pub(crate) fn release_probe(&mut self, now: Instant) {
        self.probes.release(now, &mut self.streams.output);
    }

    pub(crate) fn is_established(&self) -> bool {
        !matches!(self.expected, Expected::Preface | Expected::Settings)
    }

    pub(crate) fn ping(&mut self) {
        self.streams.output.frame(PING, 0, StreamId::CONNECTION, &[0; 8]);
    }

    /// Starts a graceful shutdown. The answer to the ping proves that the client has seen GOAWAY.
    pub(crate) fn shut_down(&mut self) {
        if !self.is_established() {
            return self.refuse_new_streams();
        }
        self.shutdown = Shutdown::Announced;
        self.streams.output.go_away(StreamId::MAX, NoError, "");
        self.streams.output.frame(PING, 0, StreamId::CONNECTION, SHUTDOWN_PING);
    }

    /// Completes the announcement of a shutdown, unless that has been done.
    pub(crate) fn refuse_new_streams(&mut self) {
        if matches!(self.shutdown, Shutdown::Final(_)) {
            return;
        }
        self.shutdown = Shutdown::Final(self.last_id);
        self.streams.output.go_away(self.last_id, NoError, "");
    }

    /// Returns true once a graceful shutdown has no request left to wait for.
    pub(crate) fn is_drained(&self) -> bool {
        matches!(self.shutdown, Shutdown::Final(_)) && self.streams.is_empty()
    }

    /// Reports a violation to the client, as the last frame.
    pub(crate) fn abort(&mut self, violation: Violation) {
        let last = if let Shutdown::Final(last) = self.shutdown { last } else { self.last_id };
        self.streams.output.go_away(last, violation.code, violation.reason);
    }
}
