//! Observability: metrics, logs, traces, CPU profiles and systemd notification.

pub mod archive;
pub mod encryption;
pub mod exposition;
pub mod histogram;
pub mod jobs;
pub mod journal;
mod journald;
pub mod logs;
mod method;
pub mod metrics;
pub mod peers;
pub mod process;
pub mod profile;
pub mod request;
pub mod rotation;
pub mod spans;
pub mod store;
pub mod supervisor;
mod timestamp;
pub mod usage;
