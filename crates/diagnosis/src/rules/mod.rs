//! Turns facts into findings. No I/O and no clock.

mod cosmos;
mod damage;
mod files;
mod format;
mod growth;
mod postgres;
mod runtime;

pub use files::check_certificate;
use wire::doctor::Finding;
use wire::doctor::Severity::{Critical, Notice};

use super::facts::{Facts, Journal};
use super::findings::Findings;

pub(super) fn evaluate(facts: &Facts) -> Vec<Finding> {
    let mut out = Findings::default();
    let member = format!("member {}", facts.name);
    check_journal(facts, out.about(&member));
    check_settings(facts, out.about(&member));
    files::check_disk(facts, out.about(&member));
    for certificate in &facts.certificates {
        check_certificate(certificate, &member, facts.now, &mut out);
    }
    if let Some(runtime) = &facts.runtime {
        runtime::check_member(runtime, &facts.journal, out.about(&member));
        damage::check(&runtime.status.damage, &facts.journal, out.about(&member));
        runtime::check_store(runtime, out.about("cluster"));
        growth::check(&runtime.usage, &mut out);
    }
    out.all
}

fn check_journal(facts: &Facts, out: &mut Findings) {
    match &facts.journal {
        Journal::Postgres(found) => postgres::check(found, out),
        Journal::Cosmos(found) => cosmos::check(found, out),
        Journal::StoreError(why) => {
            out.add(Critical, "database", format!("The database cannot be used: {why}"), "");
        }
        Journal::Bucket if facts.runtime.is_none() => out.add(
            Notice,
            "not-examined",
            "The bucket was not examined, because its test writes to it.",
            "Start the member; it runs that test first.",
        ),
        Journal::File | Journal::Bucket => {}
    }
}

fn check_settings(facts: &Facts, out: &mut Findings) {
    if facts.unsafe_no_fsync && matches!(facts.journal, Journal::File) {
        let problem = "Writes are not synced, so a power failure loses acknowledged data.";
        out.add(Critical, "durability", problem, "Restart without --unsafe-no-fsync.");
    }
    if !facts.has_archive {
        let remedy = "Start with --archive=URL, or schedule `etcdctl snapshot save FILE`.";
        out.add(Notice, "backup", "No continuous backup is configured.", remedy);
    }
}

#[cfg(test)]
mod tests;
