//! Finds the headers of HTTP/2 frames in a stream of bytes.

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const PING: u8 = 6;
const GOAWAY: u8 = 7;

const ACK: u8 = 1;
pub(super) const FRAME_HEADER_LENGTH: usize = 9;
/// Length of the client preface.
pub(super) const PREFACE: usize = 24;
const ENHANCE_YOUR_CALM: u32 = 11;

/// The header of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) kind: u8,
    pub(super) ack: bool,
    pub(super) stream: u32,
}

/// Tracks frame boundaries in one direction of a connection.
#[derive(Debug, Default)]
pub(super) struct FrameScanner {
    head: [u8; FRAME_HEADER_LENGTH],
    /// Bytes of the current header received so far.
    filled: usize,
    /// Payload bytes before the next header.
    skip: usize,
}

impl FrameScanner {
    /// A scanner for client bytes, which start with the preface.
    pub(super) fn for_client() -> Self {
        Self { skip: PREFACE, ..Self::default() }
    }

    pub(super) fn at_boundary(&self) -> bool {
        self.filled == 0 && self.skip == 0
    }

    /// Consumes bytes and calls `on_frame` for each completed header.
    pub(super) fn scan(&mut self, mut bytes: &[u8], mut on_frame: impl FnMut(Frame)) {
        loop {
            let skipped = self.skip.min(bytes.len());
            self.skip -= skipped;
            bytes = &bytes[skipped..];
            if bytes.is_empty() {
                return;
            }
            let more = (FRAME_HEADER_LENGTH - self.filled).min(bytes.len());
            self.head[self.filled..self.filled + more].copy_from_slice(&bytes[..more]);
            self.filled += more;
            bytes = &bytes[more..];
            if self.filled < FRAME_HEADER_LENGTH {
                return;
            }
            let [a, b, c, kind, flags, stream @ ..] = self.head;
            self.filled = 0;
            self.skip = u32::from_be_bytes([0, a, b, c]) as usize;
            let stream = u32::from_be_bytes(stream) & (u32::MAX >> 1);
            on_frame(Frame { kind, ack: flags & ACK != 0, stream });
        }
    }
}

/// The GOAWAY frame for a client that pings too often.
pub(super) fn too_many_pings(last_stream_id: u32) -> Vec<u8> {
    let debug_data = b"too_many_pings";
    let length = u8::try_from(8 + debug_data.len()).unwrap_or(u8::MAX);
    let mut frame = vec![0, 0, length, GOAWAY, 0, 0, 0, 0, 0];
    frame.extend_from_slice(&last_stream_id.to_be_bytes());
    frame.extend_from_slice(&ENHANCE_YOUR_CALM.to_be_bytes());
    frame.extend_from_slice(debug_data);
    frame
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_found_across_chunk_boundaries() {
        let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        bytes.extend_from_slice(&[0, 0, 0, 4, 0, 0, 0, 0, 0]);
        bytes.extend_from_slice(&[0, 0, 3, HEADERS, 4, 0x80, 0, 0, 5, 1, 2, 3]);
        bytes.extend_from_slice(&[0, 0, 8, PING, 1, 0, 0, 0, 0, 6, 6, 6, 6, 6, 6, 6, 6]);
        let frame = |kind, ack, stream| Frame { kind, ack, stream };
        let want = [frame(4, false, 0), frame(HEADERS, false, 5), frame(PING, true, 0)];
        for size in 1..bytes.len() {
            let (mut frames, mut found) = (FrameScanner::for_client(), Vec::new());
            bytes.chunks(size).for_each(|chunk| frames.scan(chunk, |frame| found.push(frame)));
            assert_eq!(found, want, "{size}");
            assert!(frames.at_boundary());
        }
    }
}
