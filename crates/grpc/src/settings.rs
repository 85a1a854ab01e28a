//! The limits and protocols of a connection.

use std::time::Duration;

/// Limits of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The largest message, in bytes; a larger one is rejected before it is read.
    pub max_message: usize,
    /// Maximum open HTTP/2 streams.
    pub max_concurrent_streams: u32,
    /// Idle time before the server pings the client; `None` disables pings.
    pub keepalive_interval: Option<Duration>,
    /// Time limit for the acknowledgement of a ping.
    pub keepalive_timeout: Duration,
    /// Minimum interval between pings from a client with open calls; `None` disables the limit.
    pub min_ping_interval: Option<Duration>,
    /// Time limit for the first bytes of a connection, and for each HTTP/1 request header.
    pub header_timeout: Duration,
    /// Serve HTTP/1.
    pub http1: bool,
    /// Serve HTTP/2.
    pub http2: bool,
    /// Serve gRPC. If false, every request goes to the HTTP handler.
    pub grpc: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_message: 2 << 20,
            max_concurrent_streams: u32::MAX,
            keepalive_interval: Some(Duration::from_secs(2 * 3600)),
            keepalive_timeout: Duration::from_secs(20),
            min_ping_interval: Some(Duration::from_secs(5)),
            header_timeout: Duration::from_secs(60),
            http1: true,
            http2: true,
            grpc: true,
        }
    }
}
