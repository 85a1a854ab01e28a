//! Compares the layout of made-up statuses with the files in `testdata/`. `UPDATE=1` rewrites them.

use std::path::Path;

use diagnosis::{Attempt, Examination, Findings, Pages, Subject};
use remote::{Failure, Page};
use wire::doctor::Severity::{Critical, Notice, Warning};
use wire::doctor::{Backup, Detail, Diagnosis, Journal, Member, Progress, Standing, Summary};
use wire::grpc::Code;

use super::view::View;
use super::{json, text};
use crate::commands::layout::Medium;

const NOW_MS: i64 = 1_800_000_000_000;
const HOUR_MS: i64 = 3_600_000;

fn assert_golden(name: &str, found: &str) {
    let folder = Path::new("src/commands/status/testdata");
    let found = format!("{found}\n");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(folder.join(name), &found).unwrap();
    }
    let expected = std::fs::read_to_string(folder.join(name)).unwrap();
    assert!(found == expected, "{name} differs:\n{found}");
}

fn shown(attempts: Vec<Attempt>, medium: Medium) -> String {
    let examination = Examination::of(attempts, Findings::default());
    text::text(&View::of(&examination), medium)
}

/// Also checks that a terminal gets 80 columns.
fn assert_layout(name: &str, attempts: impl Fn() -> Vec<Attempt>) {
    assert_golden(name, &shown(attempts(), Medium::Pipe));
    for line in shown(attempts(), Medium::PlainTerminal).lines() {
        assert!(line.chars().count() <= 80, "{line}");
    }
}

fn attempt(number: u64, result: Result<Diagnosis, Failure>) -> Attempt {
    let endpoint = format!("https://10.0.0.{number}:2379");
    Attempt { endpoint, sent_ms: NOW_MS, received_ms: NOW_MS, result, pages: None }
}

fn member(number: u64, role: &str, lag_entries: u64) -> Member {
    let version = "0.2.0".to_owned();
    Member {
        id: 0xa0 + number,
        name: format!("m{number}"),
        client_urls: vec![format!("https://10.0.0.{number}:2379")],
        progress: Some(Progress { role: role.into(), revision: 90_211, lag_entries, version }),
        ..Member::default()
    }
}

fn detail(name: &str, text: &str) -> Detail {
    Detail { name: name.into(), text: text.into() }
}

fn summary() -> Summary {
    Summary {
        went_back: None,
        ready: true,
        since_ms: NOW_MS - 50 * HOUR_MS,
        leader_id: 0xa1,
        epoch: 4,
        revision: 90_211,
        compact_revision: 88_000,
        keys: 5120,
        leases: 12,
        size_bytes: 412_000_000,
        quota_bytes: 2 << 30,
        alarms: Vec::new(),
        journal: Some(Journal {
            backend: "PostgreSQL".into(),
            place: "postgres://db.example:5432/meridian".into(),
            append_seconds: Some(0.001_84),
            details: vec![detail(
                "durability",
                "an acknowledged write is on the disks of the primary and of one synchronous \
                 standby",
            )],
            ..Journal::default()
        }),
        backup: Some(Backup {
            place: "s3://backups/prod".into(),
            lag_seconds: Some(0.0),
            proven_ms: NOW_MS - 3 * HOUR_MS,
            proven_revision: 81_007,
            jobs: Vec::new(),
        }),
        encryption: vec![
            detail("encryption", "writing with aesgcm:new#75b0cced"),
            detail("rotation", "complete"),
            detail(
                "key",
                "aesgcm:old#ba0ab121 may be destroyed: not needed since 2027-01-14T09:43:48Z",
            ),
        ],
    }
}

/// The diagnosis of the leader of three members.
fn healthy() -> Diagnosis {
    Diagnosis {
        cluster_id: 0xc1,
        member_id: 0xa1,
        name: "m1".into(),
        version: "0.2.0".into(),
        started_ms: NOW_MS,
        finished_ms: NOW_MS,
        members: vec![member(1, "leader", 0), member(2, "follower", 0), member(3, "follower", 2)],
        summary: Some(summary()),
        findings: Vec::new(),
    }
}

fn troubled() -> Diagnosis {
    let mut found = Findings::default();
    found.about(&Subject::Member("m1".into())).add(
        Notice,
        "backup",
        "No continuous backup is configured.",
        "",
    );
    found.about(&Subject::Member("m2".into())).add(
        Warning,
        "unreachable",
        "It does not answer.",
        "Start it.",
    );
    found.about(&Subject::Cluster).add(
        Critical,
        "quota",
        "The NOSPACE alarm is raised: the quota or a disk is full, and writes fail.",
        "Raise --quota-backend-bytes, or delete keys and discard the history with `etcdctl compact \
         90211`.",
    );

    let dead = Member { progress: None, unreachable: "refused".into(), ..member(2, "", 0) };
    let learner = Member { learner: true, ..member(3, "follower", 1) };
    let unstarted = Member { id: 0xa4, ..Member::default() };
    let summary = Summary {
        alarms: vec!["NOSPACE".into()],
        size_bytes: 2 << 30,
        backup: None,
        encryption: Vec::new(),
        ..summary()
    };
    Diagnosis {
        findings: found.all,
        members: vec![unstarted, member(1, "leader", 0), dead, learner],
        summary: Some(summary),
        ..healthy()
    }
}

fn pages(metrics: &str) -> Option<Pages> {
    let page = |body: &str| Page { status: 200, body: body.to_owned() };
    let metrics = format!(
        "etcd_server_version{{server_version=\"3.7.1\"}} 1\netcd_server_is_leader 1\n\
         etcd_server_id{{server_id=\"a1\"}} 1\netcd_debugging_mvcc_keys_total 7\n\
         etcd_debugging_mvcc_current_revision 9\netcd_server_quota_backend_bytes 2.147483648e+09\n\
         etcd_mvcc_db_total_size_in_bytes 20480\netcd_mvcc_db_total_size_in_use_in_bytes 900\n\
         {metrics}"
    );
    Some(Pages::read(Some(&page("ok\n")), None, &page(&metrics)).unwrap())
}

#[test]
fn a_healthy_cluster() {
    assert_layout("healthy.txt", || vec![attempt(1, Ok(healthy()))]);

    let examination = Examination::of(vec![attempt(1, Ok(healthy()))], Findings::default());
    let document = serde_json::to_value(json::document(&View::of(&examination))).unwrap();
    assert_golden("healthy.json", &format!("{document:#}"));
}

#[test]
fn a_cluster_in_trouble() {
    assert_layout("troubled.txt", || vec![attempt(1, Ok(troubled()))]);
}

/// A follower that is this many milliseconds from both the journal and the leader.
fn placed(number: u64, region: &str, milliseconds: f64) -> Member {
    let seconds = milliseconds / 1000.0;
    let standing = Standing {
        connected: true,
        journal_distance_seconds: Some(seconds),
        leader_distance_seconds: Some(seconds),
        lag_seconds: Some(seconds / 2.0),
        relay_id: 0,
    };
    Member { region: region.into(), standing: Some(standing), ..member(number, "follower", 0) }
}

#[test]
fn a_cluster_in_several_regions() {
    assert_layout("regions.txt", || {
        let leader = Member { progress: member(1, "leader", 0).progress, ..placed(1, "west", 0.4) };
        let mut relayed = Member { observer: true, ..placed(4, "east", 70.0) };
        relayed.standing.as_mut().unwrap().relay_id = 0xa2;
        let mut cut_off = placed(5, "south\x1b[2J", 200.0);
        let standing = cut_off.standing.as_mut().unwrap();
        standing.connected = false;
        standing.lag_seconds = Some(42.0);

        let older = member(0, "follower", 2);
        let [far, near] = [placed(2, "east", 70.0), placed(3, "west", 0.6)];
        let members = vec![older, leader, far, near, relayed, cut_off];
        let summary = Summary { backup: None, encryption: Vec::new(), ..summary() };
        vec![attempt(1, Ok(Diagnosis { members, summary: Some(summary), ..healthy() }))]
    });
}

#[test]
fn distances_are_shown_without_regions_only_if_a_member_is_far() {
    let at = |milliseconds| {
        let mut diagnosis = healthy();
        diagnosis.members[0].standing = placed(1, "", 0.4).standing;
        diagnosis.members[1] = placed(2, "", milliseconds);
        shown(vec![attempt(1, Ok(diagnosis))], Medium::Pipe)
    };
    assert_eq!(at(3.0), shown(vec![attempt(1, Ok(healthy()))], Medium::Pipe));
    assert!(at(70.0).contains("70 ms"));
}

#[test]
fn one_of_two_endpoints_is_starting() {
    let starting = || Failure::Starting("waiting for the journal's database".into());
    assert_layout("starting.txt", || vec![attempt(2, Err(starting())), attempt(1, Ok(healthy()))]);
}

#[test]
fn a_member_that_wants_a_user() {
    assert_layout("without-user.txt", || {
        let refused =
            Failure::Status(Code::InvalidArgument, "etcdserver: user name is empty".into());
        let pages = pages(
            "meridian_build_info{version=\"0.2.0\"} 1\nmeridian_verdict 1\n\
             meridian_findings{check=\"certificate\",severity=\"warning\"} 1\n",
        );
        vec![Attempt { pages, ..attempt(1, Err(refused)) }]
    });
}

#[test]
fn an_older_release() {
    assert_layout("older.txt", || {
        let members = healthy().members.into_iter().map(|it| Member { progress: None, ..it });
        let version = "0.1.0".to_owned();
        let older = Diagnosis { summary: None, members: members.collect(), version, ..healthy() };
        let pages = pages("meridian_build_info{version=\"0.1.0\"} 1\n");
        vec![Attempt { pages, ..attempt(1, Ok(older)) }]
    });
}

#[test]
fn etcd() {
    assert_layout("etcd.txt", || {
        let unknown = Failure::Status(Code::Unimplemented, "unknown service".into());
        vec![Attempt { pages: pages(""), ..attempt(1, Err(unknown)) }]
    });
}

#[test]
fn colour_changes_nothing_else() {
    let mut coloured = shown(vec![attempt(1, Ok(troubled()))], Medium::ColourTerminal);
    assert!(coloured.starts_with("\x1b[1m\x1b[31m✗ critical\x1b[0m"), "{coloured}");
    for sequence in ["\x1b[0m", "\x1b[1m", "\x1b[31m", "\x1b[32m", "\x1b[33m"] {
        coloured = coloured.replace(sequence, "");
    }
    assert_eq!(coloured, shown(vec![attempt(1, Ok(troubled()))], Medium::PlainTerminal));
}

#[test]
fn a_long_or_hostile_name_breaks_neither_the_width_nor_the_terminal() {
    let mut diagnosis = healthy();
    diagnosis.members[1].name = "ip-10-0-0-2.eu-central-1.compute.internal\x1b[2J".into();
    let text = shown(vec![attempt(1, Ok(diagnosis))], Medium::PlainTerminal);
    assert!(!text.contains('\x1b') && text.contains("compute.internal"), "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
}
