//! The handlers that show the backends of a service, and move it to another.

mod handlers;
pub mod model;

pub(crate) use self::handlers::{adopt, list, of_host, prepare, relocate};
