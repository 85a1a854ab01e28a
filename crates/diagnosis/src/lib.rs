//! Examines one member for `meridian doctor` and the dashboard.
//!
//! Begin with [`examine`]. `gather.rs` does all I/O, changes nothing and returns facts
//! (`facts.rs`). `rules/` turns the facts into findings without I/O, so its tests make up the
//! facts.

mod facts;
mod findings;
mod gather;
mod rules;

use config::Config;
pub use findings::Findings;
pub use gather::{Running, certificate, now_ms};
pub use rules::check_certificate;
use wire::doctor::Finding;

/// Examines the files and the database that `config` names, and the member itself if it runs in
/// this process. Takes about ten seconds at most.
pub async fn examine(config: &Config, running: Option<Running<'_>>) -> Vec<Finding> {
    rules::evaluate(&gather::gather(config, running).await)
}
