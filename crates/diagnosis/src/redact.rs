//! Removes from a diagnosis what its reader may not see: paths, addresses, clients and keys.

use wire::doctor::{Diagnosis, Finding, SubjectKind};

use crate::check::Check;
use crate::subject::Subject;

/// The findings that speak only of the store and its clients. Any other may quote an error of the
/// host's disk, database, archive or network.
const OF_THE_ACCOUNT: [Check; 15] = [
    Check::Stopping,
    Check::Quota,
    Check::History,
    Check::Corruption,
    Check::ClientAlarm,
    Check::PrefixGrowth,
    Check::LongRevisions,
    Check::Overload,
    Check::Logins,
    Check::Snapshots,
    Check::SlowReader,
    Check::SlowWatchers,
    Check::ClientCertificate,
    Check::LeaseLeak,
    Check::WatchLeak,
];

/// The diagnosis of an account for its clients, with general sentences about what is the host's.
#[must_use]
pub fn for_tenant(mut found: Diagnosis) -> Diagnosis {
    for finding in &mut found.findings {
        if !OF_THE_ACCOUNT.iter().any(|check| check.has_found(finding)) {
            let remedy = "The operator of the service sees the details and the remedy.".to_owned();
            *finding = Finding { remedy, ..general(finding.clone()) };
        }
    }
    found.findings.dedup();
    without_storage(found)
}

/// The same verdict, checks and figures, with general sentences in place of the member's own.
#[must_use]
pub fn redacted(mut found: Diagnosis) -> Diagnosis {
    let mut findings = Vec::new();
    for finding in found.findings.into_iter().map(general) {
        if !findings.contains(&finding) {
            findings.push(finding);
        }
    }
    found.findings = findings;

    for member in &mut found.members {
        member.client_urls.clear();
    }
    // The commands may name keys.
    if let Some(went_back) = found.summary.as_mut().and_then(|it| it.went_back.as_mut()) {
        went_back.undo.clear();
        went_back.finish.clear();
    }
    without_storage(found)
}

/// Removes the places and the errors of journal, archive, keys and peers.
fn without_storage(mut found: Diagnosis) -> Diagnosis {
    for member in &mut found.members {
        if !member.unreachable.is_empty() {
            "it does not answer".clone_into(&mut member.unreachable);
        }
    }

    if let Some(summary) = &mut found.summary {
        summary.encryption.clear();
        if let Some(journal) = &mut summary.journal {
            journal.place.clear();
            journal.details.clear();
        }
        if let Some(backup) = &mut summary.backup {
            backup.place.clear();
        }
    }
    found
}

fn general(mut finding: Finding) -> Finding {
    let public = [SubjectKind::Cluster, SubjectKind::Database, SubjectKind::Member];
    if !public.contains(&finding.subject_kind()) {
        Subject::Whole.assign_to(&mut finding);
    }
    Finding {
        problem: Check::of(&finding).map_or("", Check::state).to_owned(),
        remedy: "A user with the root role sees the details and the remedy.".to_owned(),
        ..finding
    }
}
