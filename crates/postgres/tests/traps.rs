//! Failure modes of a real PostgreSQL: interrupted waits for standbys, lost responses, delayed
//! statements and killed connections. The tests run serially, because some change the server's
//! settings.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::executor::block_on;
use futures::future::join_all;
use journal::{Append, Journal, JournalError, Nonce, Slot};
use parking_lot::{Mutex, MutexGuard};
use postgres_journal::{Address, FailureKind, Level, Options, PostgresJournal, Reader};

use crate::proxy::{Mode, Proxy};
use crate::server::{Reset, count, name, open, open_at, run, runtime, set, until, url};

static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// Takes exclusive use of the server.
fn alone() -> MutexGuard<'static, ()> {
    ONE_AT_A_TIME.lock()
}

fn options() -> Options {
    Options { log: name(), deadline: Duration::from_secs(3), ..Options::default() }
}

fn rows(log: &str) -> i64 {
    count(&format!("SELECT count(*) FROM meridian_journal WHERE slot > 0 AND log = '{log}'"))
}

fn append(journal: &PostgresJournal, slot: u64, nonce: u128) -> Append {
    block_on(journal.append(Slot(slot), Nonce(nonce), Bytes::from_static(b"body")))
}

/// Retries an append until its outcome is known.
fn settle(journal: &PostgresJournal, slot: u64, nonce: u128) -> bool {
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(120) {
        match append(journal, slot, nonce) {
            Append::Committed => return true,
            Append::Lost => return false,
            Append::Unknown(_) => std::thread::sleep(Duration::from_millis(20)),
            refused @ Append::Refused(_) => panic!("slot {slot}: {refused:?}"),
        }
    }
    panic!("slot {slot} was not settled in time");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_wait_for_the_standbys_that_is_cut_short_is_unknown_and_not_shown() {
    let _alone = alone();
    let options = options();
    let journal = open(options.clone()).expect("open");
    let reader = open(options.clone());
    let reader = reader.expect("open");
    assert!(matches!(append(&journal, 1, 1), Append::Committed));
    set("SET synchronous_standby_names = 'nobody'");
    let reset = Reset("synchronous_standby_names");

    let offered = journal.append(Slot(2), Nonce(2), Bytes::from_static(b"body"));
    let waiting = "FROM pg_stat_activity \
                   WHERE query LIKE 'INSERT INTO meridian_journal%' AND wait_event = 'SyncRep'";
    until("the append waits for a standby", || count(&format!("SELECT count(*) {waiting}")) > 0);
    assert_eq!(rows(&options.log), 1, "the row is shown before its standby has it");
    let cancelled =
        count(&format!("SELECT count(*) FROM (SELECT pg_cancel_backend(pid) {waiting}) AS c"));
    assert_eq!(cancelled, 1, "one append waits for a standby");
    let outcome = block_on(offered);
    assert!(matches!(outcome, Append::Unknown(_)), "its standby never had it: {outcome:?}");
    assert_eq!(rows(&options.log), 2, "the trap: now the row is there for all to see");
    let again = append(&journal, 2, 2);
    assert!(matches!(again, Append::Unknown(_)), "finding it proves nothing: {again:?}");
    for seen in [block_on(reader.tail()).err(), block_on(reader.read(Slot(1), 1000)).err()] {
        assert!(matches!(seen, Some(JournalError::Unavailable(_))), "it was shown: {seen:?}");
    }

    drop(reset);
    assert!(settle(&journal, 2, 2), "it is ours");
    assert_eq!(block_on(reader.tail()), Ok(Slot(3)));
    assert_eq!(block_on(reader.read(Slot(1), 1000)).expect("read").len(), 2);
    assert!(journal.stats().warnings() >= 1 && journal.stats().unknown_outcomes() >= 2);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_ping_waits_for_no_standby_and_counts_as_no_read() {
    let _alone = alone();
    let journal = open(options()).expect("open");
    set("SET synchronous_standby_names = 'nobody'");
    let _reset = Reset("synchronous_standby_names");

    let stats = journal.stats();
    let counts = || (stats.tail.count(), stats.barrier.count(), stats.reconnects());
    let before = counts();
    for _ in 0..3 {
        block_on(journal.ping()).expect("an answer");
    }
    assert_eq!(counts(), before);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn hung_connection_is_dropped_and_the_append_resolved() {
    let _alone = alone();
    let to = runtime().block_on(async {
        let hosts = url();
        let host = hosts.split('@').nth(1).and_then(|rest| rest.split('/').next()).expect("a host");
        host.parse().expect("an address")
    });
    let proxy = runtime().block_on(Proxy::start(to));
    let through = url().replace(&to.to_string(), &format!("127.0.0.1:{}", proxy.port));
    // The connection is dropped after seconds, however long the deadline is.
    let options = Options { log: name(), deadline: Duration::from_secs(60), ..Options::default() };
    let journal = open_at(&through, options.clone()).expect("open");
    assert!(matches!(append(&journal, 1, 1), Append::Committed));
    let session = count(
        "SELECT pid::int8 FROM pg_stat_activity WHERE query LIKE 'SELECT trim_to%' \
         ORDER BY query_start DESC LIMIT 1",
    );
    proxy.set(Mode::RequestsHeld);
    let began = Instant::now();
    assert!(settle(&journal, 2, 2), "it is ours, whichever of the two that were sent landed");
    assert!(began.elapsed() < options.deadline, "{:?}", began.elapsed());
    // Reads have their own connection, and fail when it is dropped.
    let tail = std::iter::repeat_with(|| block_on(journal.tail())).take(3).find_map(Result::ok);
    assert_eq!(tail, Some(Slot(3)));
    assert!(began.elapsed() < options.deadline * 2, "{:?}", began.elapsed());
    // The delayed statement finally arrives and changes nothing. Its session ends after it.
    let is_open =
        || count(&format!("SELECT count(*) FROM pg_stat_activity WHERE pid = {session}")) > 0;
    assert!(is_open());
    proxy.set(Mode::Open);
    until("the server has run the delayed statement", || !is_open());
    assert_eq!(rows(&options.log), 2);
    assert!(matches!(append(&journal, 3, 3), Append::Committed));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_server_that_takes_no_writes_any_more_decides_nothing() {
    let _alone = alone();
    let options = Options { deadline: Duration::from_secs(1), ..options() };
    let journal = open(options.clone()).expect("open");
    assert!(matches!(append(&journal, 1, 1), Append::Committed));
    set("SET default_transaction_read_only = on");
    let reset = Reset("default_transaction_read_only");
    for _ in 0..3 {
        let outcome = append(&journal, 2, 2);
        assert!(matches!(outcome, Append::Unknown(_)), "{outcome:?}");
    }
    drop(reset);
    assert!(settle(&journal, 2, 2), "it was never Lost");
    assert_eq!(rows(&options.log), 2);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn settings_that_change_are_seen_without_a_new_connection() {
    let _alone = alone();
    let options = Options { recheck_interval: Duration::from_millis(200), ..options() };
    let journal = open(options).expect("open");
    assert!(matches!(append(&journal, 1, 1), Append::Committed));
    assert_eq!(journal.guarantee().level, Level::OneMachine);
    let reconnects = journal.stats().reconnects();
    set("SET synchronous_standby_names = 'nobody'");
    let reset = Reset("synchronous_standby_names");
    until("a standby is asked for", || journal.guarantee().level == Level::Replicated);
    drop(reset);
    until("no standby is asked for", || journal.guarantee().level == Level::OneMachine);
    assert_eq!(journal.stats().reconnects(), reconnects);
    // A server that can lose acknowledged writes gets no more of them.
    set("SET fsync = off");
    let reset = Reset("fsync");
    until("fsync is off", || journal.guarantee().level == Level::Nothing);
    let outcome = append(&journal, 2, 2);
    assert!(matches!(outcome, Append::Unknown(_)), "{outcome:?}");
    drop(reset);
    assert!(settle(&journal, 2, 2), "it is ours");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_slow_standby_holds_up_tails_and_they_share_what_they_wait_for() {
    let _alone = alone();
    let journal = open(options()).expect("open");
    set("SET synchronous_standby_names = 'nobody'");
    let reset = Reset("synchronous_standby_names");
    let before = journal.stats().barrier.count();
    let ask = || async {
        // Calls that time out are retried.
        let began = Instant::now();
        loop {
            match journal.tail().await {
                Err(JournalError::Unavailable(_)) if began.elapsed() < Duration::from_secs(60) => {}
                tail => return tail,
            }
        }
    };
    let tails = runtime().block_on(async {
        let tails = join_all((0..50).map(|_| ask()));
        let release = async {
            let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
            let wait = || until("a barrier waits for a standby", || count(waiting) > 0);
            tokio::task::spawn_blocking(wait).await.expect("a waiting barrier");

            let count = journal.stats().barrier.count();
            assert_eq!(count, before, "a barrier came back without a standby");
            tokio::task::spawn_blocking(move || drop(reset)).await.expect("reset");
        };
        futures::join!(tails, release).0
    });
    for tail in tails {
        assert_eq!(tail, Ok(Slot(1)));
    }
    let rounds = journal.stats().barrier.count() - before;
    assert!((1..=10).contains(&rounds), "{rounds} rounds for 50 callers");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn connections_that_are_killed_lose_nothing_and_double_nothing() {
    let _alone = alone();
    let options = options();
    let journal = Arc::new(open(options.clone()).expect("open"));
    let done = std::sync::atomic::AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(std::sync::atomic::Ordering::Relaxed) {
                std::thread::sleep(Duration::from_millis(150));
                run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
                     WHERE application_name = 'meridian'");
            }
        });
        let began = Instant::now();
        let mut slot = 1;
        while journal.stats().reconnects() <= 5 {
            assert!(began.elapsed() < Duration::from_secs(120), "nothing was killed");
            let slots: Vec<u64> = (slot..slot + 8).collect();
            slot += 8;
            std::thread::scope(|scope| {
                for slot in slots {
                    let journal = Arc::clone(&journal);
                    scope.spawn(move || assert!(settle(&journal, slot, slot.into())));
                }
            });
        }
        done.store(true, std::sync::atomic::Ordering::Relaxed);
        assert_eq!(rows(&options.log), slot as i64 - 1);
    });
}

/// Opens a journal through the proxy.
fn behind_proxy(options: Options) -> (Proxy, PostgresJournal) {
    let (proxy, url) = start_proxy();
    (proxy, open_at(&url, options).expect("open"))
}

/// Returns a proxy for the server, and the URL that leads through it.
fn start_proxy() -> (Proxy, String) {
    let url = url();
    let to = url.split(['@', '/']).find(|part| part.starts_with("127.0.0.1:"));
    let to = to.expect("MERIDIAN_TEST_POSTGRES names 127.0.0.1:PORT");
    let proxy = runtime().block_on(Proxy::start(to.parse().expect("an address")));
    let through = url.replace(to, &format!("127.0.0.1:{}", proxy.port));
    (proxy, through)
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_connection_with_the_answers_of_an_earlier_client_is_not_used() {
    let _alone = alone();
    let (proxy, url) = start_proxy();
    let address = Address::parse(&url).expect("an address");
    let impatient = Options { open_timeout: Duration::ZERO, ..options() };

    for query in ["SELECT 'text', false", "SELECT", "DISCARD ALL", "SELECT FROM no_table"] {
        for times in [1, 2, 3, 7, 30] {
            proxy.set(Mode::Leftovers(query, times));
            let case = format!("{times} times {query}");
            let failure = runtime().block_on(Reader::connect(&address, "log")).err().expect(&case);
            assert!(failure.text.contains("earlier client"), "{case}: {failure}");

            // The driver closes the connection if an answer arrives between the first two requests.
            let failure = open_at(&url, impatient.clone()).expect_err(&case);
            let says = |words| failure.text.contains(words);
            assert!(says("earlier client") || says("connection closed"), "{case}: {failure}");
            assert!(failure.is_transient(), "{case}: {failure}");
        }
    }

    proxy.set(Mode::Open);
    assert!(settle(&open_at(&url, impatient).expect("open"), 1, 1));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_answer_that_is_lost_after_the_commit_is_found_by_its_nonce() {
    let _alone = alone();
    let options = options();
    let (proxy, journal) = behind_proxy(options.clone());
    assert!(settle(&journal, 1, 1));
    proxy.set(Mode::ResponsesLost);
    let lost = append(&journal, 2, 2);
    assert!(matches!(lost, Append::Unknown(_)), "{lost:?}");
    assert_eq!(rows(&options.log), 2, "it was written all the same");
    proxy.set(Mode::Open);
    assert!(settle(&journal, 2, 2), "our own row is no loss");
    assert!(!settle(&journal, 2, 3), "another's is");
    assert_eq!(block_on(journal.tail()), Ok(Slot(3)));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn connections_that_answer_after_two_seconds_are_kept() {
    let _alone = alone();
    let (proxy, journal) = behind_proxy(options());
    assert!(settle(&journal, 1, 1));

    proxy.set(Mode::RequestsHeld);
    let began = Instant::now();
    let requests =
        futures::future::join(journal.append(Slot(2), Nonce(2), Bytes::new()), journal.tail());
    std::thread::sleep(Duration::from_secs(2));
    proxy.set(Mode::Open);
    let (appended, tail) = block_on(requests);

    // A busy machine may have added so much that the time-out was due.
    if began.elapsed() < Duration::from_millis(2500) {
        assert!(matches!(appended, Append::Committed) && tail.is_ok(), "{appended:?} {tail:?}");
        assert_eq!(journal.stats().reconnects(), 0);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn delayed_append_competes_by_arrival_order() {
    let _alone = alone();
    let options = options();
    let (proxy, journal) = behind_proxy(options.clone());
    let rival = open(options.clone()).expect("open");
    assert!(settle(&journal, 1, 1));
    proxy.set(Mode::RequestsHeld);
    let began = Instant::now();
    let held = append(&journal, 2, 2);
    assert!(matches!(held, Append::Unknown(_)), "{held:?}");
    assert!(began.elapsed() < options.deadline * 10, "the deadline did not hold");
    assert_eq!(block_on(rival.tail()), Ok(Slot(2)), "absent, which proves nothing");
    assert!(settle(&rival, 2, 22));
    proxy.set(Mode::Open);
    assert!(!settle(&journal, 2, 2), "the rival has it");

    proxy.set(Mode::RequestsHeld);
    assert!(matches!(append(&journal, 3, 3), Append::Unknown(_)));
    proxy.set(Mode::Open);
    assert!(settle(&journal, 3, 3));
    assert!(!settle(&rival, 3, 33));
    assert_eq!(rows(&options.log), 3);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_guarantee_is_what_the_settings_say() {
    let _alone = alone();
    let options = options();
    let alone = open(options.clone()).expect("open").guarantee();
    assert_eq!(alone.level, Level::OneMachine, "{alone}");
    set("SET fsync = off");
    let reset = Reset("fsync");
    let refused = open(options.clone()).expect_err("it loses what it acknowledged");
    assert_eq!(refused.kind, FailureKind::Unsafe);
    let anyway = Options { unsafe_no_fsync: true, ..options.clone() };
    assert_eq!(open(anyway).expect("asked for").guarantee().level, Level::Nothing);
    drop(reset);
    let weak = format!("{}&options=-c%20synchronous_commit%3Doff", url());
    let journal = open_at(&weak, options).expect("open");
    assert!(settle(&journal, 1, 1));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_row_that_was_changed_or_taken_away_is_damage() {
    let _alone = alone();
    let options = options();
    let journal = open(options.clone()).expect("open");
    let long = Bytes::from(vec![9; 3 << 20]);
    assert!(matches!(block_on(journal.append(Slot(1), Nonce(1), long)), Append::Committed));
    for slot in 2..=4 {
        assert!(settle(&journal, slot, slot.into()));
    }
    let log = &options.log;
    let damaged = |statement: String, from: u64, word: &str| {
        run(&statement);
        match block_on(journal.read(Slot(from), 1000)) {
            Err(JournalError::Damaged(why)) => assert!(why.contains(word), "{why}"),
            other => panic!("{statement}: {other:?}"),
        }
    };
    let row = format!("meridian_journal WHERE log = '{log}' AND slot = 3");
    damaged(format!("DELETE FROM {row}"), 2, "slot 4 where 3 should be");
    let row = format!("meridian_journal SET body = 'other' WHERE log = '{log}' AND slot = 4");
    damaged(format!("UPDATE {row}"), 4, "checksum of slot 4");
    let part = format!("meridian_part WHERE log = '{log}' AND part = 2");
    damaged(format!("DELETE FROM {part}"), 1, "misses a chunk");
}

/// The server raises this SQLSTATE for every row of a log.
fn raise(log: &str, state: &str) {
    run(&format!(
        "CREATE OR REPLACE FUNCTION meridian_raise() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         RAISE EXCEPTION 'raised by a test' USING ERRCODE = '{state}'; END $$; \
         CREATE OR REPLACE TRIGGER meridian_raise BEFORE INSERT ON meridian_journal \
         FOR EACH ROW WHEN (NEW.log = '{log}') EXECUTE FUNCTION meridian_raise()"
    ));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn only_a_full_disk_is_refused_and_only_what_cannot_land() {
    let _alone = alone();
    let options = options();
    let journal = open(options.clone()).expect("open");
    assert!(settle(&journal, 1, 1));
    for state in ["40001", "40003", "XX000", "57014"] {
        raise(&options.log, state);
        let outcome = append(&journal, 2, 2);
        assert!(matches!(outcome, Append::Unknown(_)), "{state}: {outcome:?}");
    }
    raise(&options.log, "53100");
    let doubtful = append(&journal, 2, 2);
    assert!(matches!(doubtful, Append::Unknown(_)), "it may have landed before: {doubtful:?}");
    let offers = [(2, 22), (3, 33)];
    let offers = offers.map(|(slot, nonce)| journal.append(Slot(slot), Nonce(nonce), Bytes::new()));
    for outcome in block_on(join_all(offers)) {
        let full = matches!(outcome, Append::Refused(JournalError::Full(_)));
        assert!(full, "{outcome:?}");
    }
    run("DROP TRIGGER meridian_raise ON meridian_journal");
    assert!(settle(&journal, 2, 2) && settle(&journal, 3, 33));
    assert_eq!(rows(&options.log), 3);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_trim_deletes_few_bytes_in_each_transaction() {
    let _alone = alone();
    let options = Options { log: name(), ..Options::default() };
    let log = options.log.clone();
    let journal = open(options).expect("open");
    let body = Bytes::from(vec![7; 128 << 10]);
    for slot in 1..=60 {
        let outcome = block_on(journal.append(Slot(slot), Nonce(slot.into()), body.clone()));
        assert!(matches!(outcome, Append::Committed));
    }

    run("CREATE TABLE deletions (transaction BIGINT, bytes BIGINT)");
    run("CREATE FUNCTION note_deletion() RETURNS trigger LANGUAGE plpgsql AS \
         'BEGIN INSERT INTO deletions VALUES (txid_current(), length(OLD.body)); RETURN OLD; END'");
    run(&format!(
        "CREATE TRIGGER noting BEFORE DELETE ON meridian_journal FOR EACH ROW \
         WHEN (OLD.log = '{log}') EXECUTE FUNCTION note_deletion()"
    ));
    let trimmed = block_on(journal.trim(Slot(60)));
    let largest = count(
        "SELECT sum(bytes)::bigint FROM deletions GROUP BY transaction ORDER BY 1 DESC LIMIT 1",
    );
    run("DROP FUNCTION note_deletion CASCADE");
    run("DROP TABLE deletions");

    assert_eq!(trimmed, Ok(()));
    assert_eq!(rows(&log), 2, "the first slot and its predecessor stay");
    assert_eq!(largest, (2 << 20) + (128 << 10));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_append_that_is_held_up_until_its_slot_is_deleted_is_not_committed() {
    let _alone = alone();
    let options = Options { log: name(), ..Options::default() };
    let log = &options.log;
    let journal = open(options.clone()).expect("open");
    assert!(matches!(append(&journal, 1, 1), Append::Committed));

    // The trigger runs after the predecessor was found, and does what other members would
    // meanwhile.
    run(&format!(
        "CREATE FUNCTION overtake() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           UPDATE meridian_log SET trim_to = 3 WHERE log = NEW.log; RETURN NEW; END $$; \
         CREATE TRIGGER overtake BEFORE INSERT ON meridian_journal FOR EACH ROW \
           WHEN (NEW.log = '{log}') EXECUTE FUNCTION overtake()"
    ));
    let outcome = append(&journal, 2, 2);
    run("DROP FUNCTION overtake CASCADE");
    assert!(matches!(outcome, Append::Unknown(JournalError::Trimmed { .. })), "{outcome:?}");
}
