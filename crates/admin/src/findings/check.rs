//! All that can be wrong with a service beside what its members find. `docs/reference/findings.md`
//! has the same list.

/// Declares [`Check`] from lines of a variant, its name and the state that it stands for.
macro_rules! checks {
    ($($variant:ident $name:literal $state:literal)*) => {
        /// The kind of a finding about a service.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Check {
            $(#[doc = $state] $variant,)*
        }

        impl Check {
            /// The name and the state of each check.
            #[cfg(test)]
            const ALL: &[(&str, &str)] = &[$(($name, $state),)*];
        }

        impl AsRef<str> for Check {
            fn as_ref(&self) -> &str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

checks! {
    // Hosts.
    HostSilent "host-silent" "A host that counts as running does not answer."
    HostDown "host-down" "A host has stopped or cannot serve, and the others have its accounts."
    HostSuspected "host-suspected" "A host answers, but another cannot reach it."
    HostDrained "host-drained" "A host is drained, so it gets no accounts while another can."
    HostMemory "host-memory" "The accounts of a host have claimed most of its memory."
    FailoverMemory "failover-memory"
        "The other hosts would have no room for all accounts of a host that is lost."
    HostVersions "host-versions" "The hosts run different versions."
    HostKeys "host-keys" "Only some of the hosts have an encryption key."
    HostArchives "host-archives" "The hosts do not write to the same archive."

    // The catalogue.
    OldCatalogue "old-catalogue" "The diagnosis rests on a catalogue that may be out of date."
    UnreadableRecord "unreadable-record" "A record of the catalogue cannot be read."
    OldKey "old-key" "The service has a key that it does not write with."

    // Accounts.
    NoHost "no-host" "No host runs in the regions of an account."
    EmptyRegion "empty-region" "One of the regions of an account has no host for it."
    NoLeadingHost "no-leading-host" "All hosts of an account are observers, so it cannot write."
    FarFromJournal "far-from-journal" "An account runs only far from the journal."
    FewCopies "few-copies" "An account has fewer copies than it declares."
    AccountFailed "account-failed" "An account has stopped, could not be loaded, or has no store."
    AccountWaiting "account-waiting"
        "An account fits on no host, or is suspected of having ended hosts."
    ClientMemory "client-memory" "The connections and streams of an account fill their budget."
    ErasureStuck "erasure-stuck" "The erasure of an account fails, or is slow."
    Interrupted "interrupted" "A restore, a branch or a rollback of some keys was interrupted."
    UpkeepFailed "upkeep-failed" "An account could not be backed up, tested or encrypted."
    AccountThrottled "account-throttled"
        "The requests of an account have been delayed for five minutes, or it writes too much."
    TrustedCertificate "trusted-certificate"
        "A certificate or a CA in the document of an account expires soon."
    RefusedCertificate "refused-certificate"
        "A client of an account is refused, because its certificate has expired or was revoked."
    RefusedConnections "refused-connections"
        "A client of an account is refused, because the account has too many connections."
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_check_with_its_state_and_a_remedy() {
        let page = include_str!("../../../../docs/reference/findings.md");
        let (_, section) = page.split_once("\n## Findings of a service\n").unwrap();
        let section = section.split("\n## ").next().unwrap();

        let rows = section.lines().filter_map(|line| line.strip_prefix("| `"));
        let listed: Vec<_> = rows
            .map(|row| {
                let (name, rest) = row.split_once("` | ").unwrap();
                let (state, remedy) = rest.split_once(" | ").unwrap();
                assert!(remedy.ends_with(". |"), "{name} needs a remedy");
                assert!(diagnosis::Check::named(name).is_none(), "a member has {name} too");
                (name, state)
            })
            .collect();
        assert_eq!(listed, Check::ALL);
    }
}
