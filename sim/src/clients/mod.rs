//! The clients. They call the members over gRPC, and record for the oracle what they are told.

pub(crate) mod calls;
pub(crate) mod client;
pub(crate) mod filler;
pub(crate) mod full_disk;
pub(crate) mod memory_cap;
pub(crate) mod prober;
pub(crate) mod stalled_reader;
pub(crate) mod stranger;
pub(crate) mod watcher;
pub(crate) mod workload;
