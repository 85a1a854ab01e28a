//! A diagnosis as metrics. Anybody may read those, so findings have no subjects and no texts.

use std::collections::BTreeMap;

use observe::exposition::Exposition;
use observe::exposition::Type::Gauge;
use wire::doctor::{Diagnosis, Finding, Severity};

use crate::check::Check;
use crate::findings::Findings;
use crate::verdict::{Verdict, severity_name};

/// Writes the verdict, and the number of findings by check and severity.
pub fn expose(findings: &[Finding], out: &mut Exposition) {
    let help = "The member's verdict: 0 is healthy, 1 warning and 2 critical.";
    out.single("meridian_verdict", Gauge, help, Verdict::of(findings) as u8);

    let mut counts = BTreeMap::<_, u64>::new();
    for finding in findings {
        *counts.entry((finding.check.as_str(), finding.severity())).or_default() += 1;
    }
    let name = "meridian_findings";
    out.head(name, Gauge, "The problems that the member finds; `meridian doctor` describes them.");
    for ((check, severity), count) in counts {
        out.value(name, &[("check", check), ("severity", severity_name(severity))], count);
    }
}

/// Writes where the examined member is. A figure that has not been measured has no series.
pub fn expose_place(found: &Diagnosis, out: &mut Exposition) {
    let Some(own) = found.members.iter().find(|it| it.id == found.member_id) else { return };
    if !own.region.is_empty() {
        let name = "meridian_member_region";
        out.head(name, Gauge, "1 for the --region of this member.");
        out.value(name, &[("region", &own.region)], 1);
    }

    let Some(standing) = &own.standing else { return };
    let help = "1 if this member runs with --observer.";
    out.single("meridian_member_is_observer", Gauge, help, u8::from(own.observer));
    let help = "1 while this member takes the entries from another member of its region.";
    out.single("meridian_member_has_relay", Gauge, help, u8::from(standing.relay_id != 0));

    let figures = [
        (
            "meridian_journal_distance_seconds",
            "A round trip from this member to the journal.",
            standing.journal_distance_seconds,
        ),
        (
            "meridian_leader_distance_seconds",
            "A round trip from this member to the leader.",
            standing.leader_distance_seconds,
        ),
        (
            "meridian_member_lag_seconds",
            "How much later than the leader this member has an entry.",
            standing.lag_seconds,
        ),
    ];
    for (name, help, seconds) in figures {
        if let Some(seconds) = seconds {
            out.single(name, Gauge, help, seconds);
        }
    }
}

/// As [`expose`], for a member that has no store to examine yet.
pub fn expose_while_starting(out: &mut Exposition) {
    let mut findings = Findings::default();
    let remedy = "`/readyz` names the step that it is at.";
    findings.add(Severity::Critical, Check::Starting, Check::Starting.state(), remedy);
    expose(&findings.all, out);
}
