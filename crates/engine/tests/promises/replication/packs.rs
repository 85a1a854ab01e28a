//! A shared checkpoint costs what has changed, and a new member serves before it has the values.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use bytes::Bytes;
use compression::Compression;
use engine::replication::{Joining, Role};
use futures::future::{BoxFuture, ready};
use futures::{FutureExt, StreamExt, TryStreamExt};
use journal::{JournalError, MemoryObjects, Object, Objects, Pieces, Slot};
use state::Level;
use tempfile::TempDir;

use super::cluster::{Cluster, TestMember, assert_agree, local_member};
use crate::support::{get, memory, put, until};
use crate::values::{
    assert_filled, checkpoint, compact, damage_first_value, fill, small_memory, value_files,
};
use crate::warnings::Warnings;

/// One member's way to the objects.
#[derive(Default)]
struct Link {
    objects: MemoryObjects,
    uploaded: Arc<AtomicU64>,
    hides_packs: AtomicBool,
}

impl Objects for Link {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        let uploaded = Arc::clone(&self.uploaded);
        let count = move |piece: &Bytes| {
            uploaded.fetch_add(piece.len() as u64, SeqCst);
        };
        self.objects.put(name, pieces.inspect_ok(count).boxed())
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        self.objects.get(name)
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        // The keys of a pack are at its end.
        if self.hides_packs.load(SeqCst) && range.start == 0 {
            return ready(Err(JournalError::Unavailable("cut off".into()))).boxed();
        }
        self.objects.get_range(name, range)
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        self.objects.list()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        self.objects.delete(name)
    }
}

struct Site {
    dir: TempDir,
    cluster: Cluster,
    link: Arc<Link>,
}

impl Site {
    /// A cluster of two, of which the leader runs and has shared `keys` values.
    async fn filled(keys: usize, level: Level) -> (Self, TestMember) {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = Cluster::new(memory());
        cluster.options = small_memory();
        cluster.options.look_for_reports_every = Duration::from_millis(500);
        cluster.options.level = level;
        // The values compress to next to nothing, and the tests count bytes.
        cluster.options.compression = Compression::None;
        cluster.initial_members = 2;
        cluster.folder = Some(dir.path().to_owned());
        let link = Arc::new(Link { objects: cluster.objects.clone(), ..Link::default() });
        let site = Self { dir, cluster, link };

        // The level rises only once all members have started.
        let leader = site.start(1).await;
        let second = site.start(2).await;
        until("the level", || leader.engine.status().cluster.level() == level).await;
        second.stop().await;
        std::fs::remove_dir_all(site.dir.path().join("2")).ok();

        fill(&leader.engine, 0..keys).await;
        site.share(&leader).await;
        assert!(site.cluster.journal.read(Slot(1), 1).await.is_err(), "the journal is trimmed");
        (site, leader)
    }

    async fn start(&self, n: u64) -> TestMember {
        let Cluster { journal, options, .. } = &self.cluster;
        let (journal, options) = (Arc::clone(journal), options.clone());
        let mut parts =
            self.cluster.parts(journal, n, options, local_member(n), Joining::default());
        parts.cluster.as_mut().unwrap().objects = self.link.clone();
        self.cluster.open(parts).await.unwrap()
    }

    /// Has the present state shared twice, so that nothing older is kept.
    async fn share(&self, leader: &TestMember) {
        checkpoint(&leader.engine).await;
        checkpoint(&leader.engine).await;
    }

    async fn packs(&self) -> Vec<Object> {
        let mut objects = self.cluster.objects.list().await.unwrap();
        objects.retain(|object| object.name.ends_with(".pack"));
        objects
    }

    async fn damage_a_pack(&self) {
        self.edit(&self.packs().await[0].name, |bytes| bytes[100] ^= 1).await;
    }

    /// The names of the shared checkpoints, oldest first.
    async fn checkpoints(&self) -> Vec<String> {
        let mut names = self.cluster.objects.names().await.unwrap();
        names.retain(|name| name.ends_with(".checkpoint"));
        names.sort();
        names
    }

    async fn edit(&self, name: &str, change: impl FnOnce(&mut [u8])) {
        let objects = &self.cluster.objects;
        let pieces = objects.get(name).await.unwrap().unwrap();
        let mut bytes = pieces.try_collect::<Vec<_>>().await.unwrap().concat();
        change(&mut bytes);
        objects.delete(name).await.unwrap();
        objects.put(name, futures::stream::iter([Ok(bytes.into())]).boxed()).await.unwrap();
    }

    /// Starts the second member again and again, as a supervisor would.
    async fn start_once_replaced(&self) -> TestMember {
        loop {
            match self.cluster.try_start(2).await {
                Ok(member) => return member,
                Err(error) => {
                    assert!(error.to_string().contains("keep the running members"), "{error}")
                }
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Starts the second member while it cannot read the packs.
    async fn start_without_values(&self) -> TestMember {
        self.link.hides_packs.store(true, SeqCst);
        let member = self.start(2).await;
        until("the status", || member.engine.status().values.awaited > 0).await;
        member
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sharing_uploads_at_most_twice_the_changes() {
    let (site, leader) = Site::filled(4000, Level::NEWEST).await;
    let before = site.link.uploaded.load(SeqCst);
    let trimmed = leader.engine.status().applied;

    // A quarter of the store, in steps, so that checkpoints fall between them.
    for step in 0..20 {
        // The checkpoint may begin anywhere in the step, and the rest is too little for another.
        let before_step = leader.engine.status().applied;
        fill(&leader.engine, 4000 + step * 50..4050 + step * 50).await;
        leader.engine.commit(put("filler", &"x".repeat(40_000))).await.unwrap();
        until("a checkpoint", || {
            let status = leader.engine.status();
            status.checkpoint > before_step || status.checkpoint_bytes > 90_000
        })
        .await;
    }

    let changed = 20 * 91_000;
    until("an upload", || site.link.uploaded.load(SeqCst) > before).await;
    leader.stop().await;
    let uploaded = site.link.uploaded.load(SeqCst) - before;
    assert!(uploaded <= 2 * changed, "{uploaded} bytes for {changed}");
    assert!(site.cluster.journal.read(Slot(trimmed.0 - 2), 1).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_serves_before_it_has_the_values_and_across_a_restart() {
    let (site, leader) = Site::filled(1000, Level::NEWEST).await;
    let member = site.start_without_values().await;
    assert_eq!(value_files(&site.dir.path().join("2")).len(), 0);
    assert_eq!(member.engine.view().len(), 1000);
    member.engine.commit(put("new", "value")).await.unwrap();
    assert_eq!(get(&member.engine, "new").unwrap().value, "value");

    let failed = member.engine.view().get(b"0").unwrap().read_value().unwrap_err();
    assert!(failed.is_passing && failed.cause.contains("cut off"), "{failed}");
    assert_eq!(member.engine.status().damage.damaged, 0);
    member.stop().await;

    let member = site.start_without_values().await;
    site.link.hides_packs.store(false, SeqCst);
    until("all values", || member.engine.status().values.awaited == 0).await;
    assert_filled(&member.engine, 0..1000);
    assert_agree(&[&leader, &member]).await;
    until("the list is gone", || !site.dir.path().join("2/awaited").exists()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn values_whose_pack_is_deleted_before_they_arrive_are_healed() {
    let (site, leader) = Site::filled(300, Level::NEWEST).await;
    let member = site.start_without_values().await;
    let old = site.packs().await;

    // The leader cannot see its packs either, so it uploads all files again.
    site.share(&leader).await;
    site.link.hides_packs.store(false, SeqCst);
    assert!(site.packs().await.iter().all(|pack| !old.contains(pack)));

    let is_readable = |key: usize| {
        let view = member.engine.view();
        view.get(key.to_string().as_bytes()).unwrap().read_value().is_ok()
    };
    until("all values are healed", || (0..300).all(is_readable)).await;
    assert_filled(&member.engine, 0..300);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pack_that_a_member_finds_damaged_is_uploaded_again() {
    let warnings = Warnings::record();
    let (site, _leader) = Site::filled(300, Level::NEWEST).await;
    let pack = site.packs().await.remove(0).name;
    site.damage_a_pack().await;

    let member = site.start(2).await;
    until("the damage", || member.engine.status().damage.damaged > 0).await;
    assert!(member.engine.status().values.awaited > 0, "it is no full copy yet");
    until("it is healed", || member.engine.status().damage.damaged == 0).await;
    until("it is a full copy", || member.engine.status().values.awaited == 0).await;
    assert_filled(&member.engine, 0..300);
    assert!(warnings.include(&["replacing a damaged pack", &pack]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_values_of_a_lost_pack_are_still_awaited_after_a_restart() {
    let (site, leader) = Site::filled(300, Level::NEWEST).await;
    leader.stop().await;
    site.damage_a_pack().await;

    for _ in 0..3 {
        let member = site.start(2).await;
        until("the damage", || member.engine.status().damage.damaged > 0).await;
        until("it is no full copy", || member.engine.status().values.awaited > 0).await;
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_misses_a_pack_starts_once_the_leader_has_replaced_it() {
    let warnings = Warnings::record();
    // The smaller store has no value files.
    for keys in [20, 300] {
        let (site, _leader) = Site::filled(keys, Level::NEWEST).await;
        let packs = site.packs().await;
        for pack in &packs {
            site.cluster.objects.delete(&pack.name).await.unwrap();
        }

        let member = site.start_once_replaced().await;
        assert_filled(&member.engine, 0..keys);
        assert!(packs.iter().any(|pack| warnings.include(&["replacing", &pack.name])));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_leader_replaces_checkpoints_that_a_member_finds_damaged() {
    let in_the_list: fn(&mut [u8]) = |bytes| bytes[30] ^= 1;
    let in_the_middle: fn(&mut [u8]) = |bytes| bytes[bytes.len() / 2] ^= 1;
    let at_the_end: fn(&mut [u8]) = |bytes| bytes[bytes.len() - 1] ^= 1;
    // The lower level shares full checkpoints.
    for (level, damage) in
        [(Level::NEWEST, in_the_list), (Level::NEWEST, at_the_end), (Level(4), in_the_middle)]
    {
        let (site, _leader) = Site::filled(20, level).await;
        for name in site.checkpoints().await {
            site.edit(&name, damage).await;
        }
        assert_filled(&site.start_once_replaced().await.engine, 0..20);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_old_files_blames_the_backend_for_damage_that_is_reported_already() {
    let (site, leader) = Site::filled(20, Level(4)).await;
    site.start(2).await.stop().await;
    fill(&leader.engine, 20..40).await;
    site.share(&leader).await;
    leader.stop().await;
    for name in site.checkpoints().await {
        site.edit(&name, |bytes| bytes[bytes.len() / 2] ^= 1).await;
        let report = format!("{name}.damaged");
        site.cluster.objects.put(&report, futures::stream::empty().boxed()).await.unwrap();
    }

    let error = site.cluster.try_start(2).await.err().expect("a refusal").to_string();
    assert!(error.contains("keep the running members"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_checkpoint_before_a_damaged_one_does_without_any_other_member() {
    let (site, leader) = Site::filled(20, Level::NEWEST).await;
    leader.stop().await;
    let newest = site.checkpoints().await.pop().unwrap();
    site.edit(&newest, |bytes| bytes[bytes.len() - 1] ^= 1).await;

    let member = site.start(2).await;
    assert_filled(&member.engine, 0..20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_misses_a_damaged_pack_hands_over_to_a_member_with_the_values() {
    let (site, whole) = Site::filled(300, Level::NEWEST).await;
    site.damage_a_pack().await;
    let member = site.start(2).await;
    until("the damage", || member.engine.status().damage.damaged > 0).await;

    let epoch = whole.engine.epoch();
    while whole.engine.cluster().transfer_leadership(None).await.is_err() {
        tokio::task::yield_now().await;
    }
    let leads_again = || whole.engine.cluster().role() == Role::Leader;
    until("the handover", || whole.engine.epoch().0 >= epoch.0 + 2 && leads_again()).await;
    until("it is a full copy", || member.engine.status().values.awaited == 0).await;
    assert_filled(&member.engine, 0..300);
}

#[tokio::test(flavor = "multi_thread")]
async fn packs_of_replaced_values_are_deleted() {
    let (site, leader) = Site::filled(1000, Level::NEWEST).await;
    for _ in 0..4 {
        fill(&leader.engine, 0..1000).await;
        compact(&leader.engine).await;
        until("the rewrite", || leader.engine.status().values.on_disk < 1_400_000).await;
        site.share(&leader).await;
    }

    let stored: u64 = site.packs().await.iter().map(|pack| pack.size).sum();
    assert!((900_000..3_500_000).contains(&stored), "{stored} bytes");
    let member = site.start(2).await;
    assert_filled(&member.engine, 0..1000);
    assert_agree(&[&leader, &member]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_value_never_gets_into_a_pack() {
    let (site, leader) = Site::filled(300, Level::NEWEST).await;
    let good = site.packs().await;

    // Without its packs the leader has to upload all files again, and cannot heal the value.
    site.link.hides_packs.store(true, SeqCst);
    damage_first_value(&site.dir.path().join("1"));
    site.share(&leader).await;
    assert_eq!(site.packs().await, good);

    site.link.hides_packs.store(false, SeqCst);
    assert_filled(&site.start(2).await.engine, 0..300);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_below_the_level_shares_full_checkpoints() {
    let (site, leader) = Site::filled(300, Level(6)).await;
    assert_eq!(site.packs().await, []);
    let member = site.start(2).await;
    assert_filled(&member.engine, 0..300);
    assert_agree(&[&leader, &member]).await;
}
