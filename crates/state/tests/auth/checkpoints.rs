//! Users, roles and tokens in checkpoints and in the digest.

use state::{Checkpoint, CheckpointError, CheckpointLoader, Command, PermissionType, Put, State};

use super::support::{Machine, put};

fn bytes(checkpoint: &Checkpoint) -> Vec<u8> {
    checkpoint.chunks().flatten().collect()
}

fn load(bytes: &[u8]) -> Result<State, CheckpointError> {
    let mut loader = CheckpointLoader::new();
    loader.push(bytes)?;
    loader.finish()
}

fn with_users() -> Machine {
    let mut machine = Machine::with_auth();
    machine.own(Command::Put(Put { ..put("k") })).unwrap();
    for user in ["u", "v", "w"] {
        machine.user(user, &["r", "s"]);
    }
    machine.grant("r", PermissionType::Read, "a", "\0");
    machine.grant("r", PermissionType::Unknown(9), "b", "");
    machine.grant("s", PermissionType::ReadWrite, "0", "1");
    for seed in 0..100 {
        machine.issue(["u", "v"][usize::from(seed) % 2], seed);
    }
    machine
}

#[test]
fn users_roles_and_tokens_are_restored() {
    let machine = with_users();
    let image = bytes(&machine.0.checkpoint());
    let loaded = load(&image).unwrap();
    assert_eq!(**loaded.auth(), **machine.0.auth());
    assert_eq!(loaded.digest(), machine.0.digest());
    assert_eq!(bytes(&loaded.checkpoint()), image);
    let loaded = Machine(loaded);
    assert!(loaded.may_read("u", "0", "1") && !loaded.may_read("u", "1", "2"));
}

#[test]
fn the_digest_covers_users_roles_and_tokens() {
    let mut machine = with_users();
    let mut seen = vec![machine.0.digest().rest];
    let mut note = |machine: &Machine| {
        // The slot changes the digest as well, so compare with an empty state at the same
        // slot.
        let mut plain = Machine::new();
        while plain.0.slot() < machine.0.slot() {
            plain.apply(Command::Txn(state::Txn::default()));
        }
        let rest = machine.0.digest().rest;
        assert_ne!(rest, plain.0.digest().rest);
        seen.push(rest);
    };
    machine.issue("u", 255);
    note(&machine);
    machine.grant("s", PermissionType::Read, "0", "1");
    note(&machine);
    machine.change(state::AuthChange::Disable);
    note(&machine);
    seen.sort_unstable();
    seen.dedup();
    assert_eq!(seen.len(), 4);
}

#[test]
fn a_state_without_users_keeps_the_first_format() {
    let mut machine = Machine::new();
    machine.apply(Command::Put(put("k")));
    let image = bytes(&machine.0.checkpoint());
    // Kind, length, checksum; then the magic and the format.
    assert_eq!(&image[9..18], b"MERIDIAN\x01");
    assert_eq!(image[0], 1);
    let blocks = kinds(&image);
    assert_eq!(blocks, [1, 3, 4], "header, records, trailer");
    let guarded = bytes(&with_users().0.checkpoint());
    assert_eq!(&guarded[9..18], b"MERIDIAN\x02");
    assert_eq!(kinds(&guarded), [1, 5, 3, 4]);
}

fn kinds(image: &[u8]) -> Vec<u8> {
    let mut kinds = Vec::new();
    let mut at = 0;
    while at < image.len() {
        kinds.push(image[at]);
        let length = u32::from_le_bytes(image[at + 1..at + 5].try_into().unwrap());
        at += 9 + length as usize;
    }
    kinds
}

#[test]
fn a_missing_or_damaged_block_of_users_is_an_error() {
    let machine = with_users();
    let chunks: Vec<_> = machine.0.checkpoint().chunks().collect();
    let without: Vec<u8> = [&chunks[0][..], &chunks[2], &chunks[3]].concat();
    assert!(matches!(load(&without), Err(CheckpointError::Digest { .. })));
    let late: Vec<u8> = [&chunks[0][..], &chunks[2], &chunks[1], &chunks[3]].concat();
    assert!(matches!(load(&late), Err(CheckpointError::Block(_))));
    let twice: Vec<u8> = [&chunks[0][..], &chunks[1], &chunks[1], &chunks[2], &chunks[3]].concat();
    assert!(matches!(load(&twice), Err(CheckpointError::Block(_))));
    let whole = chunks.concat();
    let auth = chunks[0].len()..chunks[0].len() + chunks[1].len();
    for at in auth {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        assert!(load(&damaged).is_err(), "byte {at}");
    }
}
