//! A running member: puts journal, engine, services and listeners together, runs them and stops
//! them. [`member::Member`] is the same for the program and for the simulator.

pub mod announce;
pub mod archive;
pub mod backends;
pub mod descriptors;
pub mod etcd_log;
pub mod hosted;
pub mod http;
pub mod keys;
pub mod member;
mod move_error;
pub mod recover;
pub mod resolver;
pub mod restore;
pub mod serve;
pub mod start;
mod start_error;
