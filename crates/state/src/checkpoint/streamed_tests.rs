//! Compares streamed checkpoints with those of a state that was built from the same records.

use proptest::prelude::*;

use super::*;
use crate::command::{Command, DeleteRange, Entry, Op, Put, Txn};
use crate::ids::{Epoch, Timestamp};
use crate::import::Import;
use crate::range::KeyRange;
use crate::state::State;

fn hash() -> KeyHash {
    Box::new(|key| u64::from(crc32c::crc32c(key)))
}

fn other_hash() -> KeyHash {
    Box::new(|key| u64::from(crc32c::crc32c_append(7, key)))
}

/// A command for one of a few keys.
#[derive(Clone, Debug)]
enum Step {
    Put(u8, u16, i64),
    /// Two puts in one revision.
    PutBoth(u8, u8),
    Delete(u8),
    DeleteAll,
    Compact(u8),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..12_u8, prop_oneof![0..9_u16, 4000..5000_u16], 0..4_i64)
            .prop_map(|(key, value, lease)| Step::Put(key, value, lease)),
        2 => (0..12_u8, 0..12_u8).prop_map(|(one, other)| Step::PutBoth(one, other)),
        4 => (0..12_u8).prop_map(Step::Delete),
        1 => Just(Step::DeleteAll),
        2 => (0..6_u8).prop_map(Step::Compact),
    ]
}

fn put(key: u8, value: usize, lease: i64) -> Put {
    let value = vec![key; value].into();
    let key = vec![b'k', key].into();
    Put { key, value, lease: LeaseId(lease), ..Put::default() }
}

fn command(state: &State, step: &Step) -> Command {
    match step {
        Step::Put(key, value, lease) => Command::Put(put(*key, usize::from(*value), *lease)),
        Step::PutBoth(one, other) => {
            let ops = [one, other].map(|key| Op::Put(put(*key, 1, 0)));
            Command::Txn(Txn { success: ops.to_vec(), ..Txn::default() })
        }
        Step::Delete(key) => {
            let range = KeyRange::point(vec![b'k', *key].into());
            Command::DeleteRange(DeleteRange { range, prev_kv: false })
        }
        Step::DeleteAll => {
            Command::DeleteRange(DeleteRange { range: KeyRange::everything(), prev_kv: false })
        }
        Step::Compact(back) => {
            Command::Compact { revision: Revision(state.revision().0 - i64::from(*back)) }
        }
    }
}

/// The state after these commands, with the leases 1 and 2. Rejected commands have no effect.
fn applied(steps: &[Step]) -> State {
    let mut state = State::new();
    let leases = [1, 2].map(|id| Command::LeaseGrant { id: LeaseId(id), ttl: 60 });
    let apply = |state: &mut State, command| {
        let entry = Entry {
            epoch: state.epoch(),
            clock: Timestamp(1),
            commands: vec![command],
            origins: Vec::new(),
        };
        state.apply(state.slot().next(), &entry);
    };
    leases.into_iter().for_each(|grant| apply(&mut state, grant));
    for step in steps {
        let command = command(&state, step);
        apply(&mut state, command);
    }
    while state.maintain(usize::MAX) {}
    state
}

fn imported(state: &State, leases: &[i64]) -> Import {
    let mut import = Import::new(state.compact_revision(), hash());
    for id in leases {
        import.lease(LeaseId(*id), 60).expect("a lease");
    }
    import
}

/// The checkpoint and the digest of a state with these records, and the number of keys whose lease
/// is missing.
fn loaded(state: &State, records: &[KvRef<'_>], leases: &[i64]) -> (Vec<u8>, Digest, u64) {
    let mut import = imported(state, leases);
    import.records(records).expect("records");
    let finished = import.finish(state.revision(), state.compact_revision(), Epoch(3));
    let (loaded, without_lease) = finished.expect("a state");
    let checkpoint = loaded.checkpoint();
    (checkpoint.chunks().flatten().collect(), checkpoint.digest(), without_lease)
}

/// The same, streamed.
fn streamed(
    state: &State,
    records: &[KvRef<'_>],
    leases: &[i64],
) -> Result<(Vec<u8>, Digest, u64), StreamError> {
    let import = imported(state, leases);
    let finished = import.finish(state.revision(), state.compact_revision(), Epoch(3));
    let checkpoint = finished.expect("a state").0.checkpoint();
    let mut checkpoint_stream = StreamedCheckpoint::new(checkpoint, [hash(), other_hash()]);
    let mut bytes: Vec<u8> = checkpoint_stream.first_blocks().flatten().collect();
    for kv in records {
        bytes.extend(checkpoint_stream.push(kv)?.into_iter().flatten());
    }
    if checkpoint_stream.needs_second_pass() {
        let mut again = records.iter();
        while checkpoint_stream.push_again(again.next().expect("one of the older ones")) {}
    }
    let (blocks, digest, without_lease) = checkpoint_stream.finish()?;
    bytes.extend(blocks.into_iter().flatten());
    Ok((bytes, digest, without_lease))
}

fn agree(steps: &[Step], leases: &[i64]) -> bool {
    let state = applied(steps);
    let view = state.view();
    let records: Vec<_> = view.records().collect();
    match streamed(&state, &records, leases) {
        Ok(streamed) => {
            assert!(streamed == loaded(&state, &records, leases), "the checkpoints differ");
            true
        }
        Err(error) => {
            assert_eq!(error, StreamError::NeedsState);
            // The only reason is that no key exists, in which case HashKV covers other records.
            assert!(
                records.last().is_some_and(|last| last.tombstone),
                "all others can be streamed"
            );
            let mvcc = &state.keyspace.mvcc;
            let at = state.compact_revision();
            let old = records.iter().filter(|kv| kv.mod_revision <= at);
            let newest = |kv: &KvRef<'_>| mvcc.get(kv.key).is_some_and(|new| new.at() == kv.at());
            assert!(!old.clone().any(newest) && old.count() > 0, "all others can be streamed");
            false
        }
    }
}

proptest! {
    #[test]
    fn a_streamed_checkpoint_is_that_of_the_state(
        steps in prop::collection::vec(step(), 0..60),
        leases in prop_oneof![Just(vec![1, 2]), Just(vec![2]), Just(vec![])],
    ) {
        agree(&steps, &leases);
    }
}

#[test]
fn streamed_blocks_have_the_same_size() {
    let steps: Vec<_> = (0..700).map(|n| Step::Put(n as u8, 4000 + n, 0)).collect();
    assert!(agree(&steps, &[]));
    let compacted = [steps.as_slice(), &[Step::Compact(100)], &steps[..50]].concat();
    assert!(agree(&compacted, &[1]));
}

#[test]
fn an_unfinished_compaction_cannot_be_streamed() {
    let steps = [Step::Put(1, 1, 0), Step::Put(1, 2, 0), Step::Delete(1), Step::Put(2, 1, 0)];
    let before = applied(&steps);
    let view = before.view();
    let records: Vec<_> = view.records().collect();
    let error_after = |at| {
        let after = applied(&[&steps[..], &[Step::Compact(at)]].concat());
        streamed(&after, &records, &[]).err()
    };
    // A key with two records, and a tombstone before the compacted revision.
    assert_eq!(error_after(1), Some(StreamError::NeedsState));
    let deletion = &records[2..];
    let after = applied(&[&steps[..], &[Step::Compact(0)]].concat());
    assert_eq!(streamed(&after, deletion, &[]).err(), Some(StreamError::NeedsState));
    assert!(streamed(&before, &records, &[]).is_ok());
}

#[test]
fn invalid_records_cannot_be_streamed() {
    let state = applied(&[Step::Put(1, 1, 0), Step::Put(2, 1, 0)]);
    let view = state.view();
    let records: Vec<_> = view.records().collect();
    let backwards = [records[1], records[0]];
    let at = records[0].at();
    let error = Some(StreamError::Invalid(LoadError::OutOfOrder(at)));
    assert_eq!(streamed(&state, &backwards, &[]).err(), error);
    let beyond = KvRef { mod_revision: Revision(9), ..records[0] };
    let error = Some(StreamError::Invalid(LoadError::OutOfBounds(beyond.at())));
    assert_eq!(streamed(&state, &[beyond], &[]).err(), error);
}
