//! What a member tells its operator: metrics, logs, traces and CPU profiles.
//!
//! * **Metrics.** Begin with [`metrics`], which counts calls and owns the other recorded numbers:
//!   those of the [`store`] and of [`peers`]. [`gauges`] are read from the engine at each scrape.
//!   [`exposition`] writes them in Prometheus' format. Every series that begins with `meridian_` is
//!   declared in [`series`], whichever crate writes it.
//! * **Logs.** [`logs`] formats lines as etcd does, [`rotation`] rotates their files, and
//!   [`request`] describes a slow request.
//! * **Traces and profiles** are in [`spans`] and [`profile`].
//! * [`usage`], [`jobs`], [`limits`] and [`connections`] keep the figures that `meridian doctor`
//!   and the dashboard show. The charts are made of [`latencies`], sampled while there is
//!   [`activity`].
//! * [`supervisor`] tells systemd that the member is ready.

pub mod activity;
pub mod connections;
pub mod encryption;
pub mod exposition;
pub mod gauges;
pub mod jobs;
pub mod journal;
mod journald;
pub mod latencies;
pub mod limits;
pub mod logs;
mod method;
pub mod metrics;
pub mod peers;
pub mod process;
pub mod profile;
pub mod progress;
pub mod request;
pub mod rotation;
pub mod series;
pub mod spans;
pub mod store;
pub mod supervisor;
mod timestamp;
pub mod usage;
pub mod writable;
