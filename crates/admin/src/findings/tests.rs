//! Each test changes the facts of a healthy service and names the findings that follow.

use std::sync::Arc;
use std::time::Duration;

use account::{
    Account, AccountId, Change, Contents, Document, Host, HostFault, IssuedCertificate, Phase,
    Presence, authority,
};
use diagnosis::{Verdict, complete_subject};
use host::life::schedule::Interruption;
use serde_json::{Value, json};
use wire::doctor::Severity::{self, Critical, Warning};
use wire::doctor::{Finding, SubjectKind};

use super::conclusion::{Facts, conclude};
use super::observation::{CatalogueMember, Loaded, Observation};
use crate::jobs::JobView;
use crate::model::{MemoryUse, ResidentState};
use crate::report::Use;

const DAY: i64 = 86_400;

/// The hosts h1, h2 and h3, of which h1 concludes, and the account `shop`, which only h2 may run.
fn service() -> Facts {
    let mut facts = Facts::new("h1", Arc::default(), [].into());
    for name in ["h1", "h2", "h3"] {
        let host = Host {
            region: format!("near-{name}"),
            version: "1.0".to_owned(),
            detour_ms: Some(0),
            ..Host::named(name)
        };
        contents(&mut facts).apply(&Change::Host(host));
        let catalogue = Some(CatalogueMember { is_current: true, ..CatalogueMember::default() });
        let observation = Observation { is_ready: true, catalogue, ..Observation::default() };
        facts.answers.insert(name.to_owned(), Ok(observation));
    }
    declare(&mut facts, "shop", |_| {});
    facts
}

fn contents(facts: &mut Facts) -> &mut Contents {
    Arc::make_mut(&mut facts.contents)
}

fn declare(facts: &mut Facts, name: &str, change: impl FnOnce(&mut Document)) {
    let mut document = Document::new(name.parse().unwrap());
    document.regions = vec!["near-h2".to_owned()];
    change(&mut document);
    let account = Account { is_founded: true, ..Account::new(document, 0) };
    contents(facts).apply(&Change::account(account));
}

fn host<'a>(facts: &'a mut Facts, name: &str) -> &'a mut Host {
    Arc::make_mut(contents(facts).hosts.get_mut(name).unwrap())
}

fn observation<'a>(facts: &'a mut Facts, host: &str) -> &'a mut Observation {
    facts.answers.get_mut(host).unwrap().as_mut().unwrap()
}

fn catalogue<'a>(facts: &'a mut Facts, host: &str) -> &'a mut CatalogueMember {
    observation(facts, host).catalogue.as_mut().unwrap()
}

fn load<'a>(facts: &'a mut Facts, account: &str, host: &str) -> &'a mut Loaded {
    let member = Loaded {
        id: facts.contents.account(account).unwrap().id,
        state: ResidentState::Serving,
        failure: None,
        obstacle: None,
        memory: None,
        writes_too_much: false,
        usage: Some(Use { connections: 1, ..Use::default() }),
        is_leader: true,
        lag_seconds: None,
        spending: None,
        throttled_seconds: 0,
        has_too_many_keys: false,
        findings: Vec::new(),
    };
    let members = &mut observation(facts, host).accounts;
    members.push(member);
    members.last_mut().unwrap()
}

fn of_member(severity: Severity, check: &str, subject: &str, problem: &str) -> Finding {
    let mut finding = Finding {
        severity: severity.into(),
        check: check.to_owned(),
        subject: subject.to_owned(),
        problem: problem.to_owned(),
        remedy: "Fix it.".to_owned(),
        ..Finding::default()
    };
    complete_subject(&mut finding);
    finding
}

fn headings(facts: &Facts, only: Option<&str>) -> Vec<String> {
    let findings =
        conclude(facts, only.map(|name| [name.to_owned()]).as_ref().map(|it| &it[..])).findings;
    assert!(findings.iter().all(|finding| !finding.remedy.is_empty()));
    let heading = |it: &Finding| format!("{:?} {} {}", it.severity(), it.check, it.subject);
    findings.iter().map(heading).collect()
}

fn found(change: impl FnOnce(&mut Facts)) -> Vec<String> {
    let mut facts = service();
    change(&mut facts);
    headings(&facts, None)
}

#[test]
fn a_host_that_is_down_may_have_missed_a_move() {
    let mut facts = service();
    host(&mut facts, "h3").presence = Presence::Down;
    let remedy = &conclude(&facts, None).findings[0].remedy;
    assert!(remedy.contains("the new --journal"), "{remedy}");
}

#[test]
fn each_state_of_a_host_has_one_finding() {
    assert!(found(|_| {}).is_empty());
    assert!(found(|it| host(it, "h3").presence = Presence::Leaving).is_empty());
    let down = found(|it| host(it, "h3").presence = Presence::Down);
    assert_eq!(down, ["Warning host-down host h3"]);
    let suspected = found(|it| host(it, "h3").presence = Presence::Suspected);
    assert_eq!(suspected, ["Warning host-suspected host h3"]);
    assert_eq!(found(|it| host(it, "h3").is_drained = true), ["Notice host-drained host h3"]);
    assert_eq!(found(|it| observation(it, "h3").catalogue = None), ["Critical starting host h3"]);
}

#[test]
fn what_an_account_waits_for_is_the_operators_to_know() {
    let shop = || vec!["shop".to_owned()];
    let found = found(|facts| {
        let id = facts.contents.account("shop").unwrap().id;
        let h2 = observation(facts, "h2");
        h2.stranded = shop();
        h2.without_backup = shop();
        h2.unencrypted = shop();
        h2.untested = shop();
        h2.upkeep_failures.insert(id, "it fits on no host".to_owned());
    });
    let checks = ["archive-proof", "backup", "encryption", "shared-checkpoint", "upkeep-failed"];
    assert_eq!(found, checks.map(|check| format!("Warning {check} account shop")));
}

#[test]
fn a_service_is_not_healthy_before_its_hosts_have_checked_the_checkpoints() {
    let found = found(|it| observation(it, "h2").may_have_more_stranded = true);
    assert_eq!(found, ["Warning shared-checkpoint host h2"]);
}

#[test]
fn a_job_that_is_overdue_has_one_finding() {
    let with_job = |task: &str, is_overdue| {
        found(|facts| {
            observation(facts, "h2").jobs.push(JobView {
                account: Some("shop".to_owned()),
                host: "h2".to_owned(),
                task: task.to_owned(),
                seconds: 90_000,
                is_overdue,
                step: None,
                done_bytes: 0,
                total_bytes: 0,
                obstacle: None,
            });
        })
    };
    for task in ["survey", "countdown", "expiry", "erasure"] {
        assert_eq!(with_job(task, true), ["Warning job-overdue account shop"], "{task}");
        assert!(with_job(task, false).is_empty(), "{task}");
    }
    assert!(with_job("backup", true).is_empty(), "the finding `backup` has said so from the start");
}

#[test]
fn an_interrupted_restore_is_reported_until_another_takes_over() {
    let with_filler = |filler| {
        found(|facts| {
            let shop = Account::clone(facts.contents.account("shop").unwrap());
            let interruption = Interruption::Filling { filler: Some(1) };
            observation(facts, "h2").interruptions.insert(shop.id, interruption);
            let filling = Account { phase: Phase::Filling, filler: Some(filler), ..shop };
            contents(facts).apply(&Change::account(filling));
        })
    };
    assert_eq!(with_filler(1), ["Critical interrupted account shop"]);
    assert!(with_filler(2).is_empty());
}

#[test]
fn a_drain_that_has_not_ended_names_the_accounts_that_are_left() {
    let mut facts = service();
    host(&mut facts, "h2").is_drained = true;
    load(&mut facts, "shop", "h2");
    assert!(conclude(&facts, None).findings[0].problem.ends_with("still runs shop."));
}

#[test]
fn hosts_that_differ_are_named() {
    let mut facts = service();
    host(&mut facts, "h3").version = "1.1".to_owned();
    catalogue(&mut facts, "h2").backend.is_encrypted = true;
    catalogue(&mut facts, "h1").backend.archive = Some("s3://a".to_owned());

    let findings = conclude(&facts, None).findings;
    let lists: Vec<_> = findings.iter().map(|it| it.problem.split_once(": ").unwrap().1).collect();
    let expected = [
        "none on h2, h3; s3://a on h1.",
        "a key on h2; no key on h1, h3.",
        "1.0 on h1, h2; 1.1 on h3.",
    ];
    assert_eq!(lists, expected);
}

#[test]
fn the_accounts_of_a_silent_host_are_not_called_healthy() {
    let mut facts = service();
    declare(&mut facts, "other", |document| document.regions = vec!["near-h1".to_owned()]);
    facts.answers.insert("h2".to_owned(), Err("it does not answer".to_owned()));

    let diagnosis = conclude(&facts, None);
    let rows: Vec<_> =
        diagnosis.accounts.iter().map(|it| (it.state.as_str(), it.verdict)).collect();
    assert_eq!(rows, [("unloaded", Verdict::Healthy), ("unknown", Verdict::Critical)]);
    assert_eq!((&*diagnosis.hosts[1].state, diagnosis.hosts[1].loaded), ("silent", None));
    assert_eq!(headings(&facts, Some("shop")), ["Critical host-silent host h2"]);
    assert!(headings(&facts, Some("other")).is_empty());
}

#[test]
fn no_restart_of_a_silent_host_is_advised_while_the_database_is_full() {
    let remedy = |is_full| {
        let mut facts = service();
        facts.answers.insert("h2".to_owned(), Err("it has refused".to_owned()));
        observation(&mut facts, "h3").journal_is_full = is_full;
        conclude(&facts, None).findings.remove(0).remedy
    };
    assert!(remedy(false).starts_with("Start it, restart it"));
    assert!(remedy(true).starts_with("Make room in the database. Restart no host"));
}

#[test]
fn a_host_that_may_have_missed_a_move_is_pointed_to_the_new_journal() {
    let remedy = |facts: &Facts| conclude(facts, None).findings.remove(0).remedy;

    let mut facts = service();
    host(&mut facts, "h3").presence = Presence::Down;
    host(&mut facts, "h3").ailment = Some(HostFault::Database);
    assert!(remedy(&facts).contains("with the new --journal"), "{}", remedy(&facts));

    let advice = [
        ("database", "with the new --journal"),
        ("journal-flag-outdated", "the host the --journal"),
    ];
    for (check, words) in advice {
        let mut facts = service();
        catalogue(&mut facts, "h1").findings.push(of_member(Critical, check, "member h1", "No."));
        assert!(remedy(&facts).contains(words), "{}", remedy(&facts));
    }
}

#[test]
fn a_backend_that_was_put_back_is_to_be_restored_and_not_started() {
    let remedy = |outdated: &[&str]| {
        let mut facts = service();
        let h2 = observation(&mut facts, "h2");
        h2.outages.insert("second".to_owned(), "db lacks entries".to_owned());
        h2.outdated_backends = outdated.iter().map(ToString::to_string).collect();
        conclude(&facts, None).findings.remove(0).remedy
    };
    assert!(remedy(&[]).starts_with("Start that database"));
    assert!(remedy(&["second"]).contains("`meridian recover --admin URL`"));
}

#[test]
fn a_database_that_is_away_is_one_finding() {
    let mut facts = service();
    for name in ["h1", "h2", "h3"] {
        let problem = format!("{name} has waited");
        let finding = of_member(Critical, "database", &format!("member {name}"), &problem);
        *catalogue(&mut facts, name) =
            CatalogueMember { findings: vec![finding], ..CatalogueMember::default() };
    }
    for number in 100..400 {
        let name = format!("a{number}");
        declare(&mut facts, &name, |_| {});
        let finding = of_member(Critical, "database", "member h2", &name);
        load(&mut facts, &name, "h2").findings.push(finding);
    }

    let expected = [
        "Critical database hosts h1, h2, h3 and 300 accounts (a100, a101, a102, …)",
        "Notice old-catalogue catalogue",
    ];
    assert_eq!(headings(&facts, None), expected);
    assert_eq!(conclude(&facts, Some(&["shop".to_owned()])).verdict, Verdict::Critical);
}

#[test]
fn many_accounts_with_different_figures_share_a_finding_and_each_has_its_own() {
    let mut facts = service();
    let fill = |facts: &mut Facts, name: &str| {
        declare(facts, name, |_| {});
        let finding = of_member(Warning, "quota", "cluster", &format!("{name} is full."));
        load(facts, name, "h2").findings.push(finding);
    };
    for name in ["a", "b", "c"] {
        fill(&mut facts, name);
    }
    assert_eq!(headings(&facts, None).len(), 3);

    fill(&mut facts, "d");
    assert_eq!(headings(&facts, None), ["Notice quota 4 accounts (a, b, c, …)"]);
    let all = &conclude(&facts, None).findings[0];
    assert_eq!(all.problem, "For example, account a: a is full.");
    assert_eq!(all.accounts, ["a", "b", "c", "d"]);
    assert_eq!(conclude(&facts, Some(&["d".to_owned()])).findings[0].problem, "d is full.");
}

#[test]
fn what_a_tenant_causes_is_in_the_verdict_of_its_account_and_not_of_the_service() {
    let verdict_of_service = |check: &str, has_too_many_keys| {
        let mut facts = service();
        let member = load(&mut facts, "shop", "h2");
        member.has_too_many_keys = has_too_many_keys;
        member.findings.push(of_member(Critical, check, "cluster", "Writes fail."));

        assert_eq!(conclude(&facts, Some(&["shop".to_owned()])).verdict, Verdict::Critical);
        let service = conclude(&facts, None);
        assert_eq!(service.accounts[0].verdict, Verdict::Critical);
        service.verdict
    };

    assert_eq!(verdict_of_service("quota", false), Verdict::Healthy);
    assert_eq!(verdict_of_service("memory", true), Verdict::Healthy);
    for of_operator in ["memory", "writes", "archive-lag", "of-a-later-release"] {
        assert_eq!(verdict_of_service(of_operator, false), Verdict::Critical, "{of_operator}");
    }
}

#[test]
fn an_account_far_below_its_limit_is_told_all_ways_to_relieve_its_host() {
    let mut facts = service();
    let member = load(&mut facts, "shop", "h2");
    member.has_too_many_keys = true;
    member.memory =
        Some(MemoryUse { data_bytes: 4, data_limit_bytes: Some(16), ..MemoryUse::default() });
    member.findings.push(of_member(Critical, "memory", "cluster", "Writes fail."));

    let remedy = &conclude(&facts, Some(&["shop".to_owned()])).findings[0].remedy;
    for way in ["Add a host", "raise --memory-limit", "delete keys and compact"] {
        assert!(remedy.contains(way), "{remedy}");
    }
}

#[test]
fn an_account_lacks_its_leader_only_if_a_member_says_so_of_itself() {
    let with = |subject| {
        let finding = of_member(Warning, "leader", subject, "It has been cut off.");
        found(|facts| load(facts, "shop", "h2").findings.push(finding))
    };

    assert_eq!(with("member h2"), ["Warning leader account shop"]);
    assert!(with("member h3").is_empty());
}

#[test]
fn what_the_catalogues_members_find_is_said_of_hosts() {
    let found = found(|facts| {
        for name in ["h1", "h2"] {
            let member = format!("member {name}");
            catalogue(facts, name).findings = vec![
                of_member(Critical, "unreachable", "member h3", "Gone."),
                of_member(Warning, "certificate", &format!("--cert-file of {member}"), "Old."),
                of_member(Warning, "disk-space", &member, name),
                of_member(Warning, "lag", "member h2", name),
                of_member(Warning, "vacuum", "database", name),
            ];
        }
    });
    let expected = [
        "Warning certificate --cert-file on hosts h1, h2",
        "Warning disk-space host h1",
        "Warning disk-space host h2",
        "Warning lag catalogue on host h2",
        "Warning vacuum database",
    ];
    assert_eq!(found, expected);
}

#[test]
fn a_members_finding_is_understood_by_and_from_other_releases() {
    let own = of_member(Warning, "lag", "member h2", "Slow.");
    let earlier = json!({
        "severity": "warning", "check": "lag", "subject": "member h2", "problem": "Slow.",
        "remedy": "Fix it.", "hosts": [], "accounts": [], "caused_by_tenant": false,
    });
    let with = |mut finding: Value, field: &str, value: &str| {
        finding[field] = value.into();
        finding
    };
    let present = with(with(earlier.clone(), "subject_kind", "member"), "subject_name", "h2");
    assert_eq!(json!(own), present);

    let receive = |finding: Value| {
        let mut sent = json!(observation(&mut service(), "h2"));
        sent["catalogue"]["findings"] = json!([finding]);
        let received = serde_json::from_value::<Observation>(sent).ok()?.completed();
        received.catalogue?.findings.pop()
    };
    assert_eq!(receive(earlier.clone()), Some(own.clone()));
    assert_eq!(receive(present.clone()), Some(own));
    assert_eq!(receive(with(earlier, "severity", "dire")), None);
    let later = receive(with(present, "subject_kind", "rack")).unwrap();
    assert_eq!(later.subject_kind(), SubjectKind::Other);
}

#[test]
fn an_account_is_compared_with_its_document() {
    let nowhere = found(|it| declare(it, "shop", |shop| shop.regions = vec!["far".to_owned()]));
    assert_eq!(nowhere, ["Critical no-host account shop"]);
    let few = found(|it| declare(it, "shop", |shop| shop.copies = 2));
    assert_eq!(few, ["Warning few-copies account shop"]);

    assert!(found(|it| load(it, "shop", "h2").throttled_seconds = 299).is_empty());
    let throttled = found(|it| load(it, "shop", "h2").throttled_seconds = 300);
    assert_eq!(throttled, ["Notice account-throttled account shop"]);
    let failed = found(|it| load(it, "shop", "h2").failure = Some("no key".to_owned()));
    assert_eq!(failed, ["Critical account-failed account shop"]);
    let unreadable = found(|it| contents(it).set("accounts/shop", Some(b"?")));
    assert_eq!(unreadable, ["Critical unreadable-record account shop"]);
}

#[test]
fn the_regions_of_an_account_need_hosts_and_one_that_leads_near_the_journal() {
    let add = |facts: &mut Facts, region: &str| {
        declare(facts, "shop", |shop| shop.regions.push(region.to_owned()));
    };
    assert_eq!(found(|it| add(it, "far")), ["Warning empty-region account shop"]);

    let mut facts = service();
    host(&mut facts, "h2").detour_ms = Some(70);
    assert_eq!(headings(&facts, None), ["Notice far-from-journal account shop"]);
    host(&mut facts, "h2").is_observer = true;
    assert_eq!(headings(&facts, None), ["Critical no-leading-host account shop"]);
    add(&mut facts, "near-h1");
    assert!(headings(&facts, None).is_empty());
}

#[test]
fn an_account_that_only_observers_serve_is_leaderless() {
    let mut facts = service();
    host(&mut facts, "h3").is_observer = true;
    load(&mut facts, "shop", "h3");
    assert_eq!(conclude(&facts, None).accounts[0].state.as_str(), "leaderless");

    load(&mut facts, "shop", "h2");
    assert_eq!(conclude(&facts, None).accounts[0].state.as_str(), "serving");
}

#[test]
fn a_trusted_certificate_that_expires_is_only_a_notice_beside_its_successor() {
    let ca = authority::of_account(AccountId(1)).unwrap();
    let issue = |days: u64| {
        authority::issue_client(&ca, "api", Duration::from_hours(24 * days)).unwrap().certificate
    };
    let after = |days: i64, certificates: Vec<String>| {
        let mut facts = service();
        facts.now += days * DAY;
        declare(&mut facts, "shop", |shop| shop.clients.certificates = certificates);
        assert_eq!(conclude(&facts, None).verdict, Verdict::Healthy);
        headings(&facts, Some("shop"))
    };

    assert!(after(300, vec![issue(365)]).is_empty());
    assert_eq!(after(350, vec![issue(365)]), ["Warning trusted-certificate account shop"]);
    assert_eq!(after(364, vec![issue(365)]), ["Critical trusted-certificate account shop"]);
    let rotating = after(364, vec![issue(365), issue(730)]);
    assert_eq!(rotating, ["Notice trusted-certificate account shop"]);
}

#[test]
fn the_end_of_issued_credentials_is_announced_until_they_are_replaced_or_revoked() {
    fn issue(account: &mut Account, user: &str, days: i64, now: i64) {
        let certificate = IssuedCertificate {
            user: user.to_owned(),
            serial: days.to_string().parse().unwrap(),
            issuer: authority::key_id(&account.authorities[0]).unwrap(),
            not_before: now,
            not_after: now + days * DAY,
        };
        account.note_issued(certificate, now);
    }

    let is_announced = |day: i64, change: fn(&mut Account, i64)| {
        let mut facts = service();
        let mut shop = Account::clone(facts.contents.account("shop").unwrap());
        shop.authorities.push(authority::of_account(shop.id).unwrap());
        issue(&mut shop, "root", 365, facts.now);
        change(&mut shop, facts.now);
        contents(&mut facts).apply(&Change::account(shop));

        facts.now += day * DAY;
        headings(&facts, Some("shop")) == ["Warning client-certificate account shop"]
    };

    let on = |day| is_announced(day, |_, _| {});
    assert_eq!([on(300), on(340), on(364), on(366)], [false, true, true, false]);
    assert!(is_announced(340, |shop, now| issue(shop, "root", 30, now)));
    assert!(is_announced(340, |shop, now| issue(shop, "other", 730, now)));
    assert!(!is_announced(5, |shop, now| issue(shop, "job", 6, now)));

    assert!(!is_announced(340, |shop, now| issue(shop, "root", 730, now)));
    assert!(!is_announced(340, |shop, _| shop.revoked_serials.extend("365".parse())));
    assert!(!is_announced(340, |shop, _| {
        shop.authorities.insert(0, authority::of_account(shop.id).unwrap());
        shop.revoke_authorities(1);
    }));
}

#[test]
fn the_copies_of_an_account_add_their_clients_and_share_their_store() {
    let mut facts = service();
    for (host, revision) in [("h1", 8), ("h2", 7)] {
        let usage = load(&mut facts, "shop", host).usage.as_mut().unwrap();
        usage.revision = revision;
        usage.keys = 5;
    }
    let usage = conclude(&facts, None).accounts[0].usage.unwrap();
    assert_eq!((usage.connections, usage.revision, usage.keys), (2, 8, 5));
}
