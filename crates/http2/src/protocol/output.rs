//! Encodes frames into the buffer that the next write sends.

use http::StatusCode;

use super::frame::{
    CONTINUATION, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADER_LENGTH, HEADERS, MAX_PAYLOAD,
    StreamId,
};
use crate::error::ErrorCode;
use crate::fields::Headers;
use crate::hpack::Encoder;

/// The largest buffer that an idle connection keeps.
const IDLE_CAPACITY: usize = 16 << 10;

/// The frames of a connection that are not written yet. The caller bounds their size.
#[derive(Default)]
pub(crate) struct Output {
    bytes: Vec<u8>,
    pub(super) hpack: Encoder,
    /// The stream and offset of the last frame, if more data may be added to it.
    open_data: Option<(StreamId, usize)>,
    /// Set by every HEADERS or DATA frame.
    pub(super) has_responded: bool,
    /// The bytes of data since the last answer to a bandwidth probe.
    pub(super) data_since_probe: usize,
}

impl Output {
    pub(crate) fn pending(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    /// Removes bytes that were written.
    pub(crate) fn advance(&mut self, written: usize) {
        self.open_data = None;
        self.bytes.drain(..written);
    }

    /// Frees a large buffer if it is empty.
    pub(crate) fn shrink(&mut self) {
        if self.bytes.is_empty() && self.bytes.capacity() > IDLE_CAPACITY {
            self.bytes = Vec::new();
        }
    }

    pub(super) fn frame(&mut self, kind: u8, flags: u8, id: StreamId, payload: &[u8]) {
        let [_, a, b, c] = (payload.len() as u32).to_be_bytes();
        let [d, e, f, g] = id.0.to_be_bytes();
        self.bytes.extend_from_slice(&[a, b, c, kind, flags, d, e, f, g]);
        if !payload.is_empty() {
            self.bytes.extend_from_slice(payload);
        }
        self.open_data = None;
        self.has_responded |= matches!(kind, DATA | HEADERS);
    }

    pub(super) fn go_away(&mut self, last: StreamId, code: ErrorCode, reason: &str) {
        let payload = [&last.0.to_be_bytes(), &(code as u32).to_be_bytes(), reason.as_bytes()];
        self.frame(GOAWAY, 0, StreamId::CONNECTION, &payload.concat());
    }

    /// Consecutive data of one stream shares a frame, which saves the client work.
    pub(super) fn data(&mut self, id: StreamId, bytes: &[u8]) {
        self.data_since_probe = self.data_since_probe.saturating_add(bytes.len());
        for chunk in bytes.chunks(MAX_PAYLOAD) {
            match self.open_data {
                Some((open, at)) if open == id && self.length(at) + chunk.len() <= MAX_PAYLOAD => {
                    self.bytes.extend_from_slice(chunk);
                    self.update_length(at);
                }
                _ => {
                    let at = self.bytes.len();
                    self.frame(DATA, 0, id, chunk);
                    self.open_data = Some((id, at));
                }
            }
        }
    }

    pub(super) fn end_data(&mut self, id: StreamId) {
        match self.open_data.take() {
            Some((open, at)) if open == id => self.set_flag(at, END_STREAM),
            _ => self.frame(DATA, END_STREAM, id, &[]),
        }
    }

    pub(super) fn headers(
        &mut self,
        id: StreamId,
        flags: u8,
        status: Option<StatusCode>,
        headers: &Headers,
    ) {
        let mut at = self.bytes.len();
        self.frame(HEADERS, flags, id, &[]);
        self.hpack.encode(status, headers, &mut self.bytes);
        let excess = (self.length(at) > MAX_PAYLOAD)
            .then(|| self.bytes.split_off(at + HEADER_LENGTH + MAX_PAYLOAD));
        self.update_length(at);
        for fragment in excess.unwrap_or_default().chunks(MAX_PAYLOAD) {
            at = self.bytes.len();
            self.frame(CONTINUATION, 0, id, fragment);
        }
        self.set_flag(at, END_HEADERS);
    }

    /// The payload length of the last frame, which starts at `at`.
    fn length(&self, at: usize) -> usize {
        self.bytes.len() - at - HEADER_LENGTH
    }

    fn update_length(&mut self, at: usize) {
        let length = (self.length(at) as u32).to_be_bytes();
        self.bytes[at..at + 3].copy_from_slice(&length[1..]);
    }

    fn set_flag(&mut self, at: usize, flag: u8) {
        self.bytes[at + 4] |= flag;
    }
}
