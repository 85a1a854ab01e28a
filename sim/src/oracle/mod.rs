//! Checks a recorded history: linearizability, the guarantees of watches and leases, compaction and
//! the agreement of members. A pure function from a history to findings.
//!
//! Every etcd response carries a revision, so no search for a linearization is needed. Each write
//! claims a revision and each read names the state that it saw; the oracle checks that these claims
//! are true, distinct and consistent with real time. `tests/exact.rs` does search, on small
//! histories, to show that both methods agree.

mod compaction;
mod context;
mod effect;
mod finding;
pub mod history;
mod leases;
mod matching;
mod members;
pub(crate) mod progress;
mod reads;
mod show;
mod timeline;
mod visibility;
mod watches;
mod writes;

#[cfg(test)]
mod tests;

use compaction::Compactions;
use context::Context;
use finding::Findings;
pub use finding::{Finding, invariant};
use history::{GroundTruth, History};
use leases::Leases;
use timeline::Timeline;
use visibility::Visibility;

/// Returns all violations in a history.
#[must_use]
pub fn check(history: &History, truth: &GroundTruth) -> Vec<Finding> {
    let mut findings = Findings::default();
    let timeline = Timeline::build(truth, &mut findings);
    let visibility = Visibility::of(history);
    let compactions = Compactions::of(history);
    let leases = Leases::of(history);
    let context = Context {
        history,
        truth,
        timeline: &timeline,
        visibility: &visibility,
        compactions: &compactions,
    };
    visibility.check(history, &timeline, &mut findings);
    compactions.check(history, &visibility, &mut findings);
    reads::check(&context, &mut findings);
    let ends = writes::check(&context, &leases, &mut findings);
    leases::check(&context, &leases, &ends, &mut findings);
    watches::check(&context, &mut findings);
    members::check(history, truth, &mut findings);
    findings.into_list()
}
