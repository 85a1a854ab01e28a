//! The ordered trace of everything that processes send and receive. It is always hashed, so that
//! runs can be compared, and kept as text on request.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use super::heap;
use super::node::Node;

/// The maximum number of lines kept; the oldest are dropped.
const MAX_LINES: usize = 2_000_000;

/// A shared handle to the trace of a run.
#[derive(Clone)]
pub(crate) struct Trace(Arc<Mutex<Inner>>);

struct Inner {
    sum: u64,
    events: u64,
    now: u64,
    /// The random name of the run's folder. Errors name files, so the digest must not depend on it.
    folder: Vec<u8>,
    lines: Option<std::collections::VecDeque<String>>,
}

impl Trace {
    /// Keeps lines if asked to.
    #[must_use]
    pub(crate) fn new(readable: bool) -> Self {
        let lines = readable.then(Default::default);
        let sum = 0xcbf2_9ce4_8422_2325;
        Self(Arc::new(Mutex::new(Inner { sum, events: 0, now: 0, folder: Vec::new(), lines })))
    }

    /// Leaves this name out of the digest from now on.
    pub(crate) fn ignore_folder(&self, name: &[u8]) {
        self.0.lock().folder = name.to_vec();
    }

    pub(crate) fn at(&self, now: u64) {
        self.0.lock().now = now;
    }

    /// Adds an event to the digest only.
    pub(crate) fn sum(&self, numbers: &[u64], bytes: &[u8]) {
        let mut inner = self.0.lock();
        inner.events += 1;
        let mut sum = inner.sum ^ inner.now;
        let mut take =
            |word: u64| sum = (sum ^ word).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(29);
        for number in numbers {
            take(*number);
        }
        let mut rest = bytes;
        while let Some(at) = find(rest, &inner.folder) {
            take(crc32c::crc32c(&rest[..at]).into());
            rest = &rest[at + inner.folder.len()..];
        }
        take(crc32c::crc32c(rest).into());
        inner.sum = sum;
    }

    /// Adds an event to the digest and to the text.
    pub(crate) fn record(&self, node: Node, what: fmt::Arguments<'_>) {
        let text = what.to_string();
        self.sum(&[u64::from(node.0)], text.as_bytes());
        self.keep(node, &text);
    }

    /// Adds a process's log line to the text only.
    pub(crate) fn log(&self, node: Node, text: &str) {
        self.keep(node, text);
    }

    pub(crate) fn readable(&self) -> bool {
        self.0.lock().lines.is_some()
    }

    fn keep(&self, node: Node, text: &str) {
        // Keeping the trace must not bring a process closer to its memory cap.
        let _charging = heap::charge(None);
        let mut inner = self.0.lock();
        let now = inner.now;
        let Some(lines) = &mut inner.lines else { return };
        if lines.len() == MAX_LINES {
            lines.pop_front();
        }
        let seconds = now / 1_000_000_000;
        let rest = now / 1_000_000 % 1000;
        lines.push_back(format!("{seconds:4}.{rest:03} {node:>7} {text}"));
    }

    /// Returns the digest and the number of events.
    #[must_use]
    pub(crate) fn digest(&self) -> (u64, u64) {
        let inner = self.0.lock();
        (inner.sum, inner.events)
    }

    /// The lines that were kept.
    #[must_use]
    pub(crate) fn lines(&self) -> Vec<String> {
        self.0.lock().lines.iter().flatten().cloned().collect()
    }
}

/// The position of `name` in `bytes`. Every packet is searched, and in a debug build a loop would
/// be slow.
#[allow(unsafe_code)]
fn find(bytes: &[u8], name: &[u8]) -> Option<usize> {
    if name.is_empty() || bytes.len() < name.len() {
        return None;
    }
    // SAFETY: each pointer is valid for its length.
    let found = unsafe {
        libc::memmem(bytes.as_ptr().cast(), bytes.len(), name.as_ptr().cast(), name.len())
    };
    (!found.is_null()).then(|| found.addr() - bytes.as_ptr().addr())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(folder: &str, text: &str) -> (u64, u64) {
        let trace = Trace::new(false);
        trace.ignore_folder(folder.as_bytes());
        trace.record(Node(1), format_args!("{text}"));
        trace.digest()
    }

    #[test]
    fn the_digest_depends_on_everything_but_the_folder() {
        let one = digest(".tmpA", "cannot read /.tmpA/1 or /.tmpA/2");
        assert_eq!(one, digest(".tmpB", "cannot read /.tmpB/1 or /.tmpB/2"));
        assert_ne!(one, digest(".tmpB", "cannot read /.tmpB/3 or /.tmpB/2"));
        assert_ne!(one, digest(".tmpB", "cannot read /.tmpB/1 or /.tmpB/3"));
    }
}
