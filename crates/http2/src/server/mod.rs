//! Runs a connection and the handlers of its requests in one task.

mod calls;
mod driver;
mod keepalive;
mod mailbox;
mod queue;
mod request;
mod response;
mod turns;

pub use driver::serve;
pub use request::{Arrival, Canceled, RequestBody};
pub use response::{Body, Part, Response};
