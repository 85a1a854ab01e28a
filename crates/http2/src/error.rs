//! The reasons for which a stream or a connection ends.

use std::io;

/// The error codes that this server sends (RFC 9113 §7).
#[allow(missing_docs)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorCode {
    NoError = 0,
    Protocol = 1,
    FlowControl = 3,
    StreamClosed = 5,
    FrameSize = 6,
    RefusedStream = 7,
    Compression = 9,
    EnhanceYourCalm = 11,
}

impl ErrorCode {
    pub(crate) const fn because(self, reason: &'static str) -> Violation {
        Violation { code: self, reason }
    }
}

/// A connection error: the client broke a rule or a limit. It is reported in a GOAWAY frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The frame's error code.
    pub code: ErrorCode,
    /// The frame's debug data.
    pub reason: &'static str,
}

/// The reason a connection ended abnormally.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server closed the connection with GOAWAY.
    #[error("{} ({:?})", .0.reason, .0.code)]
    Violation(Violation),
    /// The client did not complete the handshake or answer a ping in time.
    #[error("timed out waiting for the client")]
    Timeout,
    /// A read or a write failed.
    #[error("{0}")]
    Io(io::Error),
}

impl From<Violation> for Error {
    fn from(violation: Violation) -> Self {
        Self::Violation(violation)
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}
