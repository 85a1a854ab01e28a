//! States once what several hosts or accounts have in common.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use diagnosis::{Check, Subject};
use wire::doctor::Finding;

/// Up to this many different findings of one check about accounts are shown one by one.
const MAX_SINGLE: usize = 3;
/// A subject names this many hosts or accounts, and counts the rest.
const MAX_NAMED: usize = 3;

/// Returns the findings for people, the most urgent first. Each of `findings` has one owner at
/// most, and its subject is only a part of that owner, such as a file of a host.
pub(super) fn merge(findings: Vec<Finding>) -> Vec<Finding> {
    let mut kinds: BTreeMap<_, Vec<Finding>> = BTreeMap::new();
    for finding in findings {
        let kind = (Reverse(finding.severity()), finding.caused_by_tenant, finding.check.clone());
        kinds.entry(kind).or_default().push(finding);
    }

    let mut merged: Vec<Finding> = kinds.into_values().flat_map(merge_kind).collect();
    for finding in &mut merged {
        for names in [&mut finding.hosts, &mut finding.accounts] {
            names.sort();
            names.dedup();
        }
        finding.subject = subject(finding);
    }
    merged
}

/// Merges findings that have the same check and severity.
fn merge_kind(findings: Vec<Finding>) -> Vec<Finding> {
    let mut alike: BTreeMap<_, Finding> = BTreeMap::new();
    for finding in findings {
        let Finding { subject: part, problem, remedy, .. } = &finding;
        // All have the one database, and each host reports what is the whole service's. Their
        // words differ only in a duration or a figure, so those of the first stand for all.
        let is_shared = Check::Database.has_found(&finding)
            || (finding.hosts.is_empty() && finding.accounts.is_empty());
        let words = (!is_shared).then(|| (problem.clone(), remedy.clone()));
        alike
            .entry((part.clone(), words))
            .and_modify(|first| absorb(first, &finding))
            .or_insert(finding);
    }

    let (mut merged, mut of_accounts): (Vec<_>, Vec<_>) = alike
        .into_values()
        .partition(|finding| finding.accounts.is_empty() || !finding.hosts.is_empty());
    of_accounts.sort_by(|one, other| one.accounts.first().cmp(&other.accounts.first()));
    let first_account = of_accounts.first().map(|first| &first.accounts);
    let is_one_account = of_accounts.iter().all(|it| Some(&it.accounts) == first_account);
    if of_accounts.len() <= MAX_SINGLE || is_one_account {
        merged.extend(of_accounts);
    } else {
        merged.push(by_example(&of_accounts));
    }
    merged
}

fn absorb(finding: &mut Finding, other: &Finding) {
    finding.hosts.extend(other.hosts.iter().cloned());
    finding.accounts.extend(other.accounts.iter().cloned());
}

/// One finding for many accounts whose figures or reasons differ.
fn by_example(findings: &[Finding]) -> Finding {
    let first = &findings[0];
    let example = Finding { accounts: vec![first.accounts[0].clone()], ..first.clone() };
    let mut all = Finding {
        problem: format!("For example, {}: {}", subject(&example), first.problem),
        remedy: format!("{} `meridian doctor --account NAME` shows each.", first.remedy),
        ..first.clone()
    };

    Subject::Whole.assign_to(&mut all);
    for finding in &findings[1..] {
        absorb(&mut all, finding);
    }
    all
}

/// Such as "--cert-file on host h1", or "hosts h1, h2 and 300 accounts".
fn subject(Finding { subject: part, hosts, accounts, .. }: &Finding) -> String {
    let owners = match (hosts.is_empty(), accounts.is_empty()) {
        (true, true) => return part.clone(),
        (false, true) => named("host", hosts),
        (true, false) => named("account", accounts),
        (false, false) => format!("{} and {}", named("host", hosts), named("account", accounts)),
    };
    match (part.is_empty(), hosts.is_empty()) {
        (true, _) => owners,
        (false, true) => format!("{part} of {owners}"),
        (false, false) => format!("{part} on {owners}"),
    }
}

fn named(noun: &str, names: &[String]) -> String {
    match names {
        [name] => format!("{noun} {name}"),
        _ if names.len() <= MAX_NAMED => format!("{noun}s {}", names.join(", ")),
        _ => format!("{} {noun}s ({}, …)", names.len(), names[..MAX_NAMED].join(", ")),
    }
}
