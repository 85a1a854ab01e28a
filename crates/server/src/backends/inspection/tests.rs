//! Each test changes what a healthy database shows and names the findings that follow.

use cosmos_journal::{Indexing, Throughput};
use diagnosis::Findings;
use postgres_journal::{Catalog, Inspection, Transaction};

use super::{cosmos, postgres};

fn found(check: impl FnOnce(&mut Findings)) -> String {
    let mut findings = Findings::default();
    check(&mut findings);
    assert!(findings.all.iter().all(|it| !it.remedy.is_empty()), "{findings:?}");

    let names = findings.all.iter().map(|it| format!("{:?} {}", it.severity(), it.check));
    names.collect::<Vec<_>>().join(", ")
}

/// A database with nothing wrong but what `change` does to its catalog.
fn inspection(change: impl FnOnce(&mut Catalog)) -> Inspection {
    let mut catalog = Catalog {
        synchronous_standbys: Some(1),
        free_connections: 9,
        connection_limit: true,
        autovacuum: true,
        ..Catalog::default()
    };
    change(&mut catalog);
    Inspection { catalog: Some(catalog), requires_standby: true, ..Inspection::default() }
}

fn with_postgres(change: impl FnOnce(&mut Catalog)) -> String {
    found(|out| postgres::check(&inspection(change), out))
}

#[test]
fn unverified_tls_and_a_disabled_autovacuum_are_warnings() {
    let unverified = Inspection { unverified_tls: true, ..inspection(|_| {}) };
    assert_eq!(found(|out| postgres::check(&unverified, out)), "Warning database-tls");
    assert_eq!(with_postgres(|it| it.autovacuum = false), "Warning vacuum");
}

#[test]
fn an_open_transaction_is_rated_by_its_age() {
    let open = |age, seconds| {
        with_postgres(|it| it.oldest_transaction = Some(Transaction { pid: 7, age, seconds }))
    };
    assert_eq!([open(10, Some(9000)), open(5000, Some(1))], ["", ""]);
    assert_eq!([open(5000, Some(60)), open(5000, None)], ["Notice vacuum"; 2]);
    assert_eq!([open(5000, Some(900)), open(2_000_000, None)], ["Warning vacuum"; 2]);
}

#[test]
fn standbys_are_counted_against_the_required_number() {
    let database = |names: &str, dead_rows| {
        with_postgres(|catalog| {
            catalog.standby_names = names.into();
            catalog.dead_rows = dead_rows;
        })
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
    let findings = found(|out| cosmos::check(&account, out));
    assert_eq!(findings, "Notice metadata-address, Notice single-copy");
}
