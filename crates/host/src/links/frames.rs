//! Follows the frames of an HTTP/2 connection (RFC 9113) as its bytes pass, without keeping any.

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADER_BYTES: usize = 9;

const HEADERS: u8 = 0x1;
const GOAWAY: u8 = 0x7;
const CONTINUATION: u8 = 0x9;
const END_HEADERS: u8 = 0x4;

/// What has passed between a client and its member, as far as a GOAWAY depends on it.
#[derive(Default)]
pub(super) struct Frames {
    pub(super) requests: Requests,
    pub(super) responses: Responses,
}

/// The bytes from the client.
#[derive(Default)]
pub(super) struct Requests {
    /// How much of the preface has passed.
    preface: usize,
    /// The connection has begun with something else, such as HTTP/1.
    is_foreign: bool,
    cursor: Cursor,
    /// The newest stream that the member may have seen.
    last_stream: u32,
}

/// The bytes from the member.
#[derive(Default)]
pub(super) struct Responses {
    cursor: Cursor,
    last_frame: Option<Header>,
    has_gone_away: bool,
}

#[derive(Clone, Copy)]
struct Header {
    kind: u8,
    flags: u8,
    stream: u32,
}

/// The position within a frame.
#[derive(Default)]
struct Cursor {
    header: [u8; HEADER_BYTES],
    header_bytes: usize,
    payload_left: usize,
}

impl Cursor {
    fn advance(&mut self, mut bytes: &[u8], mut found: impl FnMut(Header)) {
        while !bytes.is_empty() {
            let skipped = self.payload_left.min(bytes.len());
            self.payload_left -= skipped;
            bytes = &bytes[skipped..];

            let taken = (HEADER_BYTES - self.header_bytes).min(bytes.len());
            self.header[self.header_bytes..][..taken].copy_from_slice(&bytes[..taken]);
            self.header_bytes += taken;
            bytes = &bytes[taken..];

            if self.header_bytes == HEADER_BYTES {
                let [high, middle, low, kind, flags, stream @ ..] = self.header;
                self.header_bytes = 0;
                self.payload_left = u32::from_be_bytes([0, high, middle, low]) as usize;
                // The highest bit of the stream's number is reserved.
                found(Header { kind, flags, stream: u32::from_be_bytes(stream) & (u32::MAX >> 1) });
            }
        }
    }

    const fn is_between_frames(&self) -> bool {
        self.header_bytes == 0 && self.payload_left == 0
    }
}

impl Requests {
    pub(super) fn note(&mut self, bytes: &[u8]) {
        let expected = &PREFACE[self.preface..];
        let (begin, frames) = bytes.split_at(expected.len().min(bytes.len()));
        self.is_foreign |= !expected.starts_with(begin);
        self.preface += begin.len();

        self.cursor.advance(frames, |header| {
            if header.kind == HEADERS {
                self.last_stream = self.last_stream.max(header.stream);
            }
        });
    }
}

impl Responses {
    pub(super) fn note(&mut self, bytes: &[u8]) {
        self.cursor.advance(bytes, |header| {
            self.has_gone_away |= header.kind == GOAWAY;
            self.last_frame = Some(header);
        });
    }

    /// The first frame must be the member's settings, and none may interrupt a block of headers.
    fn may_insert_frame(&self) -> bool {
        let is_in_block =
            |it: Header| matches!(it.kind, HEADERS | CONTINUATION) && it.flags & END_HEADERS == 0;
        self.cursor.is_between_frames() && self.last_frame.is_some_and(|it| !is_in_block(it))
    }
}

impl Frames {
    /// The frame that tells the client which of its streams have not passed. `None` if it could not
    /// read one here, or the member has sent its own.
    pub(super) fn go_away(&self) -> Option<Vec<u8>> {
        let Self { requests, responses } = self;
        let is_http2 = requests.preface == PREFACE.len() && !requests.is_foreign;
        if !is_http2 || responses.has_gone_away || !responses.may_insert_frame() {
            return None;
        }

        let header = [0, 0, 8, GOAWAY, 0, 0, 0, 0, 0];
        let no_error = [0; 4];
        Some([&header[..], &requests.last_stream.to_be_bytes(), &no_error].concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DATA: u8 = 0x0;
    const SETTINGS: u8 = 0x4;

    /// The payload looks like the headers of further streams.
    fn frame(kind: u8, flags: u8, stream: u32, length: u32) -> Vec<u8> {
        let payload = vec![HEADERS; length as usize];
        [&length.to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), &payload].concat()
    }

    /// The last stream of the GOAWAY, which must not depend on how the bytes are cut.
    fn last_stream(requests: &[&[u8]], responses: &[&[u8]]) -> Option<u32> {
        let with_pieces_of = |size| {
            let mut frames = Frames::default();
            requests.concat().chunks(size).for_each(|piece| frames.requests.note(piece));
            responses.concat().chunks(size).for_each(|piece| frames.responses.note(piece));
            frames.go_away()
        };
        let whole = with_pieces_of(usize::MAX);
        assert!((1..40).all(|size| with_pieces_of(size) == whole));
        whole.map(|frame| u32::from_be_bytes(frame[9..13].try_into().unwrap()))
    }

    #[test]
    fn a_stream_has_passed_once_the_header_of_its_first_frame_has() {
        let settings = frame(SETTINGS, 0, 0, 6);
        let first = [frame(HEADERS, END_HEADERS, 1, 20), frame(DATA, 0, 1, 70_000)].concat();
        let next = frame(HEADERS, END_HEADERS, 259, 20);
        let after = |more: &[u8]| last_stream(&[PREFACE, &settings, &first, more], &[&settings]);

        assert_eq!(last_stream(&[PREFACE], &[&settings]), Some(0));
        assert_eq!(after(&next[..8]), Some(1));
        assert_eq!(after(&next[..9]), Some(259));
        assert_eq!(after(&[next, frame(HEADERS, END_HEADERS, 1, 0)].concat()), Some(259));
    }

    #[test]
    fn no_frame_is_put_where_the_client_could_not_read_it() {
        let settings = frame(SETTINGS, 0, 0, 6);
        let open_block = frame(HEADERS, 0, 1, 20);
        let after = |more: &[u8]| last_stream(&[PREFACE], &[&settings, more]);

        assert_eq!(last_stream(&[PREFACE], &[]), None);
        assert_eq!(last_stream(&[b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n"], &[&settings]), None);
        assert_eq!(after(&frame(DATA, 0, 1, 20)[..5]), None);
        assert_eq!(after(&frame(DATA, 0, 1, 20)[..15]), None);
        assert_eq!(after(&frame(GOAWAY, 0, 0, 8)), None);
        assert_eq!(after(&open_block), None);
        assert_eq!(after(&[open_block, frame(CONTINUATION, END_HEADERS, 1, 3)].concat()), Some(0));
    }
}
