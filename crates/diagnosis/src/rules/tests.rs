//! Each test changes the facts of a healthy member and names the findings that follow.

use std::sync::Arc;
use std::time::Duration;

use cosmos_journal::{Indexing, Throughput};
use observe::usage::{Point, PrefixUsage, Report, Size};
use postgres_journal::Catalog;
use security::Validity;
use state::{Alarm, AlarmType, MemberId};

use super::evaluate;
use super::format::quoted;
use crate::facts::{Certificate, Disk, Facts, Gauges, Journal, Runtime};

fn found(change: impl FnOnce(&mut Facts)) -> String {
    let mut facts = Facts {
        name: "m1".into(),
        now: 0,
        has_archive: true,
        unsafe_no_fsync: false,
        disk: Ok(Disk { writable: true, ..Disk::default() }),
        certificates: Vec::new(),
        journal: Journal::File,
        runtime: Some(Runtime {
            status: engine::Status {
                leader: MemberId(1),
                quota: Some(8 << 30),
                ..Default::default()
            },
            live_bytes: 0,
            read: Ok(Duration::ZERO),
            usage: Arc::default(),
            gauges: Gauges { appends: 1000.0, max_files: 1000.0, ..Gauges::default() },
        }),
    };
    change(&mut facts);
    let names = evaluate(&facts).into_iter().map(|it| format!("{:?} {}", it.severity(), it.check));
    names.collect::<Vec<_>>().join(", ")
}

fn running(change: impl FnOnce(&mut Runtime)) -> String {
    found(|facts| change(facts.runtime.as_mut().unwrap()))
}

#[test]
fn each_fault_of_a_running_member_has_one_finding() {
    assert_eq!(running(|_| {}), "");
    assert_eq!(running(|it| it.read = Err("timed out".into())), "Critical read");
    assert_eq!(running(|it| it.read = Ok(Duration::from_secs(3))), "Warning lag");
    assert_eq!(running(|it| it.status.leader = MemberId(0)), "Critical leader");
    assert_eq!(
        running(|it| it.status.role = engine::replication::Role::Detached),
        "Warning leader"
    );
    assert_eq!(running(|it| it.gauges.append_seconds = 80.0), "Warning latency");
    assert_eq!(running(|it| it.gauges.throttled_requests = 80.0), "Warning throttling");
    assert_eq!(running(|it| it.gauges.open_files = 900.0), "Warning open-files");
    assert_eq!(running(|it| it.gauges.encryption_problems = 1.0), "Warning encryption");
    assert_eq!(running(|it| it.gauges.archive_lag_seconds = 30.0), "");
    assert_eq!(running(|it| it.gauges.archive_lag_seconds = 4000.0), "Critical archive-lag");
    assert_eq!(running(|it| it.status.in_use_bytes = 7 << 30), "Warning quota, Warning history");
    let alarm = |alarm| running(|it| it.status.alarms.push(Alarm { member: MemberId(1), alarm }));
    assert_eq!(alarm(AlarmType::NoSpace), "Critical quota");
    assert_eq!(alarm(AlarmType::Corrupt), "Critical corruption");
    let full = Some(journal::file::Shortage::Space);
    assert_eq!(running(|it| it.status.shortage = full), "Critical writes");
    let pressure = |pressure| running(|it| it.status.values.pressure = pressure);
    assert_eq!(pressure(engine::Pressure::SlowDisk), "Warning memory");
    assert_eq!(pressure(engine::Pressure::TooManyKeys), "Critical memory");
}

#[test]
fn free_space_is_rated_by_amount_and_share() {
    let disk = |free_mb: u64, total_mb: u64| {
        let free_bytes = free_mb << 20;
        let total_bytes = total_mb << 20;
        found(|it| {
            it.disk = Ok(Disk { free_bytes, total_bytes, writable: true, path: "/d".into() })
        })
    };
    assert_eq!([disk(50_000, 1_000_000), disk(800, 1000)], ["", ""]);
    assert_eq!(disk(900, 10_000), "Warning disk-space");
    assert_eq!(disk(100, 10_000), "Critical disk-space");
    assert_eq!(found(|it| it.disk = Ok(Disk::default())), "Critical disk");
}

#[test]
fn certificates_are_rated_by_their_lifetime() {
    let hours = |from: i64, to: i64| {
        let validity = Ok(Validity { not_before: from * 3600, not_after: to * 3600 });
        found(|it| it.certificates.push(Certificate { flag: "", path: "c".into(), validity }))
    };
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
fn standbys_are_counted_against_the_required_number() {
    let database = |names: &str, dead_rows| {
        let catalog = Some(Catalog {
            standby_names: names.into(),
            synchronous_standbys: Some(1),
            free_connections: 9,
            connection_limit: true,
            autovacuum: true,
            dead_rows,
            ..Catalog::default()
        });
        let inspection =
            postgres_journal::Inspection { catalog, requires_standby: true, ..Default::default() };
        found(|it| it.journal = Journal::Postgres(Box::new(inspection)))
    };
    assert_eq!(["a, b", "ANY 1 (a, b)"].map(|names| database(names, 0)), ["", ""]);
    for names in ["any 2 (a, b)", "FIRST 2(a, b)", "2 (*)"] {
        assert_eq!(database(names, 0), "Critical missing-standby");
    }
    assert_eq!(database("a", 2_000_000), "Warning vacuum");
}

#[test]
fn a_single_region_and_the_metadata_address_are_notices() {
    let account = cosmos_journal::Inspection {
        guarantee: String::new(),
        regions: 1,
        may_lose_writes: false,
        container: Some((Throughput::Shared, Indexing::Slot)),
        contacts_metadata: true,
    };
    let findings = found(|it| it.journal = Journal::Cosmos(account));
    assert_eq!(findings, "Notice metadata-address, Notice single-copy");
}

#[test]
fn keys_cannot_escape_from_a_suggested_command() {
    assert_eq!(quoted("/registry/pods/"), "/registry/pods/");
    assert_eq!(quoted(b"a';`b\n\xff"), r"$'a\047\073\140b\012\377'");
}
