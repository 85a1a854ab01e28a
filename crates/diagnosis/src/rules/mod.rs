//! Turns facts into findings. No I/O and no clock.
//!
//! A cause is reported once. Where one state brings others about, the rules for those do not run.

mod account;
mod archive;
mod clients;
mod damage;
mod encryption;
pub(crate) mod endpoints;
mod files;
mod format;
mod growth;
mod journal;
mod loss;
mod members;
mod regions;
mod store;

use std::cmp::Reverse;

pub use clients::check_client_certificate;
pub use files::{Expiry, check_certificate};
pub use format::{latency, period};
pub use loss::check_possible_loss;
use wire::doctor::Finding;

pub(super) use self::journal::{SLOW_READ, has_problem};
use super::facts::{Facts, Runtime, Settings};
use super::findings::Findings;
use super::subject::Subject;

/// Returns the findings, the most urgent first.
pub(super) fn evaluate(facts: &Facts) -> Vec<Finding> {
    let mut out = Findings::default();
    let member = Subject::Member(facts.name.clone());
    journal::check_storage(facts, &member, &mut out);
    files::check(facts, &member, &mut out);
    out.all.extend(facts.shown.as_deref().into_iter().flatten().cloned());
    archive::check_settings(facts, out.about(&member));
    if let Some(runtime) = &facts.runtime {
        check_running(facts, runtime, &member, &mut out);
    }
    if facts.settings.is_account() {
        account::adapt(&mut out.all);
    }

    out.all.sort_by_key(|finding| Reverse(finding.severity));
    out.all
}

fn check_running(facts: &Facts, runtime: &Runtime, member: &Subject, out: &mut Findings) {
    store::check_member(runtime, out.about(member));
    journal::check_creation(&facts.settings, out.about(member));
    damage::check(&runtime.status.damage, facts.settings.backend, out.about(member));
    damage::check_awaited(runtime.status.values.awaited, out.about(member));
    store::check(&facts.settings, runtime, out.about(&Subject::Cluster));
    if let Some(loss) = &runtime.status.possible_loss {
        let Settings { account, archive, .. } = &facts.settings;
        check_possible_loss(loss, account.as_deref(), archive.is_some(), facts.now, out);
    }
    members::check(&facts.settings, runtime, out);
    clients::check(runtime, member, facts.now, out);
    growth::check(&runtime.usage, out);

    // A member without its journal soon has no leader. Its reads and writes wait and pile up, and
    // its archiver and its key rotation fail. None of that would tell the operator anything more.
    if runtime.outage.is_some() || runtime.diverged.is_some() || runtime.is_stopping {
        return;
    }
    members::check_leader(runtime, out.about(member));
    regions::check(runtime, out);
    clients::check_limits(runtime, out.about(member));
    journal::check_requests(runtime, facts.settings.backend, out.about(member));
    store::check_checkpoint(runtime, out.about(member));
    // A rotation writes to the journal, so on a full one it fails with the right keys too.
    if !runtime.status.journal_is_full {
        encryption::check(runtime, out.about(member));
    }
    archive::check(&facts.settings, runtime, member, out);
}

#[cfg(test)]
mod tests;
