//! Fits the findings of a member to an account, which has a document instead of flags.

use wire::doctor::Finding;

use crate::check::Check;

/// What the host reports once for all of its accounts, or mends by itself: it adds and retires an
/// account's members.
const LEFT_TO_THE_HOST: [Check; 6] = [
    Check::Backup,
    Check::NotExamined,
    Check::Unstarted,
    Check::Learner,
    Check::Versions,
    Check::UnnamedRegion,
];

pub(super) fn adapt(findings: &mut Vec<Finding>) {
    findings.retain(|finding| !LEFT_TO_THE_HOST.iter().any(|check| check.has_found(finding)));
    for finding in findings {
        if let Some(remedy) = Check::of(finding).and_then(remedy) {
            remedy.clone_into(&mut finding.remedy);
        }
    }
}

/// `None` where the rule's own remedy is right for an account too.
const fn remedy(check: Check) -> Option<&'static str> {
    Some(match check {
        Check::History => {
            "Shorten `retention.history` in the account's document, or discard the history with \
             `etcdctl compact`."
        }
        Check::Stopping => "If the account is moving or restarting, wait. The host's log says why.",
        Check::Leader | Check::Read | Check::Lag => {
            "If this lasts, check the journal's storage, the network between the hosts, and the \
             host's log."
        }
        Check::OnlyObservers | Check::FarLeader => {
            "Check that the account runs on a host without --observer near the database: `meridian \
             account show NAME` lists its hosts."
        }
        Check::LostEntries => {
            "If the database that has these entries cannot be recovered, run `meridian account \
             restore NAME`."
        }
        Check::Corruption => {
            "The host's log has the details. `meridian account branch` copies the account from its \
             archive, as it was at an earlier time."
        }
        Check::ArchiveLag | Check::ArchiveProof => {
            "Check the hosts' --archive. The host logs the error, and tries again by itself."
        }
        Check::Rotation => "It goes on by itself, and the host keeps the account loaded for that.",
        _ => return None,
    })
}
