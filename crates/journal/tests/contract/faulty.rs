//! The fault-injecting journal follows its script and stays within the journal contract.

use bytes::Bytes;
use futures::FutureExt;
use futures::executor::block_on;
use journal::faulty::{AppendFault, Effect, Faulty, Odds, Reported};
use journal::{Append, Journal, JournalError, MemoryJournal, Nonce, Slot};

const ONE: Slot = Slot(1);
const OURS: Nonce = Nonce(1);

fn faulty(effect: Effect, reported: Reported) -> Faulty<MemoryJournal> {
    Faulty::scripted(MemoryJournal::default(), [AppendFault { effect, reported, stall: 2 }])
}

fn try_append(journal: &impl Journal) -> Append {
    block_on(journal.append(ONE, OURS, Bytes::from_static(b"ours")))
}

fn is_written(journal: &Faulty<MemoryJournal>) -> bool {
    block_on(journal.inner().tail()) == Ok(Slot(2))
}

#[test]
fn written_and_committed() {
    let journal = faulty(Effect::Written, Reported::Actual);
    assert!(matches!(try_append(&journal), Append::Committed) && is_written(&journal));
}

#[test]
fn written_and_unknown() {
    let journal = faulty(Effect::Written, Reported::Unknown);
    assert!(matches!(try_append(&journal), Append::Unknown(_)) && is_written(&journal));
    assert!(matches!(try_append(&journal), Append::Committed), "a retry finds its own nonce");
}

#[test]
fn not_written_and_unknown() {
    let journal = faulty(Effect::NotWritten, Reported::Unknown);
    assert!(matches!(try_append(&journal), Append::Unknown(_)) && !is_written(&journal));
    assert!(matches!(try_append(&journal), Append::Committed) && is_written(&journal));
}

#[test]
fn not_written_and_refused() {
    let journal = faulty(Effect::NotWritten, Reported::Refused);
    assert!(
        matches!(try_append(&journal), Append::Refused(JournalError::Full(_)))
            && !is_written(&journal)
    );
}

#[test]
fn delayed_append_lands_after_an_empty_read() {
    let journal = faulty(Effect::WrittenLater { after: 3 }, Reported::Unknown);
    assert!(matches!(try_append(&journal), Append::Unknown(_)));
    assert_eq!(block_on(journal.tail()), Ok(ONE));
    assert_eq!(block_on(journal.read(ONE, 100)), Ok(vec![]), "absence proves nothing");
    assert_eq!(block_on(journal.tail()), Ok(Slot(2)), "it has landed");
    let competing = block_on(journal.append(ONE, Nonce(2), Bytes::new()));
    assert!(matches!(competing, Append::Lost));
}

#[test]
fn delayed_append_loses_to_a_competing_one() {
    let journal = faulty(Effect::WrittenLater { after: 2 }, Reported::Unknown);
    assert!(matches!(try_append(&journal), Append::Unknown(_)));
    let competing = block_on(journal.append(ONE, Nonce(2), Bytes::new()));
    assert!(matches!(competing, Append::Committed));
    journal.heal();
    assert!(matches!(try_append(&journal), Append::Lost));
}

#[test]
fn retry_of_an_unknown_append_is_never_refused() {
    let unknown = AppendFault { effect: Effect::Written, reported: Reported::Unknown, stall: 0 };
    let refused = AppendFault { effect: Effect::NotWritten, reported: Reported::Refused, stall: 0 };
    let journal = Faulty::scripted(MemoryJournal::default(), [unknown, refused]);
    assert!(matches!(try_append(&journal), Append::Unknown(_)));
    assert!(matches!(try_append(&journal), Append::Unknown(_)), "the first attempt was written");
}

#[test]
#[should_panic(expected = "violates the journal contract")]
fn script_that_violates_the_contract_panics() {
    drop(faulty(Effect::NotWritten, Reported::Actual));
}

#[test]
fn stalled_append_is_pending_but_written() {
    let journal = faulty(Effect::Written, Reported::Actual);
    let append = journal.append(ONE, OURS, Bytes::new());
    assert!(append.now_or_never().is_none(), "it stalls");
    assert!(is_written(&journal), "dropping the future must not cancel the append");
}

#[test]
fn same_seed_gives_the_same_faults() {
    let run = |seed| {
        let journal = Faulty::seeded(MemoryJournal::default(), seed, Odds::default());
        let outcomes: Vec<_> = (0..200).map(|_| format!("{:?}", try_append(&journal))).collect();
        outcomes
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}
