//! Crashes after every disk operation: the log has all acknowledged entries and only appended ones.

use bytes::Bytes;
use futures::executor::block_on;
use journal::{Append, FileJournal, Journal, Nonce, Opening};

use super::disk::{Keeps, Recorder};
use super::history::{History, open, open_files, read_all};

fn keeps(at: usize) -> [Keeps; 5] {
    let seed = at as u64 * 3;
    [
        Keeps::Nothing,
        Keeps::Everything,
        Keeps::Some(seed),
        Keeps::Some(seed + 1),
        Keeps::Some(seed + 2),
    ]
}

/// Recovers a crash image, checks it, and checks that appends work afterwards.
fn assert_recovers(history: &History, at: usize, keeps: Keeps, case: &str) {
    let (disk, opened) = open_files(history.disk.crash(at, keeps));
    let (journal, opening) = opened.unwrap_or_else(|error| panic!("{case}: {error}"));
    let records = read_all(&journal, opening.first).expect("read");
    history.assert_allows(at, &opening, &records, case);
    drop(journal);
    assert_appendable(&disk, &opening, case);
}

fn assert_appendable(disk: &Recorder, found: &Opening, case: &str) {
    let nonce = Nonce(7);
    for again in [false, true] {
        let (journal, opening) = open(disk).unwrap_or_else(|error| panic!("{case}: {error}"));
        assert_eq!(opening.cut, None, "{case}: the first open must truncate the whole torn tail");
        if found.sealed.is_some() {
            assert_eq!((opening.tail, &opening.sealed), (found.tail, &found.sealed), "{case}");
            return;
        }
        let expected = if again { found.tail.next() } else { found.tail };
        assert_eq!(opening.tail, expected, "{case}");
        let append = block_on(journal.append(found.tail, nonce, Bytes::from_static(b"more")));
        assert!(matches!(append, Append::Committed), "{case}: {append:?}");
    }
}

#[test]
fn every_crash_image_holds_what_was_acknowledged() {
    let mut images = 0;
    for seed in 0..2 {
        let history = History::run(seed);
        for at in 0..=history.disk.ops() {
            for keeps in keeps(at) {
                assert_recovers(
                    &history,
                    at,
                    keeps,
                    &format!("seed {seed}, operation {at}, {keeps:?}"),
                );
                images += 1;
            }
        }
    }
    assert!(images > 1000, "only {images} images");
}

#[test]
fn a_crash_during_recovery_loses_nothing_either() {
    let history = History::run(11);
    let mut images = 0;
    for at in (0..=history.disk.ops()).step_by(3) {
        let disk = Recorder::with(history.disk.crash(at, Keeps::Some(at as u64)));
        drop(open(&disk).expect("open"));
        for second in 0..=disk.ops() {
            for keeps in [Keeps::Nothing, Keeps::Some(second as u64)] {
                let case = format!("operation {at}, then {second} of the recovery, {keeps:?}");
                let (_, opened) = open_files(disk.crash(second, keeps));
                let (journal, opening) = opened.unwrap_or_else(|error| panic!("{case}: {error}"));
                let records = read_all(&journal, opening.first).expect("read");
                history.assert_allows(at, &opening, &records, &case);
                images += 1;
            }
        }
    }
    assert!(images > 100, "only {images} images");
}

/// A killed process leaves readable pages that are not on the disk. Those that the next process
/// returns, and its own appends, must survive a power loss.
#[test]
fn entries_visible_after_open_are_durable() {
    let history = History::run(5);
    for at in 0..=history.disk.ops() {
        let killed = history.disk.fork(at);
        let (journal, shown) = open(&killed).expect("open");
        let more = |journal: &FileJournal| {
            block_on(journal.append(shown.tail, Nonce(7), Bytes::from_static(b"more")))
        };
        let before = killed.ops();
        let appended = more(&journal);
        let after = killed.ops();
        drop(journal);
        let committed = matches!(appended, Append::Committed);
        assert!(committed || shown.sealed.is_some(), "operation {at}: {appended:?}");
        if committed {
            let (_, opened) = open_files(killed.crash(after, Keeps::Nothing));
            let (journal, opening) = opened.expect("open after the power cut");
            assert_eq!(opening.tail, shown.tail.next(), "operation {at}");
            assert!(matches!(more(&journal), Append::Committed), "operation {at}");
        }
        let (_, opened) = open_files(killed.crash(before, Keeps::Nothing));
        let (journal, opening) = opened.expect("open after the power cut");
        assert!(opening.tail >= shown.tail, "operation {at}: {shown:?}, then {opening:?}");
        assert_eq!(opening.sealed, shown.sealed, "operation {at}");
        let records = read_all(&journal, opening.first).expect("read");
        history.assert_allows(at, &opening, &records, &format!("operation {at}"));
    }
}

/// The images must be able to catch a journal that acknowledges too early.
#[test]
fn a_lost_record_would_be_noticed() {
    let history = History::run(1);
    let last_ack = history.acked.iter().map(|(_, _, ops)| *ops).max().expect("acknowledged");
    let unsynced = (0..last_ack).rev().find(|at| {
        let (_, opened) = open_files(history.disk.crash(*at, Keeps::Nothing));
        let (journal, opening) = opened.expect("open");
        let records = read_all(&journal, opening.first).expect("read");
        let check = || history.assert_allows(last_ack, &opening, &records, "planted");
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(check)).is_err()
    });
    assert!(unsynced.is_some(), "the check cannot detect a lost record");
}

/// A batch is written in whole blocks, and acknowledged bytes in the first block are rewritten
/// unchanged.
#[test]
fn writes_are_block_aligned_and_preserve_existing_bytes() {
    for seed in 0..3 {
        let history = History::run(seed);
        let (blocks, again) = history.disk.writes_to_segments();
        assert!(blocks > 25 && again > 15, "{blocks} writes, {again} of them into a begun block");
    }
}
