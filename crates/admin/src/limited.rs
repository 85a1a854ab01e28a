//! Removes the hosts from a diagnosis, for an administrator whose rights cover only some accounts.

use wire::doctor::{self, Finding, SubjectKind};

use crate::report::Diagnosis;

const OF_THE_SERVICE: &str = "The service has a problem that concerns this account.";
const ASK_THE_OPERATOR: &str = "The operator of the service sees the details and the remedy.";

impl Diagnosis {
    /// The same verdicts and accounts, without the names, paths, errors and figures of the hosts.
    /// The diagnosis must already be limited to the reader's accounts.
    #[must_use]
    pub fn without_hosts(self) -> Self {
        if self.is_limited {
            return self;
        }

        let mut findings = Vec::new();
        for finding in self.findings {
            let finding = self
                .hosts
                .iter()
                .fold(general(finding), |it, host| without_host_name(it, &host.name));
            if !findings.contains(&finding) {
                findings.push(finding);
            }
        }

        let mut accounts = self.accounts;
        for account in &mut accounts {
            account.hosts.clear();
            account.regions.iter_mut().for_each(|region| region.hosts.clear());
        }

        let mut jobs = self.jobs;
        for job in &mut jobs {
            job.host.clear();
            job.obstacle = None;
        }

        Self {
            verdict: self.verdict,
            examined_by: String::new(),
            is_ready: self.is_ready,
            is_limited: true,
            findings,
            backend: None,
            encryption: Vec::new(),
            hosts: Vec::new(),
            accounts,
            jobs,
        }
    }
}

/// Only a finding that the tenant causes keeps its words. Any other may quote an error of a host's
/// disk, database, archive or network.
fn general(mut finding: Finding) -> Finding {
    if !finding.caused_by_tenant {
        finding.problem = general_problem(&finding);
        finding.remedy = ASK_THE_OPERATOR.to_owned();
    }
    if !finding.caused_by_tenant || finding.accounts.is_empty() {
        finding.subject = match &finding.accounts[..] {
            [] => "service".to_owned(),
            [only] => format!("account {only}"),
            several => format!("{} accounts", several.len()),
        };
    }

    // A member is named after its host, and a file is a host's.
    if finding.subject_kind() != SubjectKind::Client || !finding.caused_by_tenant {
        finding.set_subject_kind(SubjectKind::Other);
        finding.subject_name.clear();
    }
    finding.hosts.clear();
    finding
}

/// The sentence that the clients of an account get for this check, if a member has such a check.
fn general_problem(finding: &Finding) -> String {
    let alone = doctor::Diagnosis { findings: vec![finding.clone()], ..Default::default() };
    let problem = diagnosis::redacted(alone).findings.pop().map(|it| it.problem);
    problem.filter(|it| !it.is_empty()).unwrap_or_else(|| OF_THE_SERVICE.to_owned())
}

/// A finding that the tenant causes may say on which host it was seen.
fn without_host_name(mut finding: Finding, host: &str) -> Finding {
    for text in [&mut finding.subject, &mut finding.problem] {
        *text = replace_word(text, &format!("host {host}"), "a host");
        *text = replace_word(text, &format!("Host {host}"), "A host");
    }
    finding
}

/// Leaves `word` alone where it only begins a longer one, as "host h1" does in "host h10".
fn replace_word(text: &str, word: &str, replacement: &str) -> String {
    let mut parts = text.split(word);
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let goes_on = part.starts_with(|next: char| next.is_alphanumeric() || next == '-');
        result.push_str(if goes_on { word } else { replacement });
        result.push_str(part);
    }
    result
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_tenant_keeps_its_own_findings_and_learns_nothing_of_the_hosts() {
        let host = |name: &str| {
            json!({"name": name, "state": "up", "region": "", "version": "1", "client_urls": [],
                "placed": 7})
        };
        let finding = |check: &str, subject: &str, problem: &str, is_tenants: bool| {
            json!({"severity": "critical", "check": check, "subject": subject, "problem": problem,
                "remedy": "Mend it.", "hosts": ["node1"], "accounts": ["shop"],
                "subject_kind": "member", "subject_name": "node1", "caused_by_tenant": is_tenants})
        };
        let whole = json!({
            "verdict": "critical", "examined_by": "node1", "ready": true,
            "backend": {"journal": "file", "place": "/srv/data", "is_encrypted": false},
            "hosts": [host("node1"), host("node10")],
            "accounts": [{"name": "shop", "state": "serving", "verdict": "critical",
                "hosts": ["node1"], "quota_bytes": 1}],
            "findings": [
                finding("client-memory", "account shop", "It is full on host node10.", true),
                finding("account-failed", "host node1", "/srv/data is not writable.", false),
            ],
        });

        let limited = serde_json::from_value::<Diagnosis>(whole).unwrap().without_hosts();
        let problems = Vec::from_iter(limited.findings.iter().map(|it| &it.problem));
        let general = "An account has stopped, could not be loaded, or has no store.";
        assert_eq!(problems, ["It is full on a host.", general]);
        let text = serde_json::to_string(&limited).unwrap();
        assert!(!text.contains("node") && !text.contains("/srv"), "{text}");
    }
}
