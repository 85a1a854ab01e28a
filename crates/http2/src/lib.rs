//! An HTTP/2 server (RFC 9113) for many small calls, without push and priorities (ADR 0001).
//!
//! `protocol` turns bytes into events and responses into bytes; it has no I/O and no clock.
//! `server` drives it. One task per connection reads a batch of frames, polls the handlers of all
//! streams, and sends their responses in one write.

mod error;
mod fields;
mod head;
mod hpack;
mod protocol;
mod server;
mod settings;
#[cfg(test)]
mod tests;

pub use error::{Error, ErrorCode, Violation};
pub use fields::{Fields, Headers};
pub use head::Head;
pub use server::{Arrival, Body, Canceled, Part, RequestBody, Response, serve};
pub use settings::Settings;
