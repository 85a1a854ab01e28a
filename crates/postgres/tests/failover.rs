//! A failover to an asynchronous standby that lacks the last entries, on real servers: every client
//! that knows one of them notices before it answers or writes again. And a primary that
//! vanishes without a word is given up as soon as its standby is promoted.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use journal::{Append, Continuation, Evidence, Journal, JournalError, Nonce, Slot};
use postgres_journal::{
    Address, Lifetime, MissingRight, Options, Pool, PostgresJournal, missing_rights,
};

use crate::proxy::{Mode, Proxy};
use crate::standby::Pair;

const TIMEOUT: Duration = Duration::from_secs(60);

/// With one heartbeat only, no standby becomes an outdated copy, however slow the test is.
fn options() -> Options {
    let heartbeat_interval = Duration::from_secs(3600);
    Options { deadline: Duration::from_secs(3), heartbeat_interval, ..Options::default() }
}

async fn open_with(pair: &Pair, options: Options) -> PostgresJournal {
    let address = Address::parse(&pair.url()).expect("an address");
    PostgresJournal::open(address, options).await.expect("open")
}

async fn open(pair: &Pair) -> PostgresJournal {
    open_with(pair, options()).await
}

/// Admits the present server, as a member does.
fn as_member(journal: PostgresJournal) -> PostgresJournal {
    journal.append_only_to(journal.lifetime().expect("a lifetime"));
    journal
}

/// Waits until so many processes count as running, and each has sent a heartbeat.
fn until_registered(pair: &Pair, processes: usize) {
    let rows = "FROM meridian_object WHERE log LIKE '_registry' AND parts = 0";
    let all = format!("count(DISTINCT split_part(name, '.', 1)) = {processes}");
    pair.until(0, &format!("SELECT {all} {rows} AND size > 1"));
}

async fn continuation(journal: &PostgresJournal, earlier: Lifetime) -> Continuation {
    loop {
        tail(journal).await.expect("the tail");
        let evidence = Evidence { remembers_entry: true, are_all_registered: true };
        match journal.continuation(earlier, journal.lifetime().expect("a lifetime"), evidence) {
            Continuation::Pending => tokio::time::sleep(Duration::from_millis(20)).await,
            known => return known,
        }
    }
}

async fn refusal(journal: &PostgresJournal, words: &str) {
    let began = Instant::now();
    loop {
        let why = journal.tail().await.expect_err("the server is used").to_string();
        if why.contains(words) {
            return;
        }
        assert!(began.elapsed() < TIMEOUT, "{why}");
    }
}

/// Retries an append until its outcome is known.
async fn append(journal: &PostgresJournal, slot: u64, nonce: u128) -> Append {
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        match journal.append(Slot(slot), Nonce(nonce), Bytes::from_static(b"body")).await {
            Append::Unknown(JournalError::Unavailable(_)) => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            outcome => return outcome,
        }
    }
    panic!("slot {slot} was not settled in time");
}

async fn tail(journal: &PostgresJournal) -> Result<Slot, JournalError> {
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        match journal.tail().await {
            Err(JournalError::Unavailable(_)) => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            answer => return answer,
        }
    }
    panic!("no answer in time");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn clients_detect_entries_lost_in_a_failover() {
    let pair = Pair::start();
    let [writer, reader, behind] = [open(&pair).await, open(&pair).await, open(&pair).await];
    for slot in 1..=6 {
        assert!(matches!(append(&writer, slot, slot.into()).await, Append::Committed));
    }
    assert_eq!(behind.read(Slot(1), 1 << 20).await.expect("read").len(), 6);
    pair.detach_standby();
    for slot in 7..=10 {
        assert!(matches!(append(&writer, slot, slot.into()).await, Append::Committed));
    }
    assert_eq!(reader.read(Slot(1), 1 << 20).await.expect("read").len(), 10);
    pair.fail_over();

    let lost = append(&writer, 11, 11).await;
    assert!(matches!(lost, Append::Unknown(JournalError::Diverged(_))), "{lost:?}");
    for client in [&writer, &reader] {
        let seen = tail(client).await;
        assert!(matches!(seen, Err(JournalError::Diverged(_))), "{seen:?}");
    }
    assert_eq!(pair.ask(1, "SELECT max(slot) FROM meridian_journal"), "6", "nothing was added");
    let rows = "SELECT count(*) FROM meridian_object";
    let before = pair.ask(1, rows);
    assert_eq!(tail(&open(&pair).await).await, Ok(Slot(7)));
    assert_eq!(pair.ask(1, rows), before, "a client that only reads leaves no trace");

    // A client that knows no lost entry goes on, and its history is not the one of a member that
    // restarts.
    assert_eq!(tail(&behind).await, Ok(Slot(7)));
    for slot in 7..=12 {
        assert!(matches!(append(&behind, slot, u128::from(slot) + 100).await, Append::Committed));
    }
    for (slot, nonce, same) in [(10, 10, false), (6, 6, true), (10, 110, true)] {
        let restarted = open(&pair).await;
        restarted.remember(Slot(slot), Some(Nonce(nonce)));
        assert_eq!(tail(&restarted).await.is_ok(), same, "slot {slot} by {nonce}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn appends_reach_a_promoted_server_only_once_it_is_admitted() {
    let pair = Pair::start();
    let journal = open(&pair).await;
    let before = journal.lifetime().expect("PostgreSQL tells its lifetime");
    journal.append_only_to(before);
    assert!(matches!(append(&journal, 1, 1).await, Append::Committed));
    pair.detach_standby();
    pair.fail_over();

    assert_eq!(tail(&journal).await, Ok(Slot(2)));
    let after = journal.lifetime().expect("a lifetime");
    assert_eq!((after.tables, after.timeline), (before.tables, before.timeline + 1));
    for _ in 0..2 {
        let held = journal.append(Slot(2), Nonce(2), Bytes::from_static(b"body")).await;
        assert!(matches!(held, Append::Unknown(_) | Append::Refused(_)), "{held:?}");
    }
    assert_eq!(tail(&journal).await, Ok(Slot(2)));

    journal.append_only_to(after);
    assert!(matches!(append(&journal, 2, 2).await, Append::Committed));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_pool_leaves_out_a_copy_that_lacks_an_entry_of_any_log_and_returns_to_the_primary() {
    let pair = Pair::start();
    let address = Address::parse(&pair.url()).expect("an address");
    let pool = Pool::open(address, options()).await.expect("a pool");
    let mut journals = Vec::new();
    for log in ["shortened", "whole", "closed"] {
        let journal = pool.journal(Options { log: log.into(), ..Options::default() }).await;
        let journal = journal.expect("open");
        journal.append_only_to(journal.lifetime().expect("a lifetime"));
        assert!(matches!(append(&journal, 1, 1).await, Append::Committed));
        journals.push(journal);
    }
    let closed = journals.pop().expect("a journal");
    let [shortened, whole] = &journals[..] else { unreachable!() };
    let before = whole.lifetime().expect("a lifetime");

    // The standby is promoted for a drill, and lacks an entry of a log that is no longer open.
    pair.detach_standby();
    pair.promote();
    assert!(matches!(append(&closed, 2, 2).await, Append::Committed));
    drop(closed);
    pair.kill_primary();
    refusal(whole, "lacks entries that were acknowledged").await;

    // A restart holds nothing back.
    pair.launch(0);
    assert!(matches!(append(shortened, 2, 2).await, Append::Committed));
    assert_eq!(whole.lifetime().expect("a lifetime").timeline, before.timeline);

    pair.kill_primary();
    let seen = tail(shortened).await;
    assert!(matches!(seen, Err(JournalError::Diverged(_))), "{seen:?}");
    refusal(whole, "restart the process").await;
    let outcome = whole.append(Slot(2), Nonce(2), Bytes::from_static(b"body")).await;
    assert!(matches!(outcome, Append::Unknown(_)), "{outcome:?}");
    assert_eq!(pair.ask(1, "SELECT max(slot) FROM meridian_journal"), "1");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_idle_process_refuses_a_copy_that_has_long_stopped_following() {
    let pair = Pair::start();
    let heartbeat_interval = Duration::from_millis(20);
    let journal = as_member(open_with(&pair, Options { heartbeat_interval, ..options() }).await);
    pair.detach_standby();
    let newest = "SELECT coalesce(max(size), 0) FROM meridian_object WHERE log LIKE '_registry'";
    pair.until(0, &format!("SELECT ({newest}) > {} + 10", pair.ask(0, newest)));

    pair.fail_over();
    refusal(&journal, "is an outdated copy").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_change_is_lossless_only_if_each_process_has_come_along_or_left_before() {
    for has_left_before in [true, false] {
        let pair = Pair::start();
        let writer = as_member(open(&pair).await);
        assert!(matches!(append(&writer, 1, 1).await, Append::Committed));
        let writer = (!has_left_before).then_some(writer);
        if has_left_before {
            pair.until(0, "SELECT count(*) = 0 FROM pg_locks WHERE locktype = 'advisory'");
        }
        let running = "split_part(name, '.', 1) FROM meridian_object \
                       WHERE log LIKE '_registry' AND parts = 0";
        let first = pair.ask(0, &format!("SELECT DISTINCT {running}"));
        let survivor = as_member(open(&pair).await);
        let before = survivor.lifetime().expect("a lifetime");
        if has_left_before {
            // Until the survivor has marked it, the writer would be counted in its place.
            pair.until(0, &format!("SELECT '{first}' NOT IN (SELECT {running})"));
        }
        until_registered(&pair, 1 + usize::from(!has_left_before));

        pair.detach_standby();
        if let Some(writer) = writer {
            assert!(matches!(append(&writer, 2, 2).await, Append::Committed));
        }
        pair.switch_over();

        let expected =
            if has_left_before { Continuation::Lossless } else { Continuation::Unproven };
        assert_eq!(continuation(&survivor, before).await, expected);
        assert_eq!(
            continuation(&as_member(open(&pair).await), before).await,
            expected,
            "for a later process"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_writer_whose_registration_is_lost_leaves_a_doubt_however_the_primary_ends() {
    for end in [Pair::switch_over, Pair::fail_over] {
        let pair = Pair::start();
        let survivor = as_member(open(&pair).await);
        let before = survivor.lifetime().expect("a lifetime");
        until_registered(&pair, 1);
        pair.detach_standby();

        let writer =
            as_member(open_with(&pair, Options { log: "other".into(), ..options() }).await);
        assert!(matches!(append(&writer, 1, 1).await, Append::Committed));
        drop(writer);
        end(&pair);
        assert_eq!(continuation(&survivor, before).await, Continuation::Unproven);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_silent_primary_is_left_over_waiting_connections_and_not_used_when_it_returns() {
    let pair = Pair::start();
    let [primary, standby] = pair.ports;
    let proxy = Proxy::start(([127, 0, 0, 1], primary).into()).await;
    let address = |name: &str| {
        let hosts = format!("127.0.0.1:{},127.0.0.1:{standby}", proxy.port);
        let url = format!("postgres://postgres@{hosts}/postgres?application_name={name}");
        Address::parse(&url).expect("an address")
    };

    let options = || Options { deadline: Options::default().deadline, ..options() };
    let own = PostgresJournal::open(address("member"), options()).await.expect("open");
    let pool = Pool::open(address("host"), options()).await.expect("a pool");
    let pooled = pool.journal(Options { log: "pooled".into(), ..Options::default() }).await;
    let journals = Arc::new([own, pooled.expect("open")]);
    for journal in journals.iter() {
        assert!(matches!(append(journal, 1, 1).await, Append::Committed));
    }
    pair.detach_standby();

    proxy.set(Mode::Silent);
    let appending = Arc::clone(&journals);
    let appends = tokio::spawn(async move {
        let [own, pooled] = &*appending;
        futures::join!(append(own, 2, 2), append(pooled, 2, 2))
    });
    let sessions = "FROM pg_stat_activity WHERE application_name IN ('member', 'host')";
    pair.until(1, &format!("SELECT count(*) = 3 + 6 {sessions}"));
    let before = pair.ask(1, "SELECT now()");
    pair.promote();

    let outcomes = appends.await.expect("no panic");
    assert!(matches!(outcomes, (Append::Committed, Append::Committed)), "{outcomes:?}");
    let used = format!(
        "SELECT count(DISTINCT application_name) {sessions} AND backend_start < '{before}' \
         AND query ~ 'INSERT INTO meridian_journal|^SELECT trim_to'"
    );
    assert_eq!(pair.ask(1, &used), "2", "both append over connections from before the promotion");

    // The old primary is first in the address, and even commits.
    proxy.set(Mode::Open);
    pair.ask(1, &format!("SELECT pg_terminate_backend(pid) {sessions}"));
    for journal in journals.iter() {
        assert!(matches!(append(journal, 3, 3).await, Append::Committed));
        assert_eq!(tail(journal).await, Ok(Slot(4)));
        assert!(journal.ping().await.is_ok());
    }
    assert_eq!(pair.ask(1, "SELECT count(*) FROM meridian_journal WHERE slot = 3"), "2");

    // A member that starts now takes the higher timeline.
    let started = PostgresJournal::open(address("member"), Options::default()).await;
    assert_eq!(tail(&started.expect("open")).await, Ok(Slot(4)));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_primary_that_works_is_not_left_for_a_standby_that_was_promoted_beside_it() {
    let pair = Pair::start();
    let address = Address::parse(&pair.url()).expect("an address");
    let journal = PostgresJournal::open(address, Options::default()).await.expect("open");
    let journal = Arc::new(journal);
    assert!(matches!(append(&journal, 1, 1).await, Append::Committed));
    pair.detach_standby();
    pair.promote();

    // A lock holds the append up until its connection has timed out, which is long after a silent
    // primary would have been left.
    let mut locker = pair.leave_open("LOCK TABLE meridian_journal");
    let appending = Arc::clone(&journal);
    let held = tokio::spawn(async move { append(&appending, 2, 2).await });
    let waiting = "SELECT count(*) >= 2 FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    pair.until(0, waiting);
    let watching = "SELECT count(*) > 0 FROM pg_stat_activity WHERE application_name = 'meridian'";
    pair.until(1, watching);

    pair.ask(
        0,
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'",
    );
    locker.wait().expect("psql ends");
    assert!(matches!(held.await.expect("no panic"), Append::Committed));
    let last = "SELECT max(slot) FROM meridian_journal";
    assert_eq!([pair.ask(0, last), pair.ask(1, last)], ["2", "1"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_process_that_starts_takes_the_primary_in_use_and_none_if_two_are() {
    let pair = Pair::start();
    let running = as_member(open(&pair).await);
    until_registered(&pair, 1);
    pair.detach_standby();
    pair.promote();
    assert_eq!(open(&pair).await.lifetime(), running.lifetime());

    let copy = format!("postgres://postgres@127.0.0.1:{}/postgres", pair.ports[1]);
    let drill = PostgresJournal::open(Address::parse(&copy).expect("an address"), options()).await;
    let drill = drill.expect("open");
    assert!(matches!(append(&drill, 1, 1).await, Append::Committed));

    let address = Address::parse(&pair.url()).expect("an address");
    let impatient = Options { open_timeout: Duration::ZERO, ..options() };
    let refused = PostgresJournal::open(address, impatient).await.expect_err("two histories");
    assert!(refused.text.contains("both primaries"), "{refused}");
}

fn make_read_only(pair: &Pair) {
    pair.ask(0, "ALTER SYSTEM SET default_transaction_read_only = on");
    pair.ask(0, "SELECT pg_reload_conf()");
    pair.until(0, "SELECT current_setting('transaction_read_only') = 'on'");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_switchover_is_lossless_after_a_time_in_which_heartbeats_were_refused() {
    let pair = Pair::start();
    let heartbeat_interval = Duration::from_secs(3);
    let journal = as_member(open_with(&pair, Options { heartbeat_interval, ..options() }).await);
    let before = journal.lifetime().expect("a lifetime");
    until_registered(&pair, 1);

    make_read_only(&pair);
    let log = "SELECT pg_read_file(current_setting('data_directory') || '.log')";
    pair.until(0, &format!("SELECT ({log}) ~ 'in a read-only transaction'"));
    pair.switch_over();
    assert_eq!(continuation(&journal, before).await, Continuation::Lossless);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_crash_is_lossless_only_if_the_standby_is_seen_to_be_synchronous() {
    let hidden = "REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn FROM PUBLIC";
    for (names, durability, set_up, expected) in [
        ("*", "detect", "", Continuation::Lossless),
        ("", "storage", "", Continuation::Unproven),
        ("*", "storage", hidden, Continuation::Unproven),
    ] {
        let pair = Pair::start();
        pair.ask(0, &format!("CREATE ROLE own LOGIN; GRANT ALL ON SCHEMA public TO own; {set_up}"));
        pair.ask(0, &format!("ALTER SYSTEM SET synchronous_standby_names = '{names}'"));
        pair.ask(0, "SELECT pg_reload_conf()");
        pair.until(0, &format!("SELECT current_setting('synchronous_standby_names') = '{names}'"));
        pair.until(0, "SELECT count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming'");

        let url = format!("{}&durability={durability}", pair.url().replace("postgres@", "own@"));
        let journal = PostgresJournal::open(Address::parse(&url).expect("an address"), options());
        let journal = as_member(journal.await.expect("open"));
        let before = journal.lifetime().expect("a lifetime");
        until_registered(&pair, 1);
        pair.detach_standby();
        pair.fail_over();
        assert_eq!(continuation(&journal, before).await, expected, "{names} {durability} {set_up}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_logical_replica_is_a_copy_until_the_primary_has_given_way() {
    let pair = Pair::start();
    pair.detach_standby();
    pair.promote();
    pair.ask(0, "ALTER SYSTEM SET wal_level = logical");
    pair.restart_primary();

    // The tables of the replica get other ids than those of the primary.
    pair.ask(1, "CREATE TABLE other ()");
    let [primary, replica] = pair.ports;
    let at = |hosts: String| {
        Address::parse(&format!("postgres://postgres@{hosts}/postgres")).expect("an address")
    };
    for port in [primary, replica] {
        Pool::open(at(format!("127.0.0.1:{port}")), options()).await.expect("the tables");
    }
    pair.ask(1, "TRUNCATE meridian_object");
    pair.ask(0, "CREATE PUBLICATION everything FOR ALL TABLES");
    let source = format!("host=127.0.0.1 port={primary} user=postgres");
    pair.ask(1, &format!("CREATE SUBSCRIPTION copy CONNECTION '{source}' PUBLICATION everything"));

    let both = || at(format!("127.0.0.1:{replica},127.0.0.1:{primary}"));
    let journal = as_member(PostgresJournal::open(both(), options()).await.expect("open"));
    assert!(matches!(append(&journal, 1, 1).await, Append::Committed));
    let before = journal.lifetime().expect("a lifetime");
    until_registered(&pair, 1);
    let until_copied = || {
        for table in ["meridian_journal", "meridian_log", "meridian_object"] {
            let rows =
                format!("SELECT md5(string_agg(t::text, '' ORDER BY t::text)) FROM {table} t");
            pair.until(1, &format!("SELECT ({rows}) = '{}'", pair.ask(0, &rows)));
        }
    };
    until_copied();

    pair.kill_primary();
    refusal(&journal, "is a logical replica").await;
    pair.launch(0);
    assert_eq!(continuation(&journal, before).await, Continuation::Lossless);
    assert_eq!(journal.lifetime().expect("a lifetime").tables, before.tables);

    // The process has looked at the restarted server once it has sent a heartbeat there.
    let rows = "FROM meridian_object WHERE log LIKE '_registry' AND parts = 0";
    let started = "int8send((extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint)";
    pair.until(0, &format!("SELECT bool_and(substr(upload, 17) = {started}) {rows}"));
    make_read_only(&pair);
    until_copied();
    pair.ask(1, "ALTER SUBSCRIPTION copy DISABLE");
    while journal.lifetime().expect("a lifetime").tables == before.tables {
        drop(journal.append(Slot(2), Nonce(2), Bytes::from_static(b"body")).await);
    }
    assert_eq!(continuation(&journal, before).await, Continuation::Lossless);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_rights_that_a_role_lacks_are_named() {
    let pair = Pair::start();
    let missing = async |role: &str| {
        let address = Address::parse(&pair.url().replace("postgres@", role)).expect("an address");
        missing_rights(&address).await.expect("an answer")
    };
    pair.ask(0, "CREATE ROLE own LOGIN");
    pair.ask(0, "REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn, pg_control_system FROM PUBLIC");

    assert_eq!(missing("postgres@").await, []);
    let expected = [MissingRight::Timeline, MissingRight::SystemIdentifier, MissingRight::Standbys];
    assert_eq!(missing("own@").await, expected);
}
