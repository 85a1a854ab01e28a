//! Entries that are invalid although their checksums are correct.

use journal::{Append, Body, Journal, Nonce, Slot};
use offline::check::{Report, Severity};
use state::{Command, Digest, Entry, Epoch, MemberId, Put, State, Timestamp};

use crate::support::{check_dir, files};

async fn check_entries(bodies: Vec<Body>) -> Report {
    let kept = tempfile::tempdir().expect("a directory");
    let journal = files(kept.path());
    for (slot, body) in (1..).zip(bodies) {
        let append = journal.append(Slot(slot), Nonce(slot.into()), body).await;
        assert!(matches!(append, Append::Committed));
    }
    drop(journal);
    check_dir(kept.path()).await.expect("checked")
}

fn entry(epoch: u64, commands: Vec<Command>) -> Entry {
    Entry { epoch: Epoch(epoch), clock: Timestamp(5), commands, origins: Vec::new() }
}

fn claim(epoch: u64) -> Entry {
    entry(epoch - 1, vec![Command::Claim { epoch: Epoch(epoch), member: MemberId(9) }])
}

fn put() -> Command {
    Command::Put(Put { key: "k".into(), value: "v".into(), ..Put::default() })
}

fn bodies(entries: &[Entry]) -> Vec<Body> {
    entries.iter().map(Entry::encode).collect()
}

#[tokio::test]
async fn digests_are_computed_again() {
    let mut entries = vec![claim(1), entry(1, vec![put(), Command::DigestDue])];
    let mut state = State::new();
    for (slot, entry) in (1..).map(Slot).zip(&entries) {
        state.apply(slot, entry);
    }
    let slot = state.slot();
    let said = |digest| entry(1, vec![Command::DigestIs { slot, digest }]);
    entries.push(said(state.digest()));
    let report = check_entries(bodies(&entries)).await;
    assert!(!report.is_damaged(), "{:?}", report.findings);
    assert_eq!(report.reached.map(|reached| reached.digests), Some(1));
    entries[2] = said(Digest { keys: 1, rest: 2 });
    let report = check_entries(bodies(&entries)).await;
    assert!(report.is_damaged());
    let said = report.findings[0].to_string();
    assert!(said.contains("slot 3") && said.contains(".journal"), "{said}");
}

#[tokio::test]
async fn an_unclaimed_epoch_is_reported() {
    let report =
        check_entries(bodies(&[claim(1), entry(1, vec![put()]), entry(4, vec![put()])])).await;
    assert_eq!(report.findings[0].severity, Severity::Damage);
    assert!(report.findings[0].what.contains("slot 3"), "{}", report.findings[0]);
    let report = check_entries(bodies(&[claim(1), claim(2), entry(1, vec![put()])])).await;
    assert!(!report.is_damaged(), "a deposed leader's: {:?}", report.findings);
    assert_eq!(report.reached.map(|reached| reached.void), Some(1));
}

#[tokio::test]
async fn an_undecodable_entry_is_reported_with_its_offset() {
    let mut bodies = bodies(&[claim(1), entry(1, vec![put()])]);
    bodies.push(Body::from_static(b"no entry"));
    let report = check_entries(bodies).await;
    let said = report.findings[0].to_string();
    for word in ["slot 3", "at byte", "00000000000000000001.journal", "newer version"] {
        assert!(said.contains(word), "no {word:?} in {said}");
    }
    assert_eq!(report.findings[0].severity, Severity::Damage);
    assert_eq!(report.reached, None);
}
