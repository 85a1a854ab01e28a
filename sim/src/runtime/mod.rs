//! What makes a run repeatable, and records it: time, randomness, tasks, threads, the allocator
//! and the trace.

pub(crate) mod capture;
pub(crate) mod counts;
pub(crate) mod entropy;
pub(crate) mod folder;
pub(crate) mod heap;
pub(crate) mod host;
pub(crate) mod node;
pub(crate) mod rng;
pub(crate) mod time;
pub(crate) mod trace;
pub(crate) mod turns;
