//! A real server on a simulated machine, as the member of a cluster or on its own.

pub(crate) mod machine;
pub(crate) mod memory_limit;
mod movable;
pub(crate) mod server;
pub(crate) mod single;
pub(crate) mod spawner;
pub(crate) mod tap;
