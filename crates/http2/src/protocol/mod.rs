//! The protocol as a state machine, without I/O or a clock.

mod connection;
pub(crate) mod frame;
mod output;
mod pings;
pub(crate) mod probes;
mod streams;
mod window;

pub(crate) use connection::Connection;
pub(crate) use streams::{Blocked, Event, Key, Streams};
