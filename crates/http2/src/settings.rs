//! The configurable limits of a connection.

use std::time::Duration;

/// The configurable limits of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Maximum open streams; further ones are refused.
    pub max_concurrent_streams: u32,
    /// The bytes that a client may send on a stream before its handler reads them or
    /// [widens the window](crate::RequestBody::widen_window). `None` is the most, 1 MiB.
    pub stream_window: Option<u32>,
    /// Time limit for the client's preface and first SETTINGS frame.
    pub handshake_timeout: Duration,
    /// Time without input before the server pings the client; `None` disables pings.
    pub keepalive_interval: Option<Duration>,
    /// Time limit for any input after such a ping.
    pub keepalive_timeout: Duration,
    /// Minimum interval between pings from a client with open streams; `None` disables the limit.
    pub min_ping_interval: Option<Duration>,
}
