//! A diagnosis as metrics. Anybody may read those, so findings have no subjects and no texts.

use std::collections::BTreeMap;

use observe::exposition::Exposition;
use observe::series;
use wire::doctor::{Diagnosis, Finding, Severity};

use crate::check::Check;
use crate::findings::Findings;
use crate::verdict::{Verdict, severity_name};

/// Writes the verdict, and the number of findings by check and severity.
pub fn expose(findings: &[Finding], out: &mut Exposition) {
    out.write(series::VERDICT, Verdict::of(findings) as u8);

    let mut counts = BTreeMap::<_, u64>::new();
    for finding in findings {
        *counts.entry((finding.check.as_str(), finding.severity())).or_default() += 1;
    }
    out.begin(series::FINDINGS);
    for ((check, severity), count) in counts {
        out.sample(series::FINDINGS, [check, severity_name(severity)], count);
    }
}

/// Writes where the examined member is. A figure that has not been measured has no series.
pub fn expose_place(found: &Diagnosis, out: &mut Exposition) {
    let Some(own) = found.members.iter().find(|it| it.id == found.member_id) else { return };
    if !own.region.is_empty() {
        out.begin(series::MEMBER_REGION);
        out.sample(series::MEMBER_REGION, [&own.region], 1);
    }

    let Some(standing) = &own.standing else { return };
    out.write(series::MEMBER_IS_OBSERVER, u8::from(own.observer));
    out.write(series::MEMBER_HAS_RELAY, u8::from(standing.relay_id != 0));

    let figures = [
        (series::JOURNAL_DISTANCE_SECONDS, standing.journal_distance_seconds),
        (series::LEADER_DISTANCE_SECONDS, standing.leader_distance_seconds),
        (series::MEMBER_LAG_SECONDS, standing.lag_seconds),
    ];
    for (series, seconds) in figures {
        if let Some(seconds) = seconds {
            out.write(series, seconds);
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
