//! Each check detects a violation planted for it and names the right invariant.

use super::describe;
use super::script::{call, keys, put, valid_history};
use super::store::deletion;
use crate::oracle::history::{
    Event, EventKind, GroundTruth, History, Kv, LeaseId, Op, Outcome, Refusal, Reply, Revision,
    Time, Watch, WatchResponse,
};
use crate::oracle::{check, invariant};

#[test]
fn scripted_history_is_valid() {
    let (history, truth) = valid_history();
    let findings = check(&history, &truth);
    assert!(findings.is_empty(), "{}", describe(&findings));
}

/// Applies `plant` and expects a finding of this invariant that contains `expected`.
fn assert_detected(
    violated: &str,
    expected: &str,
    plant: impl FnOnce(&mut History, &mut GroundTruth),
) {
    let (mut history, mut truth) = valid_history();
    plant(&mut history, &mut truth);
    let findings = check(&history, &truth);
    let named = findings
        .iter()
        .any(|finding| finding.invariant == violated && finding.text.contains(expected));
    assert!(named, "[{violated}] {expected}: not found in\n{}", describe(&findings));
}

fn done(history: &mut History, index: usize) -> (&mut Revision, &mut Reply) {
    match &mut history.calls[index].outcome {
        Some(Outcome::Done { revision, reply }) => (revision, reply),
        other => panic!("{other:?} is not done"),
    }
}

fn page(history: &mut History, index: usize) -> (&mut Vec<Kv>, &mut i64, &mut bool) {
    match done(history, index).1 {
        Reply::Range { kvs, count, more } => (kvs, count, more),
        other => panic!("{other:?} is no page"),
    }
}

fn refuse(history: &mut History, index: usize, refusal: Refusal) {
    history.calls[index].outcome = Some(Outcome::Refused(refusal));
}

fn answer(history: &mut History, index: usize, revision: i64, reply: Reply) {
    let revision = Revision(revision);
    history.calls[index].outcome = Some(Outcome::Done { revision, reply });
}

/// Appends a revision to every member's log.
fn append_put(truth: &mut GroundTruth, key: &str, value: &str, created: i64, version: i64) {
    let key = key.as_bytes().to_vec();
    let value = value.as_bytes().to_vec();
    for log in &mut truth.logs {
        log.to.0 += 1;
        let mod_revision = log.to;
        let create_revision = Revision(created);
        let key = key.clone();
        let value = value.clone();
        let lease = LeaseId(0);
        let kv = Kv { key, value, create_revision, mod_revision, version, lease };
        log.events.push(Event { kind: EventKind::Put, kv, prev: None });
    }
}

fn truncate(truth: &mut GroundTruth, to: i64) {
    for log in &mut truth.logs {
        log.to = Revision(to);
        log.events.retain(|event| event.kv.mod_revision.0 <= to);
    }
}

#[test]
fn revisions() {
    assert_detected(invariant::REVISIONS, "revision 6 was given to", |history, _| {
        done(history, call::PUT_D).0.0 = 6;
    });
    assert_detected(invariant::REVISIONS, "no event for revisions 7 to 7", |_, truth| {
        for log in &mut truth.logs {
            log.events.retain(|event| event.kv.mod_revision.0 != 7);
        }
    });
    assert_detected(invariant::DURABILITY, "revision 12 was shown", |_, truth| truncate(truth, 11));
    assert_detected(invariant::RECORD, "no events of revision 9", |_, truth| {
        truth.logs.remove(1);
        let mut behind = truth.logs[0].clone();
        truncate(truth, 8);
        behind.from = Revision(10);
        behind.events.retain(|event| event.kv.mod_revision.0 > 9);
        truth.logs.push(behind);
    });
}

#[test]
fn real_time() {
    assert_detected(
        invariant::REAL_TIME,
        "it took effect at 4, but before it began, 5",
        |history, _| {
            let (kvs, ..) = page(history, call::RANGE_ALL);
            kvs[0] = Kv {
                value: b"1".to_vec(),
                mod_revision: Revision(2),
                version: 1,
                ..kvs[0].clone()
            };
            done(history, call::RANGE_ALL).0.0 = 4;
        },
    );
    assert_detected(
        invariant::REAL_TIME,
        "it took effect at 2, but before it began, 6",
        |history, _| {
            let begin = history.calls[call::PAGE].begin;
            let end = history.calls[call::PAGE].end;
            (history.calls[call::PUT_A].begin, history.calls[call::PUT_A].end) = (begin, end);
            history.calls[call::PUT_D].end = end;
        },
    );
    assert_detected(invariant::REAL_TIME, "which began after that was seen", |history, _| {
        let seen = history.calls[call::RANGE_G].end.unwrap();
        history.calls[call::UNKNOWN].begin = Time(seen.0 + 1);
    });
    assert_detected(invariant::REAL_TIME, "which began after that was seen", |history, _| {
        // A watch saw it first.
        history.calls[call::RANGE_G].outcome = None;
        let seen = history.watches[0].responses.last().unwrap().time;
        history.calls[call::UNKNOWN].begin = Time(seen.0 + 1);
    });
}

#[test]
fn replies() {
    let exact = |expected: &str, plant: fn(&mut History)| {
        assert_detected(invariant::EXACT, expected, |history, _| plant(history));
    };
    exact("(a=wrong v2", |history| page(history, call::RANGE_ALL).0[0].value = b"wrong".to_vec());
    exact("v3 created 2", |history| page(history, call::RANGE_ALL).0[0].version = 3);
    exact("created 1 ", |history| page(history, call::RANGE_ALL).0[0].create_revision.0 = 1);
    exact("written 4) is unexpected", |history| {
        page(history, call::RANGE_ALL).0[0].mod_revision.0 = 4
    });
    exact("lease 7) is missing", |history| page(history, call::RANGE_ALL).0[1].lease.0 = 8);
    exact("the order must be", |history| page(history, call::RANGE_ALL).0.reverse());
    exact("(c=3", |history| drop(page(history, call::RANGE_ALL).0.pop()));
    exact("count must be 3, is 2", |history| *page(history, call::PAGE).1 = 2);
    exact("more must be true", |history| *page(history, call::PAGE).2 = false);
    exact("is unexpected", |history| {
        let more = page(history, call::PAGE).0[0].clone();
        page(history, call::PAGE).0.push(more);
        page(history, call::PAGE).0[1].key = b"x".to_vec();
    });
    exact("at 5", |history| page(history, call::SERIALIZABLE).0[0].value = b"old".to_vec());
    exact("deleted 0", |history| {
        answer(history, call::DELETE_NONE, 5, Reply::Delete { deleted: 1, prev: vec![] });
    });
    exact("operation 0: count must be 1, is 0", |history| {
        let replies = vec![Reply::Range { kvs: vec![], count: 0, more: false }];
        answer(history, call::CAS_LOST, 5, Reply::Txn { succeeded: false, replies });
    });
    exact("no store has this revision", |history| done(history, call::CAS_LOST).0.0 = 0);
}

#[test]
fn failed_compare_reported_as_success_is_detected() {
    let won = |history: &mut History, _: &mut GroundTruth| {
        let replies = vec![Reply::Put { prev: None }];
        answer(history, call::CAS_LOST, 5, Reply::Txn { succeeded: true, replies });
    };
    assert_detected(invariant::REVISIONS, "revision 5 was given to", won);
    assert_detected(invariant::ONCE, "but revision 5 holds", won);
}

#[test]
fn once() {
    let once = |expected: &str, plant: fn(&mut History, &mut GroundTruth)| {
        assert_detected(invariant::ONCE, expected, plant);
    };
    once("which took effect at another revision already", |_, truth| {
        append_put(truth, "g", "9", 12, 2)
    });
    once("which returned another revision", |_, truth| append_put(truth, "d", "6", 7, 2));
    once("which was refused", |history, _| {
        refuse(history, call::UNKNOWN, Refusal::Other("no space".to_owned()));
    });
    once("no request explains it", |_, truth| append_put(truth, "z", "11", 13, 1));
    once("which has a different effect", |history, _| {
        let success = vec![put("g", "9", 0), put("i", "12", 0)];
        let op = Op::Txn { compares: vec![], success, failure: vec![] };
        history.calls[call::UNKNOWN].op = op;
    });
    once("but revision 7 holds", |history, _| {
        history.calls[call::PUT_D].op = put("d", "other", 0);
    });
    once("no request explains it", |_, truth| {
        for log in &mut truth.logs {
            log.to.0 += 1;
            log.events.push(deletion(b"d", log.to));
        }
    });
}

#[test]
fn compaction() {
    let found = |expected: &str, plant: fn(&mut History)| {
        assert_detected(invariant::COMPACTION, expected, |history, _| plant(history));
    };
    found("3 had been compacted before", |history| {
        let kvs = vec![];
        let count = 0;
        let more = false;
        answer(history, call::READ_BELOW, 6, Reply::Range { kvs, count, more });
    });
    found("only 3 can have been", |history| refuse(history, call::READ_PAST, Refusal::Compacted));
    found("no past revision", |history| refuse(history, call::PAGE, Refusal::Compacted));
    found("but 6 had been seen", |history| refuse(history, call::READ_PAST, Refusal::Future));
    found("3 was compacted already", |history| {
        let again = history.calls[call::COMPACT].clone();
        history.calls[call::PAGE].op = again.op;
        answer(history, call::PAGE, 7, Reply::Compact);
    });
    found("only 0 can have been", |history| refuse(history, call::COMPACT, Refusal::Compacted));
}

#[test]
fn leases() {
    let found = |expected: &str, plant: fn(&mut History, &mut GroundTruth)| {
        assert_detected(invariant::LEASES, expected, plant);
    };
    found("the end of lease 7, which was early", |history, _| {
        let call = &mut history.calls[call::KEEP_ALIVE];
        (call.begin, call.end) = (Time(5_000_000_000), Some(Time(5_001_000_000)));
    });
    found("lease 7 has the keys", |_, truth| {
        for log in &mut truth.logs {
            log.events.retain(|event| event.kv.mod_revision.0 != 8 || event.kv.key != b"c");
        }
    });
    found("it had ended at 8", |_, truth| {
        for log in &mut truth.logs {
            let event = log.events.iter_mut().find(|event| event.kv.key == b"e").unwrap();
            event.kv.lease = LeaseId(7);
        }
    });
    found("it was never granted", |history, _| {
        history.calls[call::GRANT_8].op = Op::Other("defragment".to_owned());
    });
    found("at 10 its keys are left", |history, _| done(history, call::REVOKE).0.0 = 10);
    found("still there at 5.900000000s", |history, _| {
        history.limits.late = Some(100_000_000);
        let call = &mut history.calls[call::PAGE];
        (call.begin, call.end) = (Time(5_900_000_000), Some(Time(5_901_000_000)));
    });
    found("it lives until", |history, _| {
        answer(history, call::KEEP_ALIVE, 6, Reply::KeepAlive { ttl: 0 });
    });
    found("it lives until", |history, _| refuse(history, call::PUT_C, Refusal::LeaseNotFound));
    found("implies a longer TTL", |history, _| {
        history.calls[call::DELETE_NONE].op = Op::TimeToLive { id: LeaseId(7) };
        answer(history, call::DELETE_NONE, 5, Reply::TimeToLive { ttl: 2, granted: 5 });
    });
    found("it was granted for {5}s", |history, _| {
        answer(history, call::KEEP_ALIVE, 6, Reply::KeepAlive { ttl: 9 });
    });
    found("it had ended at 8, as was seen", |history, _| {
        history.calls[call::TIME_TO_LIVE].op = Op::KeepAlive { id: LeaseId(7) };
        answer(history, call::TIME_TO_LIVE, 8, Reply::KeepAlive { ttl: 5 });
    });
    found("it must live for 5s", |history, _| {
        answer(history, call::GRANT_7, 2, Reply::Grant { id: LeaseId(7), ttl: 4 });
    });
    found("should be gone", |history, truth| {
        truncate(truth, 7);
        truth.read_at = Time(60_000_000_000);
        history.watches.clear();
    });
}

#[test]
fn watches() {
    let found = |expected: &str, plant: fn(&mut Vec<Watch>)| {
        assert_detected(invariant::WATCHES, expected, |history, _| plant(&mut history.watches));
    };
    let at = |revision: usize| revision - 1;
    assert_eq!(at(2), 1, "events follow the created response");
    found("expected put b", |watches| drop(watches[0].responses.remove(2)));
    found("again", |watches| {
        let again = watches[0].responses[2].clone();
        watches[0].responses.insert(3, again);
    });
    found("expected", |watches| watches[0].responses.swap(2, 3));
    found("revision 8 is split", |watches| {
        let mut rest = watches[0].responses[7].clone();
        rest.events.remove(0);
        watches[0].responses[7].events.pop();
        watches[0].responses.insert(8, rest);
    });
    found("must show", |watches| watches[0].responses[4].events[0].prev = None);
    found("must show nothing", |watches| {
        watches[0].responses[6].events[0].prev = watches[0].responses[4].events[0].prev.clone();
    });
    found("progress ahead of", |watches| {
        let notice = WatchResponse { revision: Revision(6), ..WatchResponse::default() };
        watches[0].responses.insert(5, notice);
    });
    found("progress behind 12", |watches| {
        watches[0].responses.last_mut().unwrap().revision = Revision(11);
    });
    found("needs only 3", |watches| watches[1].start = Revision(3));
    found("no client had requested a compaction at 4", |watches| {
        watches[1].responses[1].compact_revision = Revision(4);
    });
    found("was up to date at 2", |watches| {
        (watches[1].unlimited_queues, watches[1].responses[0].revision) = (true, Revision(1));
    });
    found("expected", |watches| watches[0].no_delete = true);
    found("is before the start, 3", |watches| watches[0].start = Revision(3));
    found("all up to 12 must have come", |watches| watches[0].responses.truncate(8));
    found("which was not asked for", |watches| watches[0].responses[4].fragment = true);
    found("the header is behind", |watches| watches[0].responses[4].revision = Revision(3));
    found("expected put d=6", |watches| {
        watches[0].responses[6].events[0].kv.value = b"7".to_vec();
    });
    found("it was already cancelled", |watches| {
        watches[1].responses.push(WatchResponse::default());
    });
    found("says created", |watches| drop(watches[0].responses.remove(0)));
    found("never created", |watches| watches[0].responses.clear());
    found("progress before the start", |watches| {
        watches[1].start = Revision(20);
        watches[1].responses[1] = WatchResponse { revision: Revision(12), ..Default::default() };
    });
    found("which needs all from 13", |watches| {
        let mut next = Watch { id: 2, resumes: Some(0), ..watches[0].clone() };
        (next.start, next.settled) = (Revision(14), None);
        next.responses.truncate(1);
        next.range = keys("a", "z");
        watches.push(next);
    });
}

#[test]
fn only_a_cancellation_may_take_the_place_of_a_fragment() {
    let cut_short = |history: &mut History, canceled| {
        let watch = &mut history.watches[0];
        watch.fragment = true;
        watch.responses.truncate(8);
        let first_part = &mut watch.responses[7];
        first_part.events.pop();
        first_part.fragment = true;

        let WatchResponse { time, revision, .. } = *first_part;
        watch.responses.push(WatchResponse { time, revision, canceled, ..Default::default() });
    };
    let expected = "the rest of revision 8 was announced";
    assert_detected(invariant::WATCHES, expected, |history, _| cut_short(history, false));

    let (mut history, truth) = valid_history();
    cut_short(&mut history, true);
    let findings = check(&history, &truth);
    assert!(findings.is_empty(), "{}", describe(&findings));
}

#[test]
fn members() {
    assert_detected(invariant::AGREEMENT, "revision 7 is", |_, truth| {
        truth.logs[1]
            .events
            .iter_mut()
            .find(|event| event.kv.key == b"d")
            .unwrap()
            .kv
            .value
            .push(1);
    });
    assert_detected(invariant::AGREEMENT, "HashKV of member 1", |_, truth| {
        truth.hashes[1].hash = 3
    });
    assert_detected(invariant::DIGESTS, "at position 5", |history, _| {
        history.digests[1].digest = 3
    });
    assert_detected(invariant::POSITIONS, "applied 7", |history, _| {
        history.positions[1].applied = 7
    });
    assert_detected(invariant::POSITIONS, "tail 5", |history, _| history.positions[1].tail = 5);
    assert_detected(invariant::EXACT, "version must be 2", |_, truth| {
        for log in &mut truth.logs {
            log.events.iter_mut().find(|event| event.kv.value == b"4").unwrap().kv.version = 1;
        }
    });
}
