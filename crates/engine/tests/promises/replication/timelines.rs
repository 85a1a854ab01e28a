//! Timelines that members begin: a rollback, and the jump after a database may have forgotten
//! entries.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::timeline::RollbackError;
use engine::{Database, EngineError, Incarnation, StopReason};
use journal::{Continuation, Evidence, Objects};
use parking_lot::Mutex;
use state::{Entry, Epoch, Level, Revision, Slot, State, Timestamp};
use storage::DiskPath;
use storage::checkpoint::base::Bases;

use super::cluster::{TestMember, assert_agree};
use super::repair::{Site, until, value};
use crate::support::{TestJournal, put, run_timers};

#[derive(Debug)]
struct RolledBack {
    last: Revision,
    first: Revision,
}

async fn roll_back_to_one_key(
    site: &Site,
    through: &TestMember,
    is_wanted: bool,
) -> Result<RolledBack, RollbackError> {
    let mut earlier = State::new();
    let commands = vec![put("key", "earlier")];
    let entry = Entry { epoch: Epoch(0), clock: Timestamp(0), commands, origins: Vec::new() };
    earlier.apply(Slot(1), &entry);

    let objects = Arc::new(site.cluster.objects.clone());
    let bases =
        Bases::new(&DiskPath::real(site.dir().join("unused")), Some(objects), &Default::default());
    let engine = through.engine.clone();
    let first = state::first_revision(engine.clock().wall(), engine.view().revision()).revision;
    let rolling = move || engine.roll_back(&bases, &earlier, first, || is_wanted);
    tokio::task::spawn_blocking(rolling).await.unwrap().map(|last| RolledBack { last, first })
}

async fn has_object(site: &Site, prefix: &str) -> bool {
    site.cluster.objects.list().await.unwrap().iter().any(|object| object.name.starts_with(prefix))
}

async fn wait_for_object(site: &Site, prefix: &str, exists: bool) {
    for _ in 0..12_000 {
        if has_object(site, prefix).await == exists {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("{prefix} never had exists = {exists}");
}

#[tokio::test]
async fn every_member_obeys_a_rollback_whether_it_runs_or_not() {
    for through in [0, 1] {
        let site = Site::new(3);
        let mut all = site.start_all().await;
        all[0].engine.commit(put("key", "later")).await.unwrap();
        all.pop().unwrap().stop().await;
        let last = all[0].engine.commit(put("other", "later")).await.unwrap().revision;

        let done = roll_back_to_one_key(&site, &all[through], true).await.unwrap();
        assert_eq!(done.last, last);
        for one in all {
            assert!(one.engine.linearizable_view().await.is_err(), "the old keys are not served");
            until(|| one.engine.status().stop_reason == Some(StopReason::Overtaken)).await;
            one.stop().await;
        }

        let mut all = site.start_all().await;
        all[2].engine.commit(put("after", "")).await.unwrap();
        // The leader shares a checkpoint of the timeline, after which a new member needs no base.
        wait_for_object(&site, "store.base.", false).await;
        all.push(site.start(4).await);
        assert_agree(&all.iter().collect::<Vec<_>>()).await;
        for one in &all {
            assert_eq!((value(one, "key"), value(one, "other")), (Some("earlier".into()), None));
            assert_eq!(one.engine.view().compact_revision(), done.first);
        }
    }
}

#[tokio::test]
async fn an_interrupted_or_held_back_rollback_changes_nothing() {
    let site = Site::new(1);
    let only = site.start_all().await.remove(0);
    let refused = roll_back_to_one_key(&site, &only, false).await;
    assert!(matches!(refused, Err(RollbackError::Refused(_))), "{refused:?}");
    assert!(!has_object(&site, "store.base.").await);
    assert_eq!(only.engine.commit(put("key", "")).await.unwrap().revision, Revision(2));

    let mut site = Site::new(1);
    site.cluster.options.level = Level(2);
    let held = site.start_all().await.remove(0);
    assert!(held.engine.check_rollback().unwrap_err().to_string().contains("--hold-level"));
    let late = roll_back_to_one_key(&site, &held, true).await;
    assert!(matches!(late, Err(RollbackError::HeldBack(_))), "{late:?}");
    assert!(!has_object(&site, "store.base.").await);
}

/// A database whose incarnation a test changes.
#[derive(Debug, Default)]
struct Changing {
    present: Mutex<Incarnation>,
    admitted: Mutex<Incarnation>,
    account: Mutex<Option<Continuation>>,
    /// What came with the last question about a change.
    evidence: Mutex<Option<Evidence>>,
}

impl Database for Changing {
    fn incarnation(&self) -> Option<Incarnation> {
        Some(*self.present.lock())
    }

    fn append_only_to(&self, incarnation: Incarnation) {
        *self.admitted.lock() = incarnation;
    }

    fn continuation(
        &self,
        earlier: Incarnation,
        present: Incarnation,
        evidence: Evidence,
    ) -> Continuation {
        if earlier != present {
            *self.evidence.lock() = Some(evidence);
        }
        self.account.lock().unwrap_or(Continuation::Unproven)
    }
}

/// Members that have written three keys, and have recorded the database's incarnation.
async fn on_database(members: u64) -> (Site, Arc<Changing>, Vec<TestMember>) {
    let mut site = Site::new(members);
    let database = Arc::new(Changing::default());
    site.cluster.options.database = Some(database.clone());
    let all = site.start_all().await;
    for n in 0..3 {
        all[0].engine.commit(put(&format!("key{n}"), "")).await.unwrap();
    }
    wait_for_object(&site, "store.database.", true).await;
    (site, database, all)
}

#[tokio::test]
async fn members_without_disks_begin_a_timeline_after_a_promotion_and_only_once() {
    let (site, database, mut all) = on_database(1).await;
    let only = all.remove(0);
    site.forget_last(&only, 2);
    only.kill().await;
    std::fs::remove_dir_all(site.dir().join("1")).unwrap_or_default();
    database.present.lock().branch += 1;

    let only = site.start(1).await;
    let next = only.engine.commit(put("new", "")).await.unwrap().revision;
    assert!(next.0 > 1_000_000, "revisions 3 and 4 were acknowledged, and the next is {next}");
    assert_eq!(only.engine.view().compact_revision().next(), next);

    wait_for_object(&site, "store.database.0.1.", true).await;
    only.kill().await;
    std::fs::remove_dir_all(site.dir().join("1")).unwrap_or_default();
    let again = site.start(1).await.engine.commit(put("new", "")).await.unwrap();
    assert_eq!(again.revision, next.next());
}

#[tokio::test]
async fn no_member_reads_below_an_acknowledged_revision_while_a_loss_is_possible() {
    for (account, is_timeline) in [(Continuation::Unproven, true), (Continuation::Lossless, false)]
    {
        let (site, database, all) = on_database(2).await;
        for one in all.into_iter().rev() {
            one.kill().await;
        }
        for n in ["1", "2"] {
            std::fs::remove_dir_all(site.dir().join(n)).unwrap_or_default();
        }
        *database.account.lock() = Some(Continuation::Pending);
        database.present.lock().branch += 1;

        let all = [site.start(1).await, site.start(2).await];
        let reads = all.each_ref().map(|one| {
            let engine = one.engine.clone();
            tokio::spawn(async move {
                loop {
                    match engine.linearizable_view().await {
                        Err(EngineError::Timeout) => {}
                        view => return view.unwrap().revision(),
                    }
                }
            })
        });
        run_timers(Duration::from_millis(300)).await;
        assert!(reads.iter().all(|read| !read.is_finished()));

        *database.account.lock() = Some(account);
        for read in reads {
            let revision = read.await.unwrap();
            assert_eq!(revision > Revision(4), is_timeline, "{account:?}: {revision}");
        }
    }
}

/// A host that took the doubt for an outage would keep its members from electing the leader that
/// has to end it.
#[tokio::test]
async fn a_journal_in_doubt_counts_as_answering() {
    let (_site, database, all) = on_database(2).await;
    *database.account.lock() = Some(Continuation::Pending);
    database.present.lock().branch += 1;

    all[1].engine.check_journal().await.unwrap();
}

#[tokio::test]
async fn a_read_of_a_store_behind_its_archive_is_above_it() {
    let site = Site::new(1);
    let only = site.start_all().await.remove(0);
    only.engine.stay_above(Revision(1 << 40));
    assert!(only.engine.linearizable_view().await.unwrap().revision() > Revision(1 << 40));
}

#[tokio::test]
async fn a_member_without_a_disk_waits_for_the_account_of_the_database_and_goes_by_it() {
    for account in [Continuation::Lossless, Continuation::Unproven] {
        let (site, database, mut all) = on_database(1).await;
        all.remove(0).stop().await;
        std::fs::remove_dir_all(site.dir().join("1")).unwrap_or_default();
        *database.account.lock() = Some(Continuation::Pending);
        database.present.lock().branch += 1;

        let only = site.start(1).await;
        let engine = only.engine.clone();
        let write = tokio::spawn(async move { engine.commit(put("new", "")).await });
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert_eq!(only.engine.view().revision(), Revision(4));

        *database.account.lock() = Some(account);
        let next = write.await.unwrap().unwrap().revision;
        assert_eq!(next == Revision(5), account == Continuation::Lossless, "{account:?}: {next}");
    }
}

#[tokio::test]
async fn the_database_is_told_of_members_of_an_earlier_release() {
    let mut site = Site::new(1);
    let database = Arc::new(Changing::default());
    site.cluster.options.database = Some(database.clone());
    site.cluster.options.level = Level(5);
    let held = site.start_all().await.remove(0);
    held.engine.commit(put("key", "")).await.unwrap();
    wait_for_object(&site, "store.database.", true).await;
    held.stop().await;

    database.present.lock().branch += 1;
    site.cluster.options.level = Level::NEWEST;
    let next = site.start(1).await.engine.commit(put("key", "")).await.unwrap().revision;
    assert!(next.0 > 1_000_000, "{next}");
    assert!(!database.evidence.lock().unwrap().are_all_registered);
}

#[tokio::test]
async fn a_leader_that_all_members_follow_goes_by_the_account_of_the_database_too() {
    for account in [Continuation::Lossless, Continuation::Unproven] {
        let (_site, database, all) = on_database(2).await;
        // This write passes through the follower's connection.
        all[1].engine.commit(put("key", "")).await.unwrap();

        *database.account.lock() = Some(account);
        database.present.lock().branch += 1;
        let next = all[0].engine.commit(put("key", "")).await.unwrap().revision;
        assert_eq!(next == Revision(6), account == Continuation::Lossless, "{account:?}: {next}");
    }
}

#[tokio::test]
async fn a_store_behind_its_archive_goes_on_above_it() {
    let site = Site::new(1);
    let only = site.start_all().await.remove(0);
    only.engine.stay_above(Revision(1 << 40));
    let next = only.engine.commit(put("key", "")).await.unwrap();
    assert!(next.revision > Revision(1 << 40));
}

#[tokio::test]
async fn a_member_that_started_as_a_follower_records_the_incarnation_when_it_leads() {
    // The first member stands for a release that keeps no record.
    let mut site = Site::new(2);
    let first = site.start(1).await;
    site.cluster.options.database = Some(Arc::new(Changing::default()));
    let second = site.start(2).await;
    // Time for the follower to look at the record, which it must not take for written.
    run_timers(Duration::from_millis(300)).await;

    first.stop().await;
    second.engine.commit(put("key", "")).await.unwrap();
    wait_for_object(&site, "store.database.", true).await;
}

#[tokio::test]
async fn a_doubt_outlasts_the_wait_for_the_level() {
    let site = Site::new(1);
    // The commit loop has not run yet, so the cluster has the first level.
    let only = site.start(1).await;
    only.engine.stay_above(Revision(1 << 40));
    until(|| only.engine.status().revision > Revision(1 << 40)).await;
}

#[tokio::test]
async fn a_refused_rollback_leaves_the_base_of_another_alone() {
    let site = Site::new(1);
    let only = site.start_all().await.remove(0);
    let other = site.dir().join("single.base/00000000000000000007.checkpoint");
    std::fs::create_dir(other.parent().unwrap()).unwrap();
    std::fs::write(&other, "").unwrap();

    let bases = Bases::new(&DiskPath::real(site.dir().join("single")), None, &Default::default());
    let rolling = move || only.engine.roll_back(&bases, &State::new(), Revision(9), || false);
    assert!(tokio::task::spawn_blocking(rolling).await.unwrap().is_err());
    assert!(other.exists());
}

#[tokio::test]
async fn an_entry_in_flight_is_not_admitted_to_a_database_in_doubt() {
    let (site, database, mut all) = on_database(2).await;
    all.pop().unwrap().kill().await;
    all.pop().unwrap().stop().await;
    let journal = Arc::new(TestJournal::over(Arc::new(site.journal.clone())));
    let leader = site.cluster.try_start_on(journal.clone(), 1).await.unwrap();
    leader.engine.commit(put("key", "")).await.unwrap();

    journal.unwritten.store(true, Ordering::SeqCst);
    journal.stuck.send_replace(true);
    let engine = leader.engine.clone();
    let in_flight = tokio::spawn(async move { engine.commit(put("key", "in flight")).await });
    until(|| journal.in_flight.load(Ordering::SeqCst) > 0).await;
    database.present.lock().branch += 1;

    until(|| leader.engine.status().stop_reason == Some(StopReason::Overtaken)).await;
    assert!(in_flight.await.unwrap().is_err());
    assert_eq!(database.admitted.lock().branch, 0);
}

#[tokio::test]
async fn the_database_is_told_whether_a_member_that_starts_remembers_an_entry() {
    for remembers_entry in [true, false] {
        let (site, database, mut all) = on_database(1).await;
        all.remove(0).stop().await;
        if !remembers_entry {
            std::fs::remove_dir_all(site.dir().join("1")).unwrap();
        }

        database.present.lock().run += 1;
        site.start(1).await.engine.commit(put("key", "")).await.unwrap();
        let expected = Evidence { remembers_entry, are_all_registered: true };
        assert_eq!(*database.evidence.lock(), Some(expected));
    }
}
