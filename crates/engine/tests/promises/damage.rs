//! A damaged value on a standalone member: it is found, named and refused, and never keeps the
//! store from starting.

use std::fs;
use std::time::Duration;

use engine::{EngineError, Options};
use state::{
    Command, Compare, CompareResult, CompareTarget, KeyRange, Op, Put, Refusal, Revision, Txn,
};

use crate::support::{Node, delete, eventually, put, run_timers, until};
use crate::values::{
    Store, assert_filled, checkpoint, compact, damage_first_value, failed_read, small_memory,
    value, value_files,
};

/// Writes the key "result" if the values in `range` are greater than "a", as all are.
pub(crate) fn compare(range: KeyRange) -> Command {
    let Command::Put(put) = put("result", "held") else { unreachable!() };
    let target = CompareTarget::Value("a".into());
    let compare = vec![Compare { range, result: CompareResult::Greater, target }];
    Command::Txn(Txn { compare, success: vec![Op::Put(put)], failure: Vec::new() })
}

pub(crate) fn first_key() -> KeyRange {
    KeyRange::point("0".into())
}

fn keep_value() -> Command {
    Command::Put(Put { key: "0".into(), ignore_value: true, ..Put::default() })
}

/// A store whose only checkpoint is the one that it has now, so that later commands are replayed at
/// each start.
async fn without_further_checkpoints() -> (Store, Node, Options) {
    let (store, node) = Store::filled(200).await;
    node.stop().await;
    let options = Options { checkpoint_after: u64::MAX, ..small_memory() };
    let node = store.start(options.clone()).await.unwrap();
    (store, node, options)
}

fn remove_spares(store: &Store) -> usize {
    let paths = fs::read_dir(store.folder()).unwrap().map(|entry| entry.unwrap().path());
    let spares = paths.filter(|path| path.extension().is_some_and(|end| end == "spare"));
    spares.map(|path| fs::remove_file(path).unwrap()).count()
}

#[tokio::test]
async fn the_background_check_names_a_key_that_no_client_has_read() {
    let (store, node) = Store::filled(200).await;
    let report = || node.engine.status().damage;
    eventually(&node, "a whole pass", || report().passes > 0).await;
    assert_eq!(report().damaged, 0);

    damage_first_value(&store.folder());
    eventually(&node, "it is found and has no copy", || report().no_copy.is_some()).await;
    assert_eq!((report().damaged, &report().named[0].key[..]), (1, &b"0"[..]));
    assert_filled(&node.engine, 1..200);

    // An old version counts until it is compacted.
    node.engine.commit(delete("0")).await.unwrap();
    assert!(node.engine.view().hash(Revision(0)).is_err());
    compact(&node.engine).await;
    until("the damage is gone", || report().damaged == 0).await;
    assert!(node.engine.view().hash(Revision(0)).is_ok());
    node.stop().await;
}

#[tokio::test]
async fn the_background_check_waits_between_files() {
    let (store, node) = Store::filled(3_000).await;
    node.stop().await;
    let node = store.start(small_memory()).await.unwrap();
    let checked = || node.engine.status().damage.checked_bytes;
    until("the first file is read", || checked() > 0).await;

    // The clock stands still, while ticks of the commit loop pass.
    let first = checked();
    run_timers(Duration::from_secs(2)).await;
    assert_eq!(node.threads.started("scrub"), 1);
    assert_eq!(checked(), first);
    eventually(&node, "the next file is read", || checked() > first).await;
    node.stop().await;
}

#[tokio::test]
async fn a_command_that_needs_a_damaged_value_does_not_reach_the_journal() {
    let (store, node) = Store::filled(200).await;
    damage_first_value(&store.folder());
    let before = node.engine.status().applied;
    for command in [compare(first_key()), compare(KeyRange::everything()), keep_value()] {
        let Err(EngineError::Damaged(why)) = node.engine.commit(command).await else { panic!() };
        assert!(why.contains("key \"0\" at revision 2"), "{why}");
    }
    assert_eq!(node.engine.status().applied, before);

    node.engine.commit(compare(KeyRange::point("1".into()))).await.unwrap();
    assert_eq!(node.get("result").unwrap().value, "held");
    node.stop().await;
}

#[tokio::test]
async fn whatever_reads_all_values_fails_and_the_store_goes_on() {
    let (store, node) = Store::filled(200).await;
    damage_first_value(&store.folder());
    let pinned = node.engine.inspect(state::State::checkpoint).await.unwrap();
    assert!(matches!(pinned.view().hash(Revision(0)), Err(Refusal::Unreadable(_))));
    assert_eq!(pinned.try_digest().unwrap_err().key, "0");
    assert_eq!(pinned.try_chunks().last().unwrap().unwrap_err().key, "0");
    let export = etcd_db::Export::new(pinned, etcd_db::Member::default()).unwrap();
    assert!(export.write(std::io::sink()).unwrap_err().to_string().contains("key \"0\""));
    checkpoint(&node.engine).await;
    node.stop().await;

    // A full checkpoint cannot be written, so the value files stay.
    let mut options = small_memory();
    options.values.on_disk = false;
    let node = store.start(options).await.unwrap();
    until("the key is named again", || node.engine.status().damage.damaged == 1).await;
    node.stop().await;
    let node = store.start(small_memory()).await.unwrap();
    assert_filled(&node.engine, 1..200);
    node.stop().await;
}

#[tokio::test]
async fn a_replay_takes_a_value_that_was_damaged_later_from_its_spare_copy() {
    for command in [compare(first_key()), keep_value()] {
        let (store, node, options) = without_further_checkpoints().await;
        node.engine.commit(command).await.unwrap();
        let hash = node.engine.view().hash(Revision(0));
        node.kill().await;

        damage_first_value(&store.folder());
        let node = store.start(options).await.unwrap();
        assert_eq!(node.engine.view().hash(Revision(0)), hash);
        assert_eq!(node.get("0").unwrap().value, value(0));
        node.stop().await;

        let node = store.start(small_memory()).await.unwrap();
        checkpoint(&node.engine).await;
        node.stop().await;
        assert_eq!(remove_spares(&store), 0, "a checkpoint makes the copy unnecessary");
    }
}

#[tokio::test]
async fn a_replay_without_any_copy_stops_and_guesses_nothing() {
    for command in [compare(first_key()), keep_value()] {
        let (store, node, options) = without_further_checkpoints().await;
        let before = node.engine.view().revision();
        node.engine.commit(command).await.unwrap();
        node.put("later", "v").await.unwrap();
        let hash = node.engine.view().hash(Revision(0));
        node.stop().await;

        assert_eq!(remove_spares(&store), 1);
        let file = damage_first_value(&store.folder());
        for _ in 0..2 {
            let node = store.start(small_memory()).await.unwrap();
            assert_eq!(node.engine.serializable_view().unwrap().revision(), before);
            assert_filled(&node.engine, 1..200);
            let refused = node.put("k", "v").await.unwrap_err();
            assert!(refused.to_string().contains("key \"0\""), "{refused}");
            assert!(refused.to_string().contains("meridian salvage"), "{refused}");
            assert_eq!(node.engine.linearizable_view().await.err(), Some(refused));
            node.stop().await;
        }

        // Those starts have changed nothing.
        let mut bytes = fs::read(&file).unwrap();
        bytes[12] ^= 1;
        fs::write(file, bytes).unwrap();
        let node = store.start(options).await.unwrap();
        assert_eq!(node.engine.view().hash(Revision(0)), hash);
        node.stop().await;
    }
}

#[tokio::test]
async fn no_changed_byte_of_a_value_file_keeps_the_store_from_starting() {
    let (store, node, mut options) = without_further_checkpoints().await;
    node.stop().await;
    let file = damage_first_value(&store.folder());
    let mut whole = fs::read(&file).unwrap();
    whole[12] ^= 1;
    let table = u32::from_le_bytes(*whole.last_chunk().unwrap()) as usize;

    let saved: Vec<_> = fs::read_dir(store.folder())
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .map(|path| (fs::read(&path).unwrap(), path))
        .collect();
    options.values.recent_bytes = Some(1 << 30);
    let ends = (0..12).chain(table - 30..table + 5).chain(whole.len() - 12..whole.len());
    for at in ends {
        fs::remove_dir_all(store.folder()).unwrap();
        fs::create_dir(store.folder()).unwrap();
        saved.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
        fs::write(&file, [&whole[..at], &[!whole[at]], &whole[at + 1..]].concat()).unwrap();

        let node = store.start(options.clone()).await.unwrap();
        assert_filled(&node.engine, 0..200);
        node.stop().await;
    }
}

#[tokio::test]
async fn a_file_that_is_removed_while_the_store_runs_is_written_again() {
    let (store, node) = Store::filled(200).await;
    let before = value_files(&store.folder());
    let holds_first =
        |path: &&std::path::PathBuf| fs::read(path).unwrap()[12..22] == *b"value 0000";
    fs::remove_file(before.iter().find(holds_first).unwrap()).unwrap();

    let is_new = |path: &std::path::PathBuf| !before.contains(path);
    eventually(&node, "a new file", || value_files(&store.folder()).iter().any(is_new)).await;
    until("it is in use", || !node.engine.status().values.rewriting).await;
    checkpoint(&node.engine).await;
    node.stop().await;
    let node = store.start(small_memory()).await.unwrap();
    assert_filled(&node.engine, 0..200);
    node.stop().await;
}

#[tokio::test]
async fn a_failed_read_names_the_key_without_waiting_for_the_background_check() {
    let (store, node) = Store::filled(200).await;
    eventually(&node, "a whole pass", || node.engine.status().damage.passes > 0).await;
    let file = damage_first_value(&store.folder());
    assert!(
        failed_read(&node.engine).contains(&format!("{} is damaged at byte 12", file.display()))
    );
    until("the key is named", || node.engine.status().damage.damaged == 1).await;
    node.stop().await;
}

#[tokio::test]
async fn a_store_starts_without_a_value_file_and_names_its_keys() {
    let (store, node, options) = without_further_checkpoints().await;
    // Like those of Kubernetes, this transaction needs a key of the file, but not its value.
    let Command::Txn(mut txn) = compare(first_key()) else { unreachable!() };
    txn.compare[0].target = CompareTarget::Mod(Revision(1));
    node.engine.commit(Command::Txn(txn)).await.unwrap();
    let revision = node.engine.view().revision();
    let hash = node.engine.view().hash(Revision(0));
    node.stop().await;

    let file = damage_first_value(&store.folder());
    let mut whole = fs::read(&file).unwrap();
    whole[12] ^= 1;
    for left in [None, Some(&whole[..0]), Some(&whole[..100])] {
        match left {
            None => fs::remove_file(&file).unwrap(),
            Some(bytes) => fs::write(&file, bytes).unwrap(),
        }
        let node = store.start(options.clone()).await.unwrap();
        assert_eq!(node.engine.view().revision(), revision);
        assert_eq!(node.get("result").unwrap().value, "held");
        until("the keys are named", || node.engine.status().damage.damaged > 0).await;
        assert_eq!(node.engine.status().damage.named[0].key, "0");
        node.stop().await;
    }

    // Those starts have given nothing up.
    fs::write(&file, whole).unwrap();
    let node = store.start(options).await.unwrap();
    assert_eq!(node.engine.view().hash(Revision(0)), hash);
    node.stop().await;
}

#[tokio::test]
async fn the_background_check_writes_a_missing_or_damaged_copy_of_the_keys() {
    let (store, node, _) = without_further_checkpoints().await;
    let keys = damage_first_value(&store.folder()).with_extension("keys");
    let whole = fs::read(&keys).unwrap();
    let is_whole = || fs::read(&keys).is_ok_and(|found| found == whole);

    fs::remove_file(&keys).unwrap();
    eventually(&node, "the copy is back", is_whole).await;
    fs::write(&keys, &whole[1..]).unwrap();
    eventually(&node, "the copy is whole", is_whole).await;
    node.stop().await;
}
