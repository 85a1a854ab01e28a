//! Examines a member, for `meridian status`, `meridian doctor`, the dashboard and `/metrics`.
//!
//! All four read the member's one [`Examiner`] and rate its findings with [`Verdict::of`], so they
//! cannot disagree. Begin with `examiner.rs`. It collects facts (`facts.rs`) and changes nothing.
//! `rules/` turns the facts into findings without I/O, so its tests make up the facts. `check.rs`
//! lists all that can be found, in a service too, whose rules are in the crate `admin`.
//!
//! The two commands run an [`Examination`], which asks the members and adds what only shows from
//! outside.

mod archive_metrics;
mod asker;
mod cached;
mod check;
mod clock;
mod distance;
mod endpoints;
mod examination;
mod examiner;
mod facts;
mod findings;
mod gather;
mod json;
mod metrics;
mod peers;
mod recent;
mod redact;
mod report;
mod rules;
mod subject;
mod summary;
mod verdict;
mod visitors;
mod went_back;

pub use archive_metrics::expose_archive;
pub use asker::Asker;
use boxed::boxed;
pub use cached::{Cached, Reading};
pub use check::{Check, ReferenceRow};
pub use clock::now_ms;
use config::Config;
pub use distance::is_spread;
pub use endpoints::{Attempt, Pages, Product, Scope};
pub use examination::Examination;
pub use examiner::{Examiner, Surroundings};
pub use facts::Database;
pub use findings::{Findings, Owner};
pub use gather::{
    Inspect, Running, TIMEOUT as INSPECTION_TIMEOUT, certificate, journal_certificates,
    listener_certificates,
};
pub use json::{DetailJson, JobJson, WentBackJson};
pub use metrics::{expose, expose_place, expose_while_starting};
pub use peers::{Answer, ArchiveProgress, JobProgress, Peers, Position};
pub use redact::{for_tenant, redacted};
pub use report::Report;
pub use rules::{
    Expiry, check_certificate, check_client_certificate, check_possible_loss, latency, period,
};
pub use subject::{Subject, complete_subject, member_of};
pub use verdict::{Verdict, severity_name};
pub use visitors::{Visitors, presented};
pub use went_back::last_way_back;
use wire::doctor::Finding;

/// Examines the files and the database that `config` names, without a running member. Takes ten
/// seconds at most.
#[boxed]
pub async fn examine_settings(config: &Config, inspect: Inspect) -> Vec<Finding> {
    rules::evaluate(&gather::without_member(config, inspect).await)
}
