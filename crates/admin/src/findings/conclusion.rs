//! Turns the catalogue and the hosts' observations into a diagnosis. No I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use account::{Account, AccountId, Contents, Host, Phase, placement};
use diagnosis::{Check, Findings, Owner, Subject, Verdict};
use wire::doctor::Severity::{Critical, Notice};
use wire::doctor::{Finding, SubjectKind};

use super::hosts::{self, Answers};
use super::merge::merge;
use super::observation::{Loaded, Observation};
use super::{accounts, capacity, upkeep};
use crate::model::AccountState;
use crate::regions::{self, Answered, Member};
use crate::report::{AccountRow, Diagnosis, HostMemory, HostRow, Use};
use crate::views::{self, Hosts};

/// All that is known of a service.
pub(crate) struct Facts {
    /// The host that concludes.
    pub(super) host: String,
    /// Seconds since 1970.
    pub(super) now: i64,
    pub(super) contents: Arc<Contents>,
    pub(super) answers: Answers,
}

/// A member of an account, with the host that has reported it.
struct Placed<'a> {
    host: &'a str,
    member: &'a Loaded,
}

impl Facts {
    pub(crate) fn new(host: &str, contents: Arc<Contents>, answers: Answers) -> Self {
        Self { host: host.to_owned(), now: diagnosis::now_ms() / 1000, contents, answers }
    }

    /// What `host` has observed, if it was asked and has answered.
    pub(crate) fn observation(&self, host: &str) -> Option<&Observation> {
        self.answers.get(host)?.as_ref().ok()
    }

    fn answered(&self) -> Answered {
        let distance =
            |host: &String| Some((host.clone(), self.observation(host)?.journal_distance_seconds));
        self.answers.keys().filter_map(distance).collect()
    }

    fn members(&self) -> BTreeMap<AccountId, Vec<Placed<'_>>> {
        let mut members: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (host, answer) in &self.answers {
            for member in answer.iter().flat_map(|observation| &observation.accounts) {
                members.entry(member.id).or_default().push(Placed { host, member });
            }
        }
        members
    }
}

/// The diagnosis of the whole service, or of the accounts `only` and of what they depend on.
pub(crate) fn conclude(facts: &Facts, only: Option<&[String]>) -> Diagnosis {
    let mut found = Findings::default();
    hosts::check(&facts.contents, &facts.answers, &mut found);
    capacity::check_hosts(&facts.contents, &facts.answers, &mut found);
    accounts::check_records(&facts.contents, &mut found);
    check_own_catalogue(facts, &mut found);
    check_observed_accounts(facts, &mut found);

    let members = facts.members();
    let answered = facts.answered();
    let mut rows = Vec::new();
    for account in facts.contents.accounts() {
        let members = members.get(&account.id).map_or(&[][..], Vec::as_slice);
        let row = account_row(facts, &answered, account, members);
        accounts::check(&facts.contents, account, facts.now, &mut found);
        capacity::check_reservation(account, &facts.answers, &mut found);
        for Placed { host, member } in members {
            let emptied = facts.observation(host).map_or(&[][..], |it| &it.emptied_backends);
            accounts::check_member(account, host, member, emptied, &mut found);
            capacity::check_member(account, host, member, row.usage.is_some(), &mut found);
        }
        if row.state == AccountState::Unloaded {
            capacity::check_unloaded(&facts.contents, account, &mut found);
        }
        rows.push(row);
    }
    rate(&mut rows, &found.all);
    let hosts = facts.contents.hosts.values().map(|host| host_row(facts, host, &rows)).collect();

    let observations = facts.answers.values().flatten();
    let mut jobs = Vec::from_iter(observations.flat_map(|it| it.jobs.iter().cloned()));
    jobs.sort_by_key(|job| (job.step.is_none(), Reverse(job.seconds)));

    let mut findings = found.all;
    if let Some(names) = only {
        jobs.retain(|job| job.account.as_ref().is_some_and(|name| names.contains(name)));
        rows.retain(|row| names.contains(&row.name));
        let hosts = Vec::from_iter(rows.iter().flat_map(|row| row.hosts.iter().cloned()));
        findings.retain(|finding| names.iter().any(|name| concerns(finding, name, &hosts)));
    } else {
        for finding in findings.iter_mut().filter(|finding| finding.caused_by_tenant) {
            finding.set_severity(Notice);
        }
    }

    let own = facts.observation(&facts.host);
    let catalogue = own.and_then(|own| own.catalogue.as_ref());
    Diagnosis {
        verdict: Verdict::of(&findings),
        examined_by: facts.host.clone(),
        is_ready: own.is_some_and(|own| own.is_ready),
        is_limited: false,
        findings: merge(findings),
        backend: catalogue.map(|member| member.backend.clone()),
        encryption: catalogue.map(|member| member.encryption.clone()).unwrap_or_default(),
        hosts,
        accounts: rows,
        jobs,
    }
}

fn check_own_catalogue(facts: &Facts, out: &mut Findings) {
    let member = facts.observation(&facts.host).and_then(|own| own.catalogue.as_ref());
    if member.is_some_and(|member| !member.is_current) {
        let problem = format!(
            "The catalogue cannot be read now, so the lists of hosts and accounts are those that \
             host {} has last seen, at revision {}.",
            facts.host, facts.contents.revision
        );
        let remedy = "Fix the other findings, and ask again.";
        out.of(Owner::Service).about(&Subject::Catalogue).add(
            Notice,
            Check::OldCatalogue,
            problem,
            remedy,
        );
    }

    let details = member.iter().flat_map(|member| &member.encryption);
    let keys = Vec::from_iter(details.filter(|it| it.name == "key").map(|it| it.text.as_str()));
    if !keys.is_empty() {
        let problem =
            format!("The service has keys that it does not write with: {}.", keys.join("; "));
        let remedy = "Keep a key while it is needed. After that, remove it from \
                      --encryption-config on every host.";
        out.of(Owner::Service).about(&Subject::Catalogue).add(
            Notice,
            Check::OldKey,
            problem,
            remedy,
        );
    }
}

/// What the hosts know of accounts without having loaded them.
fn check_observed_accounts(facts: &Facts, out: &mut Findings) {
    for (host, answer) in &facts.answers {
        let Ok(observation) = answer else { continue };
        upkeep::check(&facts.contents, host, observation, out);
        out.all.extend(observation.possible_losses.iter().cloned());
        for (id, folder) in &observation.diverged_folders {
            if let Some(account) = facts.contents.account_by_id(*id) {
                accounts::check_diverged_folder(account, host, folder, out);
            }
        }
        for (id, why) in &observation.erasures {
            if let Some(account) = facts.contents.account_by_id(*id) {
                accounts::check_erasure(account, host, why, out);
            }
        }
        for refused in &observation.refusals {
            if let Some(account) = facts.contents.account_by_id(refused.account) {
                accounts::check_refusals(account, host, refused, out);
            }
        }
        for (id, finding) in &observation.visitors {
            if let Some(account) = facts.contents.account_by_id(*id).filter(|it| it.takes_clients())
            {
                out.of(Owner::Tenant(account.name().as_str())).include(finding.clone());
            }
        }
    }
}

/// True if a finding, before it is merged, belongs to the diagnosis of an account on `hosts`.
fn concerns(finding: &Finding, account: &str, hosts: &[String]) -> bool {
    let is_on_its_host = finding.hosts.iter().any(|host| hosts.contains(host));
    let is_the_database = finding.subject_kind() == SubjectKind::Database;
    finding.accounts.iter().any(|name| name == account)
        || Check::OldCatalogue.has_found(finding)
        || (finding.severity() == Critical && (is_on_its_host || is_the_database))
}

/// Gives each account the verdict of the findings that concern it.
fn rate(rows: &mut [AccountRow], findings: &[Finding]) {
    // Asking every finding about every account would take the square of their number.
    let mut own: BTreeMap<&str, Vec<&Finding>> = BTreeMap::new();
    let mut others = Vec::new();
    for finding in findings {
        match finding.accounts.first() {
            Some(name) => own.entry(name).or_default().push(finding),
            None => others.push(finding),
        }
    }

    for row in rows {
        let own = own.get(row.name.as_str()).map_or(&[][..], Vec::as_slice);
        for finding in own {
            let highest = row.checks.entry(finding.check.clone()).or_insert(Notice);
            *highest = finding.severity().max(*highest);
        }

        let candidates = own.iter().chain(&others);
        let concerning = candidates.filter(|finding| concerns(finding, &row.name, &row.hosts));
        row.verdict = Verdict::of(concerning.copied());
    }
}

fn account_row(
    facts: &Facts,
    answered: &Answered,
    account: &Account,
    members: &[Placed<'_>],
) -> AccountRow {
    let mut hosts = BTreeSet::new();
    if account.phase == Phase::Active {
        hosts.extend(placement::hosts(&facts.contents, account).iter().map(|it| it.name.clone()));
    }

    let answers = if hosts.is_empty() {
        Hosts::None
    } else if hosts.iter().any(|host| facts.observation(host).is_none()) {
        Hosts::Silent
    } else {
        Hosts::Answered
    };
    let briefs = members.iter().map(|Placed { host, member }| Member {
        host,
        state: member.state,
        is_waiting: member.obstacle.is_some(),
        is_leader: member.is_leader,
        lag_seconds: member.lag_seconds,
    });
    let briefs: Vec<_> = briefs.collect();

    AccountRow {
        name: account.name().to_string(),
        state: views::state(&facts.contents, account, answers, &briefs),
        verdict: Verdict::Healthy,
        checks: BTreeMap::new(),
        hosts: hosts.into_iter().collect(),
        regions: regions::describe(&facts.contents, account, &briefs, answered),
        quota_bytes: account.document.quota_bytes,
        usage: members.iter().filter_map(|placed| placed.member.usage).reduce(combine),
    }
}

/// The use of two members of one account: they share the store, and each has its own clients.
fn combine(one: Use, other: Use) -> Use {
    let newer = if other.revision > one.revision { other } else { one };
    Use {
        connections: one.connections + other.connections,
        watchers: one.watchers + other.watchers,
        requests: one.requests + other.requests,
        errors: one.errors + other.errors,
        delayed_requests: one.delayed_requests + other.delayed_requests,
        delay_seconds: one.delay_seconds + other.delay_seconds,
        archive_lag_seconds: one.archive_lag_seconds.or(other.archive_lag_seconds),
        ..newer
    }
}

fn host_row(facts: &Facts, host: &Host, accounts: &[AccountRow]) -> HostRow {
    let observation = facts.observation(&host.name);
    let members = observation.map(|observation| &observation.accounts);
    let uses = members.map(|members| members.iter().filter_map(|member| member.usage));
    HostRow {
        name: host.name.clone(),
        state: hosts::state(host, facts.answers.get(&host.name)).to_owned(),
        region: host.region.clone(),
        is_observer: host.is_observer,
        journal_distance_seconds: observation.and_then(|it| it.journal_distance_seconds),
        version: host.version.clone(),
        client_urls: host.client_urls.clone(),
        placed: accounts.iter().filter(|account| account.hosts.contains(&host.name)).count(),
        loaded: uses.clone().map(Iterator::count),
        connections: uses.map(|uses| uses.map(|usage| usage.connections).sum()),
        memory: members.map(|members| {
            HostMemory::of(facts.contents.load_of(host), members.iter().filter_map(|it| it.memory))
        }),
    }
}
