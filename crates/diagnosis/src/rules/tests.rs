//! Each test changes the facts of a healthy member and names the findings that follow.

mod regions;

use std::sync::Arc;
use std::time::Duration;

use basics::settings::WhenFull;
use encryption::rotation::Phase;
use engine::replication::Role;
use engine::{EngineError, PossibleLoss};
use journal::file::Shortage;
use journal::remote::Outage;
use observe::connections::Presented;
use observe::encryption::Rotating;
use observe::limits::Limits;
use observe::usage::{Point, PrefixUsage, Report, Size};
use security::{FileDates, Outgoing, Validity};
use state::{Alarm, AlarmType, Level, MemberId, Revision, Timestamp};
use storage::values::Pressure;
use wire::doctor::{Diagnosis, Finding, Severity};
use wire::grpc::{Code, Limit, Status};

use super::format::quoted;
use super::{evaluate, has_problem};
use crate::facts::{
    Backend, Certificate, Database, Disk, Facts, Files, Origin, Runtime, Settings, Share,
};
use crate::peers::{ArchiveProgress, Position};
use crate::recent::Totals;
use crate::{Check, Findings, Verdict, redacted};

fn healthy_files() -> Files {
    let disk = Ok(Disk { writable: true, ..Disk::default() });
    Files {
        lacks_journal: false,
        is_displaced: false,
        is_outside_member: false,
        contains_archive: false,
        disk,
        certificates: Vec::new(),
        descriptors: None,
    }
}

fn healthy_runtime() -> Runtime {
    let member = MemberId(1);
    Runtime {
        status: engine::Status {
            member,
            leader: member,
            quota: Some(8 << 30),
            ..Default::default()
        },
        position: Position::default(),
        survey: Arc::default(),
        standings: Vec::new(),
        level: Level::NEWEST,
        is_stopping: false,
        diverged: None,
        outage: None,
        read: Ok(Duration::ZERO),
        recent: Totals { appends: 1000, ..Totals::default() },
        live_bytes: 0,
        was_compacted: true,
        limits: Vec::new(),
        write_wait: Duration::ZERO,
        connections: Some(Share { used: 1, limit: 1000 }),
        client_certificates: Vec::new(),
        slow_watchers: 0,
        audit_blocked: None,
        archive_error: None,
        encryption_problems: Vec::new(),
        rotating: None,
        usage: Arc::default(),
    }
}

fn findings(change: impl FnOnce(&mut Facts)) -> Vec<Finding> {
    let mut facts = Facts {
        name: "m1".into(),
        now: 0,
        settings: Settings { archive: Some("file:///a".into()), ..Settings::default() },
        files: Some(Arc::new(healthy_files())),
        database: None,
        shown: None,
        runtime: Some(healthy_runtime()),
    };
    change(&mut facts);

    let findings = evaluate(&facts);
    for finding in &findings {
        assert!(Check::of(finding).is_some(), "{finding:?}");
        assert!(!finding.remedy.is_empty(), "{finding:?}");
    }
    findings
}

fn found(change: impl FnOnce(&mut Facts)) -> String {
    let names = findings(change).into_iter().map(|it| format!("{:?} {}", it.severity(), it.check));
    names.collect::<Vec<_>>().join(", ")
}

fn running(change: impl FnOnce(&mut Runtime)) -> String {
    found(|facts| change(facts.runtime.as_mut().unwrap()))
}

fn with_files(change: impl FnOnce(&mut Files)) -> String {
    let mut files = healthy_files();
    change(&mut files);
    found(|facts| facts.files = Some(Arc::new(files)))
}

/// A database in which the backend's rules have found these things.
fn inspected(found: &[(Severity, Check)]) -> Database {
    let mut findings = Findings::default();
    for &(severity, check) in found {
        findings.add(severity, check, "A problem.", "A remedy.");
    }
    Database::Inspected { findings, is_empty: false }
}

fn refuse(runtime: &mut Runtime, status: impl Into<Status>) {
    let limits = Limits::default();
    limits.note(&status.into());
    runtime.limits.extend(limits.recent());
}

#[test]
fn each_fault_of_a_running_member_has_one_finding() {
    assert_eq!(running(|_| {}), "");
    assert_eq!(running(|it| it.read = Err(EngineError::Timeout)), "Critical read");
    assert_eq!(running(|it| it.read = Ok(Duration::from_secs(3))), "Warning lag");
    assert_eq!(running(|it| it.status.leader = MemberId(0)), "Critical leader");
    assert_eq!(running(|it| it.status.role = Role::Detached), "Warning leader");
    assert_eq!(running(|it| it.write_wait = Duration::from_secs(1)), "");
    assert_eq!(running(|it| it.write_wait = Duration::from_secs(9)), "Critical stalled");
    assert_eq!(running(|it| it.is_stopping = true), "Critical stopping");
    assert_eq!(running(|it| it.diverged = Some("slot 9".into())), "Critical lost-entries");
    assert_eq!(running(|it| it.level = Level::FIRST), "Notice level");
    assert_eq!(running(|it| it.recent.append_seconds = 80.0), "Warning latency");
    assert_eq!(running(|it| it.recent.throttled_requests = 80), "Warning throttling");
    assert_eq!(running(|it| it.slow_watchers = 1), "Notice slow-watchers");
    assert_eq!(running(|it| it.status.checkpoint_error = Some("EIO".into())), "Warning checkpoint");
    assert_eq!(running(|it| it.encryption_problems.push("KMS".into())), "Warning encryption");
    assert_eq!(running(|it| it.audit_blocked = Some(WhenFull::Wait)), "Critical audit");
    assert_eq!(running(|it| it.audit_blocked = Some(WhenFull::Drop)), "Warning audit");

    let scarce = Some(Share { used: 900, limit: 1000 });
    assert_eq!(running(|it| it.connections = scarce), "Warning open-files");
    assert_eq!(with_files(|it| it.descriptors = scarce), "Warning open-files");

    let alarm = |alarm| running(|it| it.status.alarms.push(Alarm { member: MemberId(1), alarm }));
    assert_eq!(alarm(AlarmType::NoSpace), "Critical quota");
    assert_eq!(alarm(AlarmType::Corrupt), "Critical corruption");
    for shortage in [Shortage::Space, Shortage::Descriptors] {
        assert_eq!(running(|it| it.status.shortage = Some(shortage)), "Critical writes");
    }
    assert_eq!(running(|it| it.status.journal_is_full = true), "Critical writes");
    let leaderless_and_full = running(|it| {
        it.status.journal_is_full = true;
        it.status.leader = MemberId(0);
        it.encryption_problems.push("cannot announce the keys".into());
    });
    assert_eq!(leaderless_and_full, "Critical writes");

    let pressure = |pressure| running(|it| it.status.values.pressure = pressure);
    assert_eq!(pressure(Pressure::SlowDisk), "Warning memory");
    assert_eq!(pressure(Pressure::FailingDisk), "Critical memory");
    assert_eq!(pressure(Pressure::TooManyKeys), "Critical memory");
    assert_eq!(running(|it| it.status.values.awaited = 1), "Warning fetching");
}

#[test]
fn an_outage_is_reported_by_its_most_exact_cause_and_without_its_consequences() {
    let outage = |database: Option<Database>| {
        let all = findings(|facts| {
            facts.settings.backend = Backend::Postgres;
            facts.database = database.map(Arc::new);
            let runtime = facts.runtime.as_mut().unwrap();
            let error = Some("Connection refused (os error 111): start it".to_owned());
            runtime.outage = Some(Outage { lasted: Duration::from_secs(9), error });
            runtime.status.leader = MemberId(0);
            runtime.read = Err(EngineError::Timeout);
            runtime.encryption_problems.push("cannot list the checkpoints".into());
            refuse(runtime, EngineError::TooManyRequests);
        });
        let [only] = all.try_into().unwrap();
        only
    };

    for database in [None, Some(Database::Failed("another error".into()))] {
        let Finding { check, problem, remedy, .. } = outage(database);
        assert_eq!(check, "database");
        assert!(problem.ends_with("for 9 s: Connection refused: start it"), "{problem}");
        assert!(remedy.contains("the new --journal if it has missed"), "{remedy}");
    }
    assert_eq!(outage(Some(inspected(&[]))).check, "database");
    let exact = outage(Some(inspected(&[(Severity::Critical, Check::MissingStandby)])));
    assert_eq!([exact.check, exact.subject], ["missing-standby", "member m1"]);
    let empty = Database::Inspected { findings: Findings::default(), is_empty: true };
    assert_eq!(outage(Some(empty)).check, "empty-database");
}

#[test]
fn a_database_that_refuses_only_new_connections_is_a_warning_unless_no_member_runs() {
    let refuses =
        |facts: &mut Facts| facts.database = Some(Arc::new(Database::Failed("no".into())));
    assert_eq!(found(refuses), "Warning database");
    let before_start = found(|facts| {
        refuses(facts);
        facts.runtime = None;
    });
    assert_eq!(before_start, "Critical database");
}

#[test]
fn a_member_that_cannot_reach_its_database_to_start_may_have_missed_a_move() {
    let all = findings(|facts| {
        facts.database = Some(Arc::new(Database::Failed("no".into())));
        facts.runtime = None;
    });
    assert!(all[0].remedy.contains("the new --journal"), "{all:?}");
}

#[test]
fn few_appends_are_rated_only_if_they_have_taken_long() {
    let appends = |appends, append_seconds| {
        running(|it| it.recent = Totals { appends, append_seconds, throttled_requests: 0 })
    };
    assert_eq!([appends(5, 2.0), appends(5000, 30.0)], ["", ""]);
    assert_eq!(appends(15, 30.0), "Warning latency");
}

#[test]
fn a_lasting_warning_does_not_have_the_database_inspected_more_often() {
    assert!(!has_problem(&inspected(&[(Severity::Warning, Check::DatabaseTls)])));
    assert!(has_problem(&inspected(&[(Severity::Critical, Check::MissingStandby)])));
    assert!(has_problem(&inspected(&[(Severity::Warning, Check::Vacuum)])));
}

#[test]
fn each_limit_has_a_finding() {
    let status = |limit| Status::fixed(Code::ResourceExhausted, "no room").at_limit(limit);
    let exhausted = |limit| running(|it| refuse(it, status(limit)));
    assert_eq!(running(|it| refuse(it, EngineError::TooManyRequests)), "Warning overload");
    assert_eq!(exhausted(Limit::Other), "Warning overload");
    assert_eq!(exhausted(Limit::Logins), "Warning logins");
    assert_eq!(exhausted(Limit::Snapshots), "Warning snapshots");
    assert_eq!(exhausted(Limit::HeldViews), "Warning slow-reader");
    assert_eq!(exhausted(Limit::RequestMemory), "Notice request-memory");
}

#[test]
fn history_is_rated_by_the_quota_and_by_whether_anybody_compacts() {
    let megabytes = |live: u64, used: u64, quota: u64, was_compacted| {
        running(|it| {
            it.live_bytes = live << 20;
            it.status.in_use_bytes = used << 20;
            it.status.quota = Some(quota << 20);
            it.was_compacted = was_compacted;
        })
    };
    assert_eq!(megabytes(1, 30, 100, false), "Warning history");
    assert_eq!([megabytes(1, 30, 100, true), megabytes(40, 70, 100, false)], ["", ""]);
    assert_eq!(megabytes(1, 90, 100, true), "Warning quota, Warning history");
    assert_eq!(megabytes(1, 1100, 8000, true), "Warning history");
}

#[test]
fn the_archive_may_lag_less_once_it_fails() {
    let archive = |seconds, is_failing| {
        let lag = Duration::from_secs(seconds);
        let archive = ArchiveProgress { lag, is_failing, ..ArchiveProgress::default() };
        running(|it| it.position.archive = Some(archive))
    };
    assert_eq!([archive(30, false), archive(5, true)], ["", ""]);
    assert_eq!([archive(90, false), archive(30, true)], ["Warning archive-lag"; 2]);
    assert_eq!(archive(4000, true), "Critical archive-lag");

    let unproven = ArchiveProgress { is_proof_failing: true, ..ArchiveProgress::default() };
    assert_eq!(running(|it| it.position.archive = Some(unproven)), "Warning archive-proof");
}

#[test]
fn a_rotation_becomes_a_warning_when_it_stands_still() {
    let minutes = |phase, minutes: u64| {
        let unchanged_for = Duration::from_secs(minutes * 60);
        let rotating = Rotating { phase, description: String::new(), unchanged_for };
        running(|it| it.rotating = Some(rotating))
    };
    let waiting = || Phase::Waiting("for m2".into());
    assert_eq!(minutes(Phase::Checking, 0), "");
    assert_eq!([minutes(waiting(), 0), minutes(Phase::Draining, 20)], ["Notice rotation"; 2]);
    assert_eq!([minutes(waiting(), 2), minutes(Phase::Draining, 40)], ["Warning rotation"; 2]);
}

#[test]
fn a_redacted_diagnosis_has_the_same_verdict_and_none_of_the_texts() {
    let findings = findings(|facts| {
        let runtime = facts.runtime.as_mut().unwrap();
        runtime.status.checkpoint_error = Some("/secret/path".into());
        let [subject, address] = ["CN=secret", "secret.example"].map(String::from);
        let certificate = Presented { not_after: 9, not_before: -9000, subject, address };
        runtime.client_certificates.push(certificate);
    });
    assert_eq!(format!("{findings:?}").matches("secret").count(), 4);

    let public = redacted(Diagnosis { findings, ..Diagnosis::default() }).findings;
    assert_eq!((public.len(), Verdict::of(&public)), (2, Verdict::Warning));
    assert!(!format!("{public:?}").contains("secret"), "{public:?}");
}

#[test]
fn free_space_is_rated_by_amount_and_share() {
    let disk = |free_mb: u64, total_mb: u64| {
        let free_bytes = free_mb << 20;
        let total_bytes = total_mb << 20;
        let disk = Disk { free_bytes, total_bytes, writable: true, path: "/d".into() };
        with_files(|it| it.disk = Ok(disk))
    };
    assert_eq!([disk(50_000, 1_000_000), disk(800, 1000)], ["", ""]);
    assert_eq!(disk(900, 10_000), "Warning disk-space");
    assert_eq!(disk(100, 10_000), "Critical disk-space");
    assert_eq!(with_files(|it| it.disk = Ok(Disk::default())), "Critical disk");
}

const fn in_hours(from: i64, to: i64) -> Validity {
    Validity { not_before: from * 3600, not_after: to * 3600 }
}

fn with_certificate(origin: Origin, validity: Validity, outgoing: Option<Outgoing>) -> String {
    let dates = Ok(FileDates { validity, outgoing });
    with_files(|it| it.certificates.push(Certificate { flag: "", path: "c".into(), origin, dates }))
}

#[test]
fn a_generated_certificate_is_announced_only_where_clients_may_have_a_copy() {
    let ending = |origin| with_certificate(origin, in_hours(-8000, 100), None);
    assert_eq!(ending(Origin::GeneratedForClients), "Warning certificate");
    assert_eq!(ending(Origin::GeneratedForPeers), "");
}

#[test]
fn certificates_are_rated_by_their_lifetime() {
    let hours = |from, to| with_certificate(Origin::Operator, in_hours(from, to), None);
    assert_eq!([hours(-8000, 760), hours(-16, 8)], ["", ""]);
    assert_eq!([hours(-8000, 700), hours(-21, 3)], ["Warning certificate"; 2]);
    assert_eq!([hours(-8000, 100), hours(-9, -1), hours(1, 9000)], ["Critical certificate"; 3]);
}

#[test]
fn only_steady_growth_is_reported_and_only_for_the_longest_prefix() {
    let grows = |step_seconds: u64, thousands: &[u64]| {
        let usage = |prefix: &str| {
            let point = |(n, keys): (u64, &u64)| Point {
                at: n * step_seconds,
                value: Size { keys: keys * 1000, ..Size::default() },
            };
            let history = (0..).zip(thousands).map(point).collect();
            PrefixUsage { prefix: prefix.into(), size: Size::default(), history }
        };
        let prefixes = ["", "/", "/a/"].map(usage).into();
        running(|it| it.usage = Arc::new(Report { prefixes, ..Report::default() }))
    };
    assert_eq!(grows(3600, &[5, 5, 5, 5, 5, 10, 20, 19, 30, 40]), "Warning prefix-growth");
    assert_eq!(grows(300, &[10, 20, 30, 40]), "Notice prefix-growth");
    assert_eq!(grows(3600, &[1, 2, 3, 90, 91, 92]), "", "a step");
    assert_eq!(grows(3600, &[10, 20, 30, 40, 40, 40, 40]), "", "a plateau");
    assert_eq!(grows(3600, &[10, 20, 30, 40, 10, 20, 30, 40]), "", "a sawtooth");
    assert_eq!(grows(3600, &[1000, 1010, 1020, 1030]), "", "a small share");
}

#[test]
fn keys_cannot_escape_from_a_suggested_command() {
    assert_eq!(quoted("/registry/pods/"), "/registry/pods/");
    assert_eq!(quoted(b"a';`b\n\xff"), r"$'a\047\073\140b\012\377'");
}

#[test]
fn only_a_shared_journal_without_an_archive_is_warned_of_a_new_store() {
    let has_notice = |change: fn(&mut Facts)| {
        let found = found(|facts| {
            let backend = Backend::Bucket;
            facts.settings = Settings { backend, may_create_store: true, ..Settings::default() };
            change(facts);
        });
        found.contains("Notice may-create-store")
    };

    assert!(has_notice(|_| {}));
    assert!(!has_notice(|facts| facts.settings.may_create_store = false));
    assert!(!has_notice(|facts| facts.settings.archive = Some("file:///a".into())));
    assert!(!has_notice(|facts| facts.settings.backend = Backend::File));
    assert!(!has_notice(|facts| facts.runtime = None), "the first start needs `new`");
}

#[test]
fn a_possible_loss_is_a_warning_for_an_hour_and_ends_after_a_day() {
    let after = |seconds: i64, change: fn(&mut Settings)| {
        let mut found = findings(|facts| {
            facts.now = 60 + seconds;
            change(&mut facts.settings);
            facts.runtime.as_mut().unwrap().status.possible_loss = Some(PossibleLoss {
                time: Timestamp(60_000),
                cause: "the database was promoted".into(),
                revision: Revision(7),
                begins_timeline: true,
            });
        });
        found.retain(|finding| Check::PossibleLoss.has_found(finding));
        found.pop()
    };

    let severities = [3599, 3600, 86_400].map(|it| after(it, |_| {}).map(|it| it.severity()));
    assert_eq!(severities, [Some(Severity::Warning), Some(Severity::Notice), None]);

    let remedy = |change| after(0, change).unwrap().remedy;
    assert!(remedy(|_| {}).contains("`meridian rollback --to 1970-01-01T00:00:59.999Z --dry-run`"));
    assert!(remedy(|it| it.account = Some("shop".into())).contains("account rollback shop --to"));
    assert!(!remedy(|it| it.archive = None).contains("rollback"));
}

#[test]
fn an_account_is_told_of_its_document_and_not_of_what_its_host_reports() {
    let found = findings(|facts| {
        facts.settings = Settings {
            backend: Backend::Postgres,
            account: Some("shop".into()),
            ..Settings::default()
        };
        let runtime = facts.runtime.as_mut().unwrap();
        runtime.status.in_use_bytes = 7 << 30;
        runtime.live_bytes = 1 << 30;
    });

    let checks: Vec<&str> = found.iter().map(|finding| finding.check.as_str()).collect();
    assert_eq!(checks, ["quota", "history"]);
    for finding in &found {
        assert!(finding.remedy.contains("document") && !finding.remedy.contains("--"));
    }
}
