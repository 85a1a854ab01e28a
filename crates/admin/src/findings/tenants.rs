//! Tells what a tenant causes from what the operator must mend.
//!
//! A tenant can fill its quota or let its certificate expire whenever it likes. Such a finding has
//! its full severity in the diagnosis of its account, and is a notice in that of the service. So
//! it changes neither the service's verdict nor the series on which the operator is paged.

use diagnosis::Check;
use wire::doctor::Finding;

use super::capacity::is_at_its_limit;
use super::observation::Loaded;

/// True if the account's own data or clients cause this finding of its `member`. A check that is
/// not listed is the operator's, so that a new one cannot go unheard.
pub(super) fn is_caused_by_tenant(finding: &Finding, member: &Loaded) -> bool {
    match Check::of(finding) {
        // The other causes are a full host, and a slow or a full disk.
        Some(Check::Memory) => is_at_its_limit(member),
        // A full disk has the finding `writes` too, and a slow journal `latency` or `stalled`.
        Some(
            Check::Quota
            | Check::History
            | Check::ClientAlarm
            | Check::Import
            | Check::PrefixGrowth
            | Check::LongRevisions
            | Check::Overload
            | Check::Logins
            | Check::Snapshots
            | Check::SlowReader
            | Check::RequestMemory
            | Check::SlowWatchers
            | Check::ClientCertificate
            | Check::LeaseLeak
            | Check::WatchLeak,
        ) => true,
        _ => false,
    }
}
