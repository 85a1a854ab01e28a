//! The oracle and an exhaustive search agree on valid and on mutated histories.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::describe;
use super::exact::is_linearizable;
use super::generate::{Shape, generate};
use crate::oracle::check;
use crate::oracle::history::{GroundTruth, History, Kv, Outcome, Reply, Revision, Time};

const SMALL: Shape = Shape { clients: 4, keys: 2, steps: 34, all: false };

fn mutate(history: &mut History, truth: &mut GroundTruth, random: &mut StdRng) {
    if history.calls.is_empty() {
        return;
    }
    let index = random.random_range(0..history.calls.len());
    let other = random.random_range(0..history.calls.len());
    let begin = history.calls[other].begin;
    match random.random_range(0..9) {
        0 => history.calls[index].outcome = None,
        1 => {
            let outcome = history.calls[other].outcome.clone();
            let other = std::mem::replace(&mut history.calls[index].outcome, outcome);
            let found = random.random_range(0..history.calls.len());
            history.calls[found].outcome = other.or(history.calls[found].outcome.clone());
        }
        2 | 3 => {
            // Shift the call in time.
            let call = &mut history.calls[index];
            let duration = call.end.map(|end| end.0 - call.begin.0);
            call.begin = begin;
            call.end = duration.map(|duration| Time(begin.0 + duration));
        }
        4 => {
            let call = &mut history.calls[index];
            call.end = call.end.map(|end| Time(end.0.min(call.begin.0 + 1)));
        }
        5 | 6 => {
            let call = &mut history.calls[index];
            if let Some(Outcome::Done { revision, reply }) = &mut call.outcome {
                if random.random_bool(0.5) {
                    *revision = Revision(revision.0 + random.random_range(-1..=1));
                } else {
                    corrupt(reply, random);
                }
            }
        }
        7 => {
            let events = &mut truth.logs[0].events;
            if let Some(event) = events.choose(random).cloned() {
                let revision = event.kv.mod_revision;
                events.retain(|event| event.kv.mod_revision < revision);
                truth.logs[0].to = Revision(revision.0 - 1);
            }
        }
        _ => {
            let call = history.calls[index].clone();
            history.calls[other].op = call.op;
        }
    }
}

fn corrupt(reply: &mut Reply, random: &mut StdRng) {
    let kv = |kv: &mut Kv| kv.mod_revision.0 += 1;
    match reply {
        Reply::Put { prev: Some(prev) } => kv(prev),
        Reply::Delete { deleted, .. } => *deleted += 1,
        Reply::Range { kvs, count, .. } => match kvs.last_mut() {
            Some(last) if random.random_bool(0.5) => last.version += 1,
            _ => *count += 1,
        },
        Reply::Txn { succeeded, .. } => *succeeded = !*succeeded,
        _ => {}
    }
}

#[test]
fn the_oracle_and_an_exact_search_agree() {
    let mut valid = 0;
    let mut invalid = 0;
    for seed in 0..6000 {
        let (mut history, mut truth) = generate(seed, SMALL);
        // Writes are identified by their unique values, so calls are mutated, not duplicated.
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..seed % 3 {
            mutate(&mut history, &mut truth, &mut random);
        }
        history.positions.clear();
        history.digests.clear();
        truth.logs.truncate(1);
        let findings = check(&history, &truth);
        let explained = is_linearizable(&history, &truth);
        let calls: String = history.calls.iter().map(|call| format!("{call}\n")).collect();
        let report = describe(&findings);
        assert_eq!(findings.is_empty(), explained, "seed {seed}:\n{report}{calls}{:?}", truth.logs);
        assert!(explained || seed % 3 != 0, "seed {seed}: a valid history has no linearization");
        if explained { valid += 1 } else { invalid += 1 }
    }
    assert!(
        valid > 2500 && invalid > 1500,
        "{valid} valid, {invalid} invalid: too few of one kind"
    );
}
