//! Many logs over one pool: what they share, and what one of them cannot do to the others.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt, stream};
use journal::{Append, Journal, JournalError, Nonce, Objects, Slot};
use postgres_journal::{Address, FailureKind, Options, Pool, PostgresJournal};
use tokio::runtime::Builder;
use tokio_postgres::NoTls;

use crate::proxy::{Mode, Proxy};
use crate::server::{address, count, name, port, run, runtime, until, url};

const TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn open(address: &Address) -> Pool {
    runtime().block_on(Pool::open(address.clone(), Options::default())).expect("a pool")
}

fn names(count: usize) -> Vec<String> {
    (0..count).map(|_| name()).collect()
}

fn of_log(log: &str) -> Options {
    Options { log: log.to_owned(), ..Options::default() }
}

async fn journals(pool: &Pool, logs: &[String]) -> Vec<PostgresJournal> {
    let opened = join_all(logs.iter().map(|log| pool.journal(of_log(log)))).await;
    opened.into_iter().map(|journal| journal.expect("a journal")).collect()
}

async fn attempt(journal: &PostgresJournal, slot: u64, nonce: u128) -> Append {
    journal.append(Slot(slot), Nonce(nonce), Bytes::from(nonce.to_string())).await
}

/// Retries an append until its outcome is known. Returns true if it is committed.
async fn wins(journal: &PostgresJournal, slot: u64, nonce: u128) -> bool {
    let began = Instant::now();
    loop {
        match attempt(journal, slot, nonce).await {
            Append::Committed => return true,
            Append::Lost => return false,
            other => assert!(began.elapsed() < TIMEOUT, "slot {slot}: {other:?}"),
        }
    }
}

/// Appends to all journals at once, with the slot as the nonce. Each must commit without a retry.
async fn append_to_all(journals: &[PostgresJournal], slot: u64) {
    let appends = journals.iter().map(|journal| attempt(journal, slot, slot.into()));
    for outcome in join_all(appends).await {
        assert!(matches!(outcome, Append::Committed), "slot {slot}: {outcome:?}");
    }
}

/// A pool whose connections lead through a proxy.
fn behind_proxy() -> (Pool, Proxy) {
    let server = format!("127.0.0.1:{}", port());
    let proxy = runtime().block_on(Proxy::start(server.parse().expect("an address")));
    let url = url().replace(&server, &format!("127.0.0.1:{}", proxy.port));
    (open(&Address::parse(&url).expect("an address")), proxy)
}

/// Leaves a transaction open until the result is dropped.
fn leave_open(statement: &str) -> tokio_postgres::Client {
    runtime().block_on(async {
        let connected = tokio_postgres::connect(&url(), NoTls).await;
        let (client, connection) = connected.expect("connect");
        tokio::spawn(connection);
        client.batch_execute(&format!("BEGIN; {statement}")).await.expect(statement);
        client
    })
}

fn rows_of(log: &str) -> i64 {
    let tables = ["log", "journal", "part", "object", "chunk"];
    let rows = |table| count(&format!("SELECT count(*) FROM meridian_{table} WHERE log = '{log}'"));
    tables.into_iter().map(rows).sum()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn logs_share_connections_commits_and_barriers() {
    let url = url();
    let application = name();
    let address = Address::parse(&format!("{url}&application_name={application}")).expect("valid");

    // On one thread, the requests of all journals are queued before the server's first answer is
    // read, however fast that comes.
    let thread = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let pool = thread.block_on(Pool::open(address, Options::default())).expect("a pool");
    let journals = thread.block_on(journals(&pool, &names(300)));
    let before = pool.stats();
    thread.block_on(async {
        append_to_all(&journals, 1).await;
        for tail in join_all(journals.iter().map(Journal::tail)).await {
            assert_eq!(tail, Ok(Slot(2)));
        }
    });

    let after = pool.stats();
    assert_eq!(after.appends, 300);
    assert!(after.commits <= 30, "{after:?}");
    assert!(after.reads - before.reads >= 300, "{after:?}");
    assert!(after.barriers - before.barriers <= 30, "{after:?}");
    assert!(journals.iter().all(|journal| journal.stats().appended_bytes() == 1));

    let sessions =
        format!("SELECT count(*) FROM pg_stat_activity WHERE application_name = '{application}'");
    assert!((1..=11).contains(&after.connections), "{after:?}");
    until("a session for each lane, and one for heartbeats", || count(&sessions) <= 12);
    drop((pool, journals));
    thread.block_on(async {
        let closed = move || until("the sessions end with the pool", || count(&sessions) == 0);
        tokio::task::spawn_blocking(closed).await.expect("closed");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_log_that_loses_or_fails_does_so_alone() {
    let address = address();
    let pool = open(&address);
    let logs = names(24);
    let journals = runtime().block_on(journals(&pool, &logs));
    runtime().block_on(append_to_all(&journals, 1));
    let [outrun, damaged, blocked, large, others @ ..] = &journals[..] else { unreachable!() };

    let rival = runtime().block_on(pool.journal(of_log(&logs[0]))).expect("a journal");
    assert!(runtime().block_on(wins(&rival, 2, 99)));
    // The next entry's total overflows, which fails the whole statement.
    let most = i64::MAX;
    run(&format!("UPDATE meridian_journal SET total = {most} WHERE log = '{}'", logs[1]));
    let row = format!("('{}', 2, '', 0, 0, 0, '')", logs[2]);
    let transaction = leave_open(&format!("INSERT INTO meridian_journal VALUES {row}"));

    runtime().block_on(async {
        let (lost, failed, held, long, ()) = futures::join!(
            attempt(outrun, 2, 2),
            attempt(damaged, 2, 2),
            attempt(blocked, 2, 2),
            large.append(Slot(2), Nonce(2), vec![7; 3 << 20].into()),
            append_to_all(others, 2),
        );
        assert!(matches!(lost, Append::Lost), "{lost:?}");
        assert!(matches!(failed, Append::Unknown(_)), "{failed:?}");
        assert!(matches!(held, Append::Unknown(_)), "{held:?}");
        assert!(matches!(long, Append::Committed), "{long:?}");

        drop(transaction);
        assert!(wins(blocked, 2, 2).await);
    });
    assert!(others.iter().all(|journal| journal.stats().unknown_outcomes() == 0));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_log_that_has_lost_entries_or_is_damaged_fails_its_own_reads_only() {
    let address = address();
    let pool = open(&address);
    let logs = names(10);
    let journals = runtime().block_on(journals(&pool, &logs));
    runtime().block_on(append_to_all(&journals, 1));
    run(&format!("DELETE FROM meridian_journal WHERE log = '{}' AND slot = 1", logs[0]));
    run(&format!("UPDATE meridian_journal SET body = 'x' WHERE log = '{}'", logs[1]));

    let reads = journals.iter().map(|journal| journal.read(Slot(1), 1000));
    let reads = runtime().block_on(join_all(reads));
    assert!(matches!(reads[0], Err(JournalError::Diverged(_))), "{:?}", reads[0]);
    assert!(matches!(reads[1], Err(JournalError::Damaged(_))), "{:?}", reads[1]);
    for (read, journal) in reads.iter().zip(&journals).skip(2) {
        assert_eq!(read.as_ref().map(Vec::len), Ok(1));
        assert_eq!(journal.stats().reconnects(), 0);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn two_pools_that_race_for_many_logs_give_each_slot_one_winner() {
    let address = address();
    let logs = names(20);
    let pools = [open(&address), open(&address)];
    let first = runtime().block_on(journals(&pools[0], &logs));
    let second = runtime().block_on(journals(&pools[1], &logs));

    for slot in 1..=20_u64 {
        // The second goes through the logs in the opposite order, which invites a deadlock.
        let nonce = u128::from(slot);
        let of_first = join_all(first.iter().map(|journal| wins(journal, slot, nonce)));
        let of_second =
            join_all(second.iter().rev().map(|journal| wins(journal, slot, nonce + 100)));
        let (of_first, of_second) =
            runtime().block_on(async { futures::join!(of_first, of_second) });
        assert!(of_first.iter().zip(of_second.iter().rev()).all(|(one, other)| one != other));
    }

    for (one, other) in first.iter().zip(&second) {
        let entries = runtime().block_on(one.read(Slot(1), 1 << 20)).expect("read");
        assert_eq!(entries.len(), 20);
        assert_eq!(runtime().block_on(other.read(Slot(1), 1 << 20)), Ok(entries));
        assert_eq!(one.stats().unknown_outcomes() + other.stats().unknown_outcomes(), 0);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_host_that_freezes_before_its_commit_loses_its_logs() {
    let address = address();
    let (frozen_pool, proxy) = behind_proxy();
    let logs = names(8);
    let frozen = runtime().block_on(journals(&frozen_pool, &logs[..1])).remove(0);
    let taking_over = runtime().block_on(journals(&open(&address), &logs));

    assert!(runtime().block_on(wins(&frozen, 1, 1)));
    let slot = 2;
    let body = "the frozen host's entry";
    proxy.set(Mode::CommitHeld(body));
    let stalled = frozen.append(Slot(slot), Nonce(1 << 100), Bytes::from(body));
    let holders = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'WITH given%' \
                   AND backend_xid IS NOT NULL AND wait_event = 'ClientRead'";
    until("the append holds its log", || count(holders) == 1);

    // The frozen host's own timeout closes nothing, because the proxy is not reading.
    runtime().block_on(async {
        let (won, ()) = futures::join!(
            wins(&taking_over[0], slot, 1 << 101),
            append_to_all(&taking_over[1..], 1)
        );
        assert!(won);

        proxy.set(Mode::Open);
        let outcome = stalled.await;
        assert!(matches!(outcome, Append::Unknown(_)), "{outcome:?}");
        assert!(!wins(&frozen, slot, 1 << 100).await);
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn hung_connections_are_replaced() {
    let (pool, proxy) = behind_proxy();
    let journals = runtime().block_on(journals(&pool, &names(3)));
    runtime().block_on(append_to_all(&journals, 1));

    proxy.set(Mode::RequestsHeld);
    runtime().block_on(async {
        let appends = join_all(journals.iter().map(|journal| wins(journal, 2, 2)));
        let (won, hung) = futures::join!(appends, journals[0].tail());
        assert_eq!(won, [true; 3]);
        assert!(matches!(hung, Err(JournalError::Unavailable(_))), "{hung:?}");
        assert_eq!(journals[0].tail().await, Ok(Slot(3)));
    });
    assert!(pool.stats().reconnects >= 2);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn lanes_that_are_turned_away_try_again_one_at_a_time() {
    let (pool, proxy) = behind_proxy();
    let journals = runtime().block_on(journals(&pool, &names(4)));
    let use_all_lanes = || {
        runtime().block_on(join_all(journals.iter().map(|journal| async move {
            drop(futures::join!(journal.tail(), journal.read(Slot(1), 1), journal.ping()));
        })));
    };

    proxy.set(Mode::ResponsesLost);
    let before = proxy.accepted();
    let began = Instant::now();
    while proxy.accepted() - before < 40 {
        use_all_lanes();
    }

    // Each lane's first attempt comes at once, and so do the first few of the lanes together and
    // of the heartbeat. After those, each of the two makes one in a second.
    assert!(began.elapsed() > Duration::from_secs(6), "{:?}", began.elapsed());

    proxy.set(Mode::Open);
    assert!(runtime().block_on(wins(&journals[0], 1, 1)));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_erased_log_stays_away_until_it_is_opened_again() {
    let address = address();
    let pool = open(&address);
    let logs = names(2);
    let journals = runtime().block_on(journals(&open(&address), &logs));
    let object = || stream::iter([Ok(Bytes::from_static(b"object"))]).boxed();
    let long = || Bytes::from(vec![7; 2 << 20]);
    runtime().block_on(async {
        for journal in &journals {
            let outcome = journal.append(Slot(1), Nonce(1), long()).await;
            assert!(matches!(outcome, Append::Committed), "{outcome:?}");
            journal.put("object", object()).await.expect("put");
        }
    });
    let (erased, kept) = (&logs[0], &logs[1]);
    run(&format!(
        "INSERT INTO meridian_part SELECT '{erased}', 9, '', n, '' FROM generate_series(1, 1000) n"
    ));
    let rows_kept = rows_of(kept);

    // The log is erased while its journal appends.
    let late = &journals[0];
    runtime().block_on(async {
        let appends = async {
            let mut slot = 2;
            while matches!(attempt(late, slot, slot.into()).await, Append::Committed) {
                slot += 1;
            }
            slot
        };
        let (slot, done) = futures::join!(appends, pool.erase(erased));
        done.expect("erase");

        for body in [Bytes::new(), long()] {
            let outcome = late.append(Slot(slot), Nonce(1 << 100), body).await;
            assert!(matches!(outcome, Append::Unknown(_)), "{outcome:?}");
        }
        assert!(late.put("late", object()).await.is_err());
        assert!(late.tail().await.is_err());
    });
    assert_eq!(rows_of(erased), 0);
    assert_eq!(rows_of(kept), rows_kept);

    runtime().block_on(pool.erase(erased)).expect("erase again");
    assert_eq!(rows_of(erased), 0);
    let new = runtime().block_on(pool.journal(of_log(erased))).expect("a journal");
    assert_eq!(runtime().block_on(new.tail()), Ok(Slot(1)));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_log_is_empty_until_it_has_an_entry() {
    let address = address();
    let pool = open(&address);
    let logs = names(3);
    runtime().block_on(async {
        let opened = journals(&pool, &logs[..2]).await;
        assert!(wins(&opened[0], 1, 1).await);
        assert_eq!(pool.empty_logs(logs.clone()).await.expect("an answer"), logs[1..]);
    });
    assert_eq!(rows_of(&logs[2]), 0);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_interrupted_erasure_keeps_its_log_closed() {
    let address = address();
    let pool = open(&address);
    let log = name();
    let journal = runtime().block_on(pool.journal(of_log(&log))).expect("a journal");
    run(&format!("UPDATE meridian_log SET trim_to = 9223372036854775807 WHERE log = '{log}'"));

    assert!(matches!(runtime().block_on(attempt(&journal, 1, 1)), Append::Unknown(_)));
    assert_eq!(rows_of(&log), 2);
    let refused = runtime().block_on(pool.journal(of_log(&log))).expect_err("refused");
    assert!(refused.text.contains("is being erased"), "{refused}");

    runtime().block_on(pool.erase(&log)).expect("erase");
    assert_eq!(rows_of(&log), 0);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_log_is_the_same_with_and_without_a_pool() {
    let address = address();
    let pool = open(&address);
    let log = name();
    let pooled = runtime().block_on(pool.journal(of_log(&log))).expect("a journal");
    let single = crate::server::open(of_log(&log)).expect("a journal");
    runtime().block_on(async {
        assert!(wins(&pooled, 1, 1).await);
        assert!(wins(&single, 2, 2).await);
        assert!(wins(&pooled, 3, 3).await);
        let entries = single.read(Slot(1), 1000).await.expect("read");
        assert_eq!(entries.len(), 3);
        assert_eq!(pooled.read(Slot(1), 1000).await, Ok(entries));

        let other = Options { cluster: "other".into(), ..of_log(&log) };
        assert_eq!(pool.journal(other).await.expect_err("refused").kind, FailureKind::Cluster);
    });
}
