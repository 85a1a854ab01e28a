//! With a shared journal, a member's files are a cache.

use std::fs;
use std::sync::Arc;

use journal::{Journal, Objects, Slot};

use super::cluster::{Cluster, TestMember, assert_agree};
use super::journal_link::JournalLink;
use crate::damage::{compare, first_key};
use crate::support::{get, memory, until};
use crate::values::{
    assert_filled, checkpoint, damage_first_value, failed_read, fill, small_memory, value_files,
};

#[tokio::test]
async fn lost_and_damaged_files_are_fetched_again_if_there_is_another_copy() {
    let dir = tempfile::tempdir().unwrap();
    let journal = memory();
    let folder = Some(dir.path().to_owned());
    let own = dir.path().join("1");
    let cluster = Cluster {
        options: small_memory(),
        initial_members: 1,
        folder,
        ..Cluster::new(journal.clone())
    };
    let restart = async || {
        let member = cluster.start(1).await;
        assert_filled(&member.engine, 0..500);
        fill(&member.engine, 500..501).await;
        checkpoint(&member.engine).await;
        member
    };
    let member = cluster.start(1).await;
    fill(&member.engine, 0..500).await;
    checkpoint(&member.engine).await;
    assert!(journal.read(Slot(1), 1).await.is_err(), "the journal is trimmed");
    damage_first_value(&own);
    assert!(failed_read(&member.engine).contains("is damaged"));
    member.stop().await;
    restart().await.stop().await;
    fs::remove_file(&value_files(&own)[0]).unwrap();
    restart().await.stop().await;
    fs::remove_dir_all(&own).unwrap();
    restart().await.stop().await;

    for object in cluster.objects.list().await.unwrap() {
        cluster.objects.delete(&object.name).await.unwrap();
    }
    let files = value_files(&own);
    fs::write(&files[0], "").unwrap();
    drop(fs::remove_file(files[0].with_extension("keys")));
    assert!(cluster.try_start(1).await.err().unwrap().to_string().contains("is damaged"));
    assert_eq!(value_files(&own).len(), files.len());
}

/// A cluster whose values are on disk and whose journal is trimmed, after the first pass of each
/// background check.
async fn filled(dir: &tempfile::TempDir) -> (Cluster, [TestMember; 2]) {
    filled_behind(dir, JournalLink::new(&memory())).await
}

/// As [`filled`], with a follower that reaches the journal through `link`.
async fn filled_behind(
    dir: &tempfile::TempDir,
    link: Arc<JournalLink>,
) -> (Cluster, [TestMember; 2]) {
    let journal = Arc::new(link.other_client());
    let folder = Some(dir.path().to_owned());
    let options = small_memory();
    let cluster = Cluster { options, initial_members: 2, folder, ..Cluster::new(journal.clone()) };
    let leader = cluster.start(1).await;
    fill(&leader.engine, 0..200).await;
    checkpoint(&leader.engine).await;
    let members = [leader, cluster.try_start_on(link, 2).await.unwrap()];
    for member in &members {
        let status = || member.engine.status();
        until("a checkpoint", || status().checkpoint_bytes < status().values.on_disk).await;
        until("a pass", || status().values.to_move == 0 && status().damage.passes > 0).await;
    }
    assert!(journal.read(Slot(1), 1).await.is_err(), "the journal is trimmed");
    (cluster, members)
}

#[tokio::test]
async fn running_members_heal_their_values_from_the_shared_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let (_cluster, members) = filled(&dir).await;
    for (member, name) in members.iter().zip(["1", "2"]) {
        damage_first_value(&dir.path().join(name));
        failed_read(&member.engine);
        until("the value is healed", || member.engine.status().damage.healed == 1).await;
        assert_filled(&member.engine, 0..200);
        assert!(!dir.path().join(name).join("damaged").exists());
    }
    assert_agree(&[&members[0], &members[1]]).await;
}

#[tokio::test]
async fn a_member_that_cannot_decide_an_entry_starts_again_and_agrees_with_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, [leader, follower]) = filled(&dir).await;
    damage_first_value(&dir.path().join("2"));
    leader.engine.commit(compare(first_key())).await.unwrap();

    until("the follower stops", || follower.engine.status().stop_reason.is_some()).await;
    assert!(get(&follower.engine, "result").is_none());
    follower.stop().await;
    let follower = cluster.start(2).await;
    assert_agree(&[&leader, &follower]).await;
    assert_eq!(get(&follower.engine, "result").unwrap().value, "held");
}

#[tokio::test]
async fn a_member_that_cannot_decide_an_entry_during_an_outage_saves_no_part_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let link = JournalLink::new(&memory());
    let (cluster, [leader, follower]) = filled_behind(&dir, link.clone()).await;

    // The follower gets the entry from its leader, and finds the journal silent when it stops.
    damage_first_value(&dir.path().join("2"));
    link.set_cut(true);
    leader.engine.commit(compare(first_key())).await.unwrap();
    until("the follower stops", || follower.engine.status().stop_reason.is_some()).await;
    let engine = follower.engine.clone();
    follower.stop().await;
    assert_eq!(engine.failure().get().map(|failure| failure.to_string()), None);
    drop(engine);

    let follower = cluster.start(2).await;
    assert_agree(&[&leader, &follower]).await;
    assert_eq!(get(&follower.engine, "result").unwrap().value, "held");
}

#[tokio::test]
async fn one_download_heals_the_files_that_nobody_has_read_too() {
    let dir = tempfile::tempdir().unwrap();
    let (_cluster, [leader, _follower]) = filled(&dir).await;
    let files = value_files(&dir.path().join("1"));
    assert!(files.len() > 1);
    for file in &files {
        let mut bytes = fs::read(file).unwrap();
        bytes[12] ^= 1;
        fs::write(file, bytes).unwrap();
    }

    failed_read(&leader.engine);
    until("a value is healed", || leader.engine.status().damage.healed > 0).await;
    assert_filled(&leader.engine, 0..200);
}
