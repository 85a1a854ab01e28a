//! The rules of a command, which need the responses of all endpoints. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use remote::{Failure, Port, Refusal};
use wire::doctor::Severity::{Critical, Notice, Warning};
use wire::doctor::{Diagnosis, Finding, Member};
use wire::grpc::Code;

use crate::check::Check;
use crate::endpoints::{Attempt, Product};
use crate::findings::Findings;
use crate::report::Report;
use crate::subject::{Subject, member_of};

/// etcd warns from the same difference.
const MAX_SKEW_MS: i64 = 1000;
/// Tokens expire, and cloud services begin to refuse requests.
const CRITICAL_SKEW_MS: i64 = 300_000;

/// The subject of the findings about this command's own certificate.
pub(crate) fn own_certificate() -> Subject {
    Subject::Other("--cert of this command".to_owned())
}

fn diagnoses(attempts: &[Attempt]) -> impl Iterator<Item = &Diagnosis> {
    attempts.iter().filter_map(Attempt::diagnosis)
}

fn known_members(attempts: &[Attempt]) -> impl Iterator<Item = &Member> {
    diagnoses(attempts).flat_map(|found| &found.members)
}

/// The known members that have neither responded nor been called.
pub(crate) fn unexamined(attempts: &[Attempt]) -> Vec<&Member> {
    let mut members: BTreeMap<_, _> =
        known_members(attempts).map(|member| (member.id, member)).collect();
    members.retain(|_, member| !attempts.iter().any(|attempt| was_called(member, attempt)));
    members.into_values().collect()
}

fn was_called(member: &Member, attempt: &Attempt) -> bool {
    match attempt.member_id() {
        Some(id) => id == member.id,
        None => member.client_urls.contains(&attempt.endpoint),
    }
}

/// `out` has the findings about this command's certificate.
pub(crate) fn evaluate(attempts: &[Attempt], mut out: Findings) -> Report {
    collect_diagnoses(attempts, &mut out);
    for attempt in attempts {
        match &attempt.result {
            Ok(found) => {
                check_clock(attempt, found, out.about(&Subject::Member(found.name.clone())))
            }
            Err(failure) => {
                let member = known_members(attempts).find(|member| was_called(member, attempt));
                explain(attempt, failure, member, &mut out);
            }
        }
    }
    check_unexamined(attempts, &mut out);
    check_agreement(attempts, out.about(&Subject::Cluster));

    let examined: Vec<_> =
        diagnoses(attempts).map(|found| format!("member {}", found.name)).collect();
    let has_verdict = |it: &Attempt| it.pages.as_ref().is_some_and(|pages| pages.has_verdict);
    let has_only_metrics = examined.is_empty() && attempts.iter().all(has_verdict);
    let report = Report::new(examined, out.all);
    if has_only_metrics { report.trusting_metrics() } else { report }
}

/// Puts what members say about themselves first, because that is what the report keeps, and it has
/// details that another member cannot repeat.
fn collect_diagnoses(attempts: &[Attempt], out: &mut Findings) {
    let mut about_others = Vec::new();
    for found in diagnoses(attempts) {
        for finding in found.findings.iter().cloned() {
            if member_of(&finding) == Some(&found.name) {
                out.all.push(finding);
            } else {
                about_others.push(finding);
            }
        }
    }
    out.all.extend(about_others);
}

fn check_unexamined(attempts: &[Attempt], out: &mut Findings) {
    for Member { id, name, unreachable, .. } in unexamined(attempts) {
        if name.is_empty() {
            // Older releases do not report this themselves.
            let remedy = format!("Start it, or run `etcdctl member remove {id:x}`.");
            out.about(&Subject::Member(format!("{id:x}")));
            out.add(Warning, Check::Unstarted, "It was added but has never started.", remedy);
        } else if unreachable.is_empty() {
            let remedy = "Run `meridian doctor --cluster`, or add it to --endpoints.";
            out.about(&Subject::Member(name.clone()));
            out.add(Notice, Check::NotExamined, "It was not examined.", remedy);
        }
    }
}

fn check_agreement(attempts: &[Attempt], out: &mut Findings) {
    let distinct = |value: fn(&Diagnosis) -> String| {
        let values: BTreeSet<_> = diagnoses(attempts).map(value).collect();
        (values.len() > 1).then(|| Vec::from_iter(values).join(", "))
    };
    if let Some(ids) = distinct(|found| format!("{:x}", found.cluster_id)) {
        let problem = format!("The endpoints belong to different clusters: {ids}.");
        let remedy = "Give all members the same --journal and --initial-cluster-token.";
        out.add(Critical, Check::ClusterId, problem, remedy);
    }
    if let Some(versions) = distinct(|found| found.version.clone()) {
        let problem = format!("The members run different versions: {versions}.");
        out.add(Notice, Check::Versions, problem, "Finish the upgrade.");
    }
}

/// Reports only the difference that the duration of the call cannot explain.
fn check_clock(attempt: &Attempt, found: &Diagnosis, out: &mut Findings) {
    let ahead = found.finished_ms.saturating_sub(attempt.received_ms);
    let behind = attempt.sent_ms.saturating_sub(found.started_ms);
    let skew = ahead.max(behind);
    let direction = if ahead > behind { "ahead of" } else { "behind" };

    if skew > MAX_SKEW_MS {
        out.add(
            if skew > CRITICAL_SKEW_MS { Critical } else { Warning },
            Check::Clock,
            format!(
                "Its clock is at least {} s {direction} this machine's. Certificates, tokens and \
                 restores to a point in time depend on it.",
                skew / 1000
            ),
            "Run `timedatectl set-ntp true` on both machines.",
        );
    }
}

/// Reports an endpoint that gave no diagnosis. `member` is the one that the others know there.
fn explain(attempt: &Attempt, failure: &Failure, member: Option<&Member>, out: &mut Findings) {
    let endpoint = &attempt.endpoint;
    let subject = match member {
        Some(member) => Subject::Member(member.name.clone()),
        None => Subject::Other(endpoint.clone()),
    };
    out.about(&subject);
    if let Some(pages) = &attempt.pages {
        // The metrics of a member that others know would mostly repeat their findings.
        let known: BTreeSet<_> = out.all.iter().map(|finding| finding.check.clone()).collect();
        let is_new = |finding: &&Finding| member.is_none() || !known.contains(&finding.check);
        pages.findings.iter().filter(is_new).for_each(|finding| out.include(finding.clone()));
    }

    if matches!(failure, Failure::Status(Code::Unimplemented, _)) {
        return explain_other_server(attempt, out);
    }
    if failure.needs_login() || matches!(failure, Failure::WrongPort(Port::Pages)) {
        return out.add(Warning, Check::NotExamined, failure.problem(), failure.remedy());
    }

    if matches!(failure, Failure::NoLogin(_)) {
        // The member answers. If its pages name a cause, the failed login is only a symptom.
        let mut published = attempt.pages.iter().flat_map(|pages| &pages.findings);
        if !published.any(|finding| finding.severity() == Critical) {
            out.add(Critical, Check::Login, failure.problem(), failure.remedy());
        }
        return;
    }

    let check = match failure {
        Failure::Starting(_) => Check::Starting,
        Failure::ServerCertificate(_) => Check::Certificate,
        Failure::ClientCertificate(Refusal::Expired) => {
            // The check of the file has found the same, unless a clock is wrong.
            out.about(&own_certificate());
            Check::Certificate
        }
        _ => Check::Unreachable,
    };
    let mut remedy = match failure.remedy() {
        "" => "Look for the reason in its log.".to_owned(),
        remedy => remedy.to_owned(),
    };

    // The other members miss it too. That is one problem, and their remedy knows the cluster.
    let name = member.map(|member| member.name.as_str());
    let is_same = |it: &mut Finding| {
        Check::Unreachable.has_found(it) && name.is_some() && member_of(it) == name
    };
    let missed: Vec<Finding> = out.all.extract_if(.., is_same).collect();
    if let (Some(missed), Failure::NotListening | Failure::NotConnected(_)) =
        (missed.first(), failure)
    {
        remedy.clone_from(&missed.remedy);
    }

    let problem = match member {
        Some(_) => format!("It does not serve at {endpoint}. {}", failure.problem()),
        None => failure.problem(),
    };
    out.add(Critical, check, problem, remedy);
}

/// Reports a server that lacks the Doctor service.
fn explain_other_server(attempt: &Attempt, out: &mut Findings) {
    let (problem, remedy) = match &attempt.pages {
        Some(pages) if pages.product == Product::Etcd => (
            format!("The server is etcd {}, not Meridian, and cannot be examined.", pages.version),
            "Use `etcdctl endpoint health` and `etcdctl endpoint status`.",
        ),
        Some(_) => (
            "The server is a release of Meridian that cannot be examined.".to_owned(),
            "Upgrade it, or use `etcdctl endpoint health`.",
        ),
        None => (
            "The server is etcd, a proxy or an older Meridian, and cannot be examined.".to_owned(),
            "Use `etcdctl endpoint health`.",
        ),
    };
    out.add(Warning, Check::NotExamined, problem, remedy);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A call from 10 s to 15 s.
    fn attempt(endpoint: &str, result: Result<Diagnosis, Failure>) -> Attempt {
        let endpoint = endpoint.to_owned();
        Attempt { endpoint, sent_ms: 10_000, received_ms: 15_000, result, pages: None }
    }

    fn answered(started_ms: i64, other: Diagnosis) -> Attempt {
        attempt("", Ok(Diagnosis { started_ms, finished_ms: started_ms + 100, ..other }))
    }

    fn findings(attempts: &[Attempt]) -> Vec<Finding> {
        evaluate(attempts, Findings::default()).findings
    }

    fn member(id: u64, name: &str) -> Member {
        let client_urls = vec![format!("http://{name}:2379")];
        Member { id, name: name.into(), client_urls, ..Member::default() }
    }

    fn warning(check: &str, member: &str, problem: &str) -> Vec<Finding> {
        let mut out = Findings::default();
        out.about(&Subject::Member(member.into())).add(Warning, check, problem, "Their remedy.");
        out.all
    }

    #[test]
    fn a_slow_call_is_not_a_wrong_clock() {
        let at = |started_ms| findings(&[answered(started_ms, Diagnosis::default())]);
        assert!(at(10_000).is_empty() && at(14_900).is_empty());
        assert!(at(7000)[0].problem.contains("3 s behind"));
        assert!(at(19_000)[0].problem.contains("4 s ahead"));
        assert_eq!(at(900_000)[0].severity(), Critical);
    }

    #[test]
    fn members_are_compared() {
        let members = vec![member(0, "examined"), member(1, "other"), member(2, "")];
        let odd = Diagnosis { cluster_id: 1, version: "2".into(), members, ..Diagnosis::default() };
        let found = findings(&[answered(10_000, Diagnosis::default()), answered(10_000, odd)]);
        let checks: Vec<_> = found.iter().map(|finding| &finding.check).collect();
        assert_eq!(checks, ["cluster-id", "unstarted", "not-examined", "versions"]);
    }

    #[test]
    fn a_member_that_both_the_command_and_the_others_miss_is_one_problem() {
        let alive = Diagnosis {
            members: vec![member(0, "m1"), member(1, "m2")],
            findings: warning("unreachable", "m2", "It does not answer."),
            ..Diagnosis::default()
        };
        let dead = attempt("http://m2:2379", Err(Failure::NotListening));

        let [found] = &findings(&[answered(10_000, alive), dead])[..] else { panic!("not one") };
        assert_eq!((found.check.as_str(), found.subject.as_str()), ("unreachable", "member m2"));
        assert_eq!((found.severity(), found.remedy.as_str()), (Critical, "Their remedy."));
    }

    #[test]
    fn a_members_own_words_are_preferred_to_hearsay() {
        let says = |name: &str, problem| {
            let findings = warning("archive-lag", "m2", problem);
            answered(10_000, Diagnosis { name: name.into(), findings, ..Diagnosis::default() })
        };
        let found = findings(&[says("m1", "It lags."), says("m2", "It lags: access denied.")]);
        assert_eq!(found, warning("archive-lag", "m2", "It lags: access denied."));
    }
}
