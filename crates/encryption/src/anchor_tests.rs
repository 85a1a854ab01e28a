//! Anchors and references, through the journal wrapper.

use std::sync::Arc;

use bytes::Bytes;
use futures::executor::block_on;
use journal::{Append, MemoryJournal, Nonce};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::Encryption;
use crate::tests::{ANNOTATION_BYTES, annotating_kms};

/// A process with its own data key, and none of the others' in memory.
fn process(stored: &Arc<MemoryJournal>) -> Arc<dyn Journal> {
    let encryption = Encryption::new(vec![annotating_kms()]).expect("a key");
    encryption.keys.anchors.lock().allowed = true;
    encryption.journal(stored.clone())
}

fn append(journal: &dyn Journal, slot: u64, length: usize) -> Append {
    block_on(journal.append(Slot(slot), Nonce(rand::random()), vec![7; length].into()))
}

fn read_all(journal: &dyn Journal, from: u64) -> Result<Vec<Record>, JournalError> {
    block_on(journal.read(Slot(from), usize::MAX))
}

#[test]
fn small_entries_share_an_envelope_also_while_appends_overlap() {
    let stored = Arc::<MemoryJournal>::default();
    let writer = process(&stored);
    let mut in_flight = std::collections::VecDeque::new();
    for slot in 1..=1000 {
        in_flight.push_back(writer.append(Slot(slot), Nonce(slot.into()), "entry".into()));
        if in_flight.len() == 4 {
            block_on(in_flight.pop_front().expect("four"));
        }
    }

    let bytes: usize = read_all(&*stored, 1).expect("stored").iter().map(|it| it.body.len()).sum();
    assert!(bytes < 8 * ANNOTATION_BYTES + 1000 * 120, "{bytes} bytes");
    assert_eq!(read_all(&*process(&stored), 500).map(|read| read.len()), Ok(501));
}

/// Two writers take turns and lose appends, while a third process trims.
#[test]
fn no_trim_removes_the_envelope_of_an_entry_that_stays() {
    for seed in 0..8 {
        let mut random = StdRng::seed_from_u64(seed);
        let stored = Arc::<MemoryJournal>::default();
        let writers = [process(&stored), process(&stored)];
        let trimmer = process(&stored);
        let mut leader = 0;
        let mut checkpoint = 0;
        for slot in 1..=300 {
            leader ^= usize::from(random.random_ratio(1, 8));
            let length = if random.random_ratio(1, 10) { 16 * ANNOTATION_BYTES } else { 10 };
            assert!(matches!(append(&*writers[leader], slot, length), Append::Committed));
            assert!(matches!(append(&*writers[1 - leader], slot, 10), Append::Lost));

            // A process with a cached key would not notice that an anchor is gone.
            let entry = block_on(process(&stored).read(Slot(slot), 1));
            assert!(entry.is_ok(), "seed {seed}, slot {slot}: {entry:?}");
            if random.random_ratio(1, 10) {
                checkpoint = random.random_range(checkpoint..=slot);
                block_on(trimmer.trim(Slot(checkpoint + 1))).expect("trimmed");
                let kept = read_all(&*process(&stored), checkpoint + 1).map(|read| read.len());
                assert_eq!(kept, Ok((slot - checkpoint) as usize), "seed {seed}");
            }
        }
        assert!(read_all(&*stored, 100).is_err(), "seed {seed}: too little was trimmed");
    }
}

#[test]
fn references_that_a_backend_keeps_without_their_anchor_count_as_trimmed() {
    let stored = Arc::<MemoryJournal>::default();
    for slots in [1..=5, 6..=7] {
        let writer = process(&stored);
        for slot in slots {
            append(&*writer, slot, 10);
        }
    }
    block_on(stored.trim(Slot(3))).expect("trimmed");
    assert_eq!(read_all(&*process(&stored), 3), Err(JournalError::Trimmed { first: Slot(6) }));
}

#[test]
fn every_changed_byte_of_a_reference_is_detected() {
    let stored = Arc::<MemoryJournal>::default();
    let writer = process(&stored);
    for slot in 1..=3 {
        append(&*writer, slot, 10);
    }
    let records = read_all(&*stored, 1).expect("stored");

    for index in 0..records[2].body.len() {
        let mut changed = records[2].body.to_vec();
        changed[index] ^= 1 << (index % 3);
        let copy = Arc::<MemoryJournal>::default();
        let bodies = [records[0].body.clone(), records[1].body.clone(), Bytes::from(changed)];
        for (record, body) in records.iter().zip(bodies) {
            block_on(copy.append(record.slot, record.nonce, body));
        }
        let error = read_all(&*process(&copy), 3).expect_err("changed");
        assert!(error.to_string().contains("slot 3"), "byte {index}: {error}");
    }
}
