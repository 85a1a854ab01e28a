//! All that can be wrong with a service beside what its members find. The test below generates
//! the tables of `docs/reference/findings.md` from both lists.

#[cfg(test)]
use diagnosis::ReferenceRow;

/// Declares [`Check`]. Below the heading of its table in the manual, each has a variant, its name,
/// the state that it stands for, and the manual's remedy.
macro_rules! checks {
    ($([$section:literal] $($variant:ident $name:literal $state:literal $remedy:literal)*)*) => {
        /// The kind of a finding about a service.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Check {
            $($(#[doc = $state] $variant,)*)*
        }

        impl Check {
            /// All checks, as the manual lists them.
            #[cfg(test)]
            const REFERENCE: &[ReferenceRow] = &[$($(
                ReferenceRow { section: $section, name: $name, state: $state, remedy: $remedy },
            )*)*];
        }

        impl AsRef<str> for Check {
            fn as_ref(&self) -> &str {
                match self {
                    $($(Self::$variant => $name,)*)*
                }
            }
        }
    };
}

checks! {
    ["Hosts"]
    HostSilent "host-silent"
        "A host that counts as running does not answer."
        "Start or restart it, and check the network to its peer URL."
    HostDown "host-down"
        "A host has stopped or cannot serve, and the others have its accounts."
        "Fix its connection to the database or its disk, if the finding names one. Otherwise start \
         it, or run `meridian host forget` if it is gone for good."
    HostSuspected "host-suspected"
        "A host answers, but another cannot reach it."
        "Check its processor load, and the network between the hosts."
    HostDrained "host-drained"
        "A host is drained, so it gets no accounts while another can."
        "Wait while the finding names accounts that it still runs. Then stop it, or run `meridian \
         host undrain`."
    HostMemory "host-memory"
        "The accounts of a host have claimed most of its memory."
        "Add a host, or raise `--memory-limit`."
    FailoverMemory "failover-memory"
        "The other hosts would have no room for all accounts of a host that is lost."
        "Add a host, or raise `--memory-limit`."
    UnreservedMemory "unreserved-memory"
        "A host has no room to reserve the `memory` that an account declares."
        "Lower it, add a host, or raise `--memory-limit`."
    HostVersions "host-versions"
        "The hosts run different versions."
        "Finish the upgrade."
    HostKeys "host-keys"
        "Only some of the hosts have an encryption key."
        "Start every host with the same `--encryption-config`."
    HostArchives "host-archives"
        "The hosts do not write to the same archive."
        "Start every host with the same `--archive`."
    BackendOutage "backend-outage"
        "One of several backends does not answer a host, or has gone back to an earlier state, so \
         its accounts wait."
        "Start the database, or fix what the error names. The accounts go on by themselves. If \
         the later state is gone for good, restart the host and restore the accounts."
    MoveHeldUp "move-held-up"
        "A host cannot take an account or the catalogue to another backend."
        "Fix what the finding names. The host tries again by itself."

    ["The catalogue"]
    OldCatalogue "old-catalogue"
        "The diagnosis rests on a catalogue that may be out of date."
        "Fix the other findings, and ask again."
    UnreadableRecord "unreadable-record"
        "A record of the catalogue cannot be read."
        "Upgrade the host if a newer release has written the record."
    OldKey "old-key"
        "The service has a key that it does not write with."
        "Keep it while the finding says that it is needed. Once it may be destroyed, remove it \
         from `--encryption-config` on every host."

    ["Accounts"]
    NoHost "no-host"
        "No host is up in the regions of an account."
        "Bring a host there back, start a new one with such a `--region`, or change `regions`."
    EmptyRegion "empty-region"
        "One of the regions of an account has no host for it."
        "Start or undrain a host with that `--region`, or remove the region from `regions`."
    NoLeadingHost "no-leading-host"
        "All hosts of an account are observers, so it cannot write."
        "Start a host without `--observer` in one of its regions, or add the region of such a host."
    FarFromJournal "far-from-journal"
        "An account runs only far from the journal."
        "Add the region of the database to its `regions`, if it may run there."
    FewCopies "few-copies"
        "An account has fewer copies than it declares."
        "Start or undrain a host, or lower `copies`."
    AccountFailed "account-failed"
        "An account has stopped, could not be loaded, or has no store."
        "If its journal is lost or damaged, run [`meridian account restore \
         NAME`](../service/accounts.md#restore-an-account). Otherwise fix what the reason names; \
         the host tries again when a client connects."
    AccountWaiting "account-waiting"
        "An account fits on no host, or is suspected of having ended hosts."
        "Add a host or raise `--memory-limit`, or read the logs of the hosts that have crashed. It \
         is loaded without a command."
    ClientMemory "client-memory"
        "The connections and streams of an account fill their budget."
        "Find the client that leaks them, or raise [`memory`](hosts.md#memory)."
    ErasureStuck "erasure-stuck"
        "The erasure of an account fails, or is slow."
        "Fix what the reason names, such as an archive that is unavailable. The host goes on by \
         itself."
    Interrupted "interrupted"
        "A restore, a branch or a rollback of some keys was interrupted."
        "Run the command that the finding gives."
    UpkeepFailed "upkeep-failed"
        "An account could not be backed up, tested or encrypted."
        "Fix what the reason names. The host tries again within an hour."
    JobOverdue "job-overdue"
        "A host is [late](hosts.md#jobs) with a survey, an expiry or a step towards an erasure."
        "Check that it reaches its archive and its backends."
    AccountThrottled "account-throttled"
        "The requests of an account have been delayed for five minutes, or it writes too much."
        "Raise its [`throughput` or `quota`](../service/hosts.md#fairness), add a host, or slow \
         its clients."
    TrustedCertificate "trusted-certificate"
        "A certificate or a CA in the document of an account expires soon."
        "Add its successor to `clients`, move the clients to that, and remove the old one."
    RefusedCertificate "refused-certificate"
        "A client of an account is refused, because its certificate has expired or was revoked."
        "Give the client a new certificate, if it should have access."
    RefusedConnections "refused-connections"
        "A client of an account is refused, because the account has too many connections."
        "Find the client that leaks connections, or raise its `memory` or the host's limit on open \
         files."
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    /// Replaces the table that follows the heading of `rows`, and keeps the text below it.
    fn replace_table(page: &mut String, rows: &[ReferenceRow]) {
        let mut table = "| check | state | remedy |\n|---|---|---|".to_owned();
        for ReferenceRow { name, state, remedy, .. } in rows {
            table += &format!("\n| `{name}` | {state} | {remedy} |");
        }

        let heading = format!("\n### {}\n\n", rows[0].section);
        let start = page.find(&heading).expect(&heading) + heading.len();
        let length = page[start..].find("\n\n").expect("the end of the table");
        page.replace_range(start..start + length, &table);
    }

    #[test]
    fn findings_md_matches_the_checks() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/findings.md");
        let current = fs::read_to_string(&path).unwrap();

        let mut page = current.clone();
        let rows = [diagnosis::Check::REFERENCE, Check::REFERENCE].concat();
        for section in rows.chunk_by(|one, next| one.section == next.section) {
            replace_table(&mut page, section);
        }

        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, page).unwrap();
        } else {
            assert!(current == page, "the page is old: UPDATE=1 cargo test -p admin findings_md");
        }
    }

    #[test]
    fn no_check_has_the_name_of_a_members_check() {
        for ReferenceRow { name, .. } in Check::REFERENCE {
            assert!(diagnosis::Check::named(name).is_none(), "a member has {name} too");
        }
    }
}
