//! Linearizable reads without a write, on real servers: they are taken only while every standby
//! still follows the primary.

use std::time::{Duration, Instant};

use bytes::Bytes;
use journal::{Append, Journal, Nonce, Slot};
use postgres_journal::{Address, Options, Pool, PostgresJournal};

use crate::standby::Pair;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A primary that waits for its standby, which has `application_name` if that is not empty.
fn synchronous_pair(application_name: &str) -> Pair {
    let pair = Pair::start();
    let upstream = format!("host=127.0.0.1 port={} user=postgres", pair.ports[0]);
    let name = match application_name {
        "" => String::new(),
        name => format!(" application_name={name}"),
    };
    pair.ask(1, &format!("ALTER SYSTEM SET primary_conninfo = '{upstream}{name}'"));
    pair.ask(1, "SELECT pg_reload_conf()");
    pair.until(1, "SELECT count(*) = 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'");
    if !application_name.is_empty() {
        let named = format!("application_name = '{application_name}'");
        pair.until(0, &format!("SELECT count(*) = 1 FROM pg_stat_replication WHERE {named}"));
    }
    pair.ask(0, "ALTER SYSTEM SET synchronous_standby_names = '*'");
    pair.ask(0, "SELECT pg_reload_conf()");
    pair.until(0, "SELECT count(*) = 1 FROM pg_stat_replication WHERE sync_state = 'sync'");
    pair
}

async fn open(url: &str) -> PostgresJournal {
    let options = Options { deadline: Duration::from_secs(3), ..Options::default() };
    PostgresJournal::open(Address::parse(url).expect("an address"), options).await.expect("open")
}

async fn append(journal: &PostgresJournal, slot: u64) {
    let outcome = journal.append(Slot(slot), Nonce(slot.into()), Bytes::from_static(b"body")).await;
    assert!(matches!(outcome, Append::Committed), "{outcome:?}");
}

/// Asks for the tail until one answer has needed no write.
async fn until_witnessed(journal: &PostgresJournal, tail: u64) {
    let began = Instant::now();
    let before = journal.stats().witnessed();
    while journal.stats().witnessed() == before {
        assert_eq!(journal.tail().await, Ok(Slot(tail)));
        assert!(began.elapsed() < TIMEOUT, "every read has written");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_read_without_a_write_sees_the_appends_of_others() {
    let pair = synchronous_pair("second");
    let [writer, reader] = [open(&pair.url()).await, open(&pair.url()).await];
    for slot in 1..=20 {
        append(&writer, slot).await;
        assert_eq!(reader.tail().await, Ok(Slot(slot + 1)));
        reader.remember(Slot(slot), Some(Nonce(slot.into())));
        until_witnessed(&reader, slot + 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_former_primary_answers_no_read_once_its_standby_is_promoted() {
    let pair = synchronous_pair("second");
    let reader = open(&pair.url()).await;
    append(&reader, 1).await;
    until_witnessed(&reader, 2).await;
    let end = pair.ask(0, "SELECT pg_current_wal_flush_lsn()");
    pair.until(1, &format!("SELECT pg_last_wal_replay_lsn() >= '{end}'"));

    // A read of entries passes a barrier, so the next is not due when the standby is promoted. The
    // old primary runs on.
    assert_eq!(reader.read(Slot(1), 1).await.expect("read").len(), 1);
    let witnessed = reader.stats().witnessed();
    pair.promote();

    let answer = reader.tail().await;
    assert_eq!(reader.stats().witnessed(), witnessed, "the former primary has answered {answer:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_logs_of_a_pool_read_without_a_write_until_the_standby_is_promoted() {
    let pair = synchronous_pair("second");
    let options = || Options { deadline: Duration::from_secs(3), ..Options::default() };
    let pool = Pool::open(Address::parse(&pair.url()).unwrap(), options()).await.unwrap();
    let reader = pool.journal(options()).await.unwrap();
    let other = pool.journal(Options { log: "other".into(), ..options() }).await.unwrap();
    append(&other, 1).await;

    let writer = open(&pair.url()).await;
    for slot in 1..=10 {
        append(&writer, slot).await;
        let tails = tokio::join!(other.tail(), reader.tail());
        assert_eq!(tails, (Ok(Slot(2)), Ok(Slot(slot + 1))));
        reader.remember(Slot(slot), Some(Nonce(slot.into())));
        tokio::join!(until_witnessed(&other, 2), until_witnessed(&reader, slot + 1));
    }

    let (reads, witnessed) = (pool.stats().reads, reader.stats().witnessed());
    let mut tails = 0;
    while reader.stats().witnessed() == witnessed {
        assert_eq!(reader.tail().await, Ok(Slot(11)));
        tails += 1;
    }
    assert!(pool.stats().reads - reads >= tails, "the pool counts reads without a write too");

    let witnessed = reader.stats().witnessed();
    pair.promote();
    let answer = reader.tail().await;
    assert_eq!(reader.stats().witnessed(), witnessed, "the former primary has answered {answer:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn reads_write_if_the_standby_cannot_be_told_from_others_or_is_not_in_the_address() {
    for (name, hosts) in [("", 2), ("second", 1)] {
        let pair = synchronous_pair(name);
        let hosts: Vec<_> =
            pair.ports[..hosts].iter().map(|it| format!("127.0.0.1:{it}")).collect();
        let url = format!("postgres://postgres@{}/postgres?sslmode=disable", hosts.join(","));
        let journal = open(&url).await;
        append(&journal, 1).await;
        for _ in 0..300 {
            assert_eq!(journal.tail().await, Ok(Slot(2)));
        }
        assert_eq!(journal.stats().witnessed(), 0);
    }
}

/// Such a standby can be promoted while the receiver of the other has not yet noticed a cut.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn reads_write_while_a_standby_of_the_setting_or_the_address_is_away() {
    let pair = synchronous_pair("second");
    let with_third_host = pair.url().replace("/postgres?", ",127.0.0.1:1/postgres?");
    for (names, url) in [("second", with_third_host), ("ANY 1 (second, third)", pair.url())] {
        pair.ask(0, &format!("ALTER SYSTEM SET synchronous_standby_names = '{names}'"));
        pair.ask(0, "SELECT pg_reload_conf()");
        pair.until(0, &format!("SELECT current_setting('synchronous_standby_names') = '{names}'"));

        let journal = open(&url).await;
        append(&journal, 1).await;
        for _ in 0..300 {
            assert_eq!(journal.tail().await, Ok(Slot(2)));
        }
        assert_eq!(journal.stats().witnessed(), 0, "{names}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_primary_may_be_among_the_named_standbys() {
    let pair = synchronous_pair("second");
    pair.ask(0, "ALTER SYSTEM SET cluster_name = 'first'");
    pair.ask(0, "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (\"second\", \"first\")'");
    pair.kill_primary();
    pair.launch(0);

    let journal = open(&pair.url()).await;
    append(&journal, 1).await;
    until_witnessed(&journal, 2).await;
}

/// A standby that has been promoted is no longer connected to any server.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn reads_write_once_a_server_has_followed_the_standby_until_the_next_reload() {
    let pair = synchronous_pair("second");
    let mut follower = pair.follow(1, "third");
    let journal = open(&pair.url()).await;
    append(&journal, 1).await;
    for _ in 0..300 {
        assert_eq!(journal.tail().await, Ok(Slot(2)));
    }
    pair.ask(1, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication");
    follower.wait().expect("it ends with its connection");

    // The next survey is ten seconds after the first.
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(12) {
        assert_eq!(journal.tail().await, Ok(Slot(2)));
    }
    assert_eq!(journal.stats().witnessed(), 0);

    pair.ask(0, "SELECT pg_reload_conf()");
    until_witnessed(&journal, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_program_that_only_copies_the_log_leaves_reads_fast() {
    let pair = synchronous_pair("second");
    pair.ask(0, "ALTER SYSTEM SET synchronous_standby_names = 'second'");
    pair.ask(0, "SELECT pg_reload_conf()");
    let mut copier = pair.follow(0, "pg_receivewal");

    let journal = open(&pair.url()).await;
    append(&journal, 1).await;
    until_witnessed(&journal, 2).await;
    pair.kill_primary();
    copier.wait().expect("it ends with its connection");
}
