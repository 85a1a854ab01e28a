//! Repair of a journal that has lost entries: all members go on from the state of either the
//! database or one member, whether they run at that time or not.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use engine::{Clock, StopReason, SystemClock};
use journal::{JournalError, MemoryJournal, Objects, Slot};
use offline::timeline::{Begun, SharedStore};
use recovery::repair::{Keep, MemberSide, Repair};
use recovery::{Changes, Difference, Installed};
use state::{Level, Revision};
use storage::OpenError;

use super::cluster::{Cluster, TestMember, assert_agree};
use crate::support::{ManualClock, put};

async fn install(repair: Repair, keep: Keep) -> Installed<Begun> {
    repair.plan(keep).expect("that side can be kept").install().await.expect("repaired")
}

/// A cluster whose members each have their own client of the journal, and their data directories.
pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) journal: MemoryJournal,
    dir: tempfile::TempDir,
}

impl Site {
    pub(super) fn new(members: u64) -> Self {
        let journal = MemoryJournal::default();
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = Cluster::new(Arc::new(journal.clone()));
        cluster.folder = Some(dir.path().to_owned());
        cluster.initial_members = members;
        Self { cluster, journal, dir }
    }

    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    async fn try_start(&self, n: u64) -> Result<TestMember, OpenError> {
        self.cluster.try_start_on(Arc::new(self.journal.clone()), n).await
    }

    pub(super) async fn start(&self, n: u64) -> TestMember {
        self.try_start(n).await.expect("starts")
    }

    /// Starts all members, and waits until the cluster has their level.
    pub(super) async fn start_all(&self) -> Vec<TestMember> {
        let mut all = Vec::new();
        for n in 1..=self.cluster.initial_members {
            all.push(self.start(n).await);
        }
        for one in &all {
            until(|| one.engine.status().cluster.level() == self.cluster.options.level).await;
        }
        all
    }

    pub(super) fn forget_last(&self, of: &TestMember, entries: u64) {
        self.journal.forget(Slot(of.engine.status().applied.0 + 1 - entries));
    }

    async fn repair(&self, n: u64) -> Repair {
        self.repair_with(n, Arc::new(SystemClock::new())).await
    }

    async fn repair_with(&self, n: u64, clock: Arc<dyn Clock>) -> Repair {
        let store = SharedStore {
            journal: Arc::new(self.journal.clone()),
            objects: Arc::new(self.cluster.objects.clone()),
            encryption: Default::default(),
            database: None,
            clock,
        };
        Repair::open(store, &self.dir().join(n.to_string())).await.expect("both sides are read")
    }

    async fn assert_all_have(&self, keys: [&str; 4], expected: [Option<&str>; 4], first: Revision) {
        // The first leader after a repair shares a checkpoint and trims the journal behind it. That
        // can overtake a member, which the program would start again.
        for _ in 0..3 {
            let all = self.start_all().await;
            for one in &all {
                assert_eq!(
                    keys.map(|key| value(one, key)),
                    expected.map(|it| it.map(str::to_owned))
                );
                assert_eq!(one.engine.view().compact_revision(), first);
            }

            let is_overtaken =
                |one: &TestMember| one.engine.status().stop_reason == Some(StopReason::Overtaken);
            let written = all[1].engine.commit(put("after", "")).await;
            if let Ok(after) = &written {
                let is_settled = |one: &TestMember| {
                    is_overtaken(one) || one.engine.view().revision() >= after.revision
                };
                until(|| all.iter().all(is_settled)).await;
            }

            let must_restart = all.iter().any(is_overtaken);
            if !must_restart {
                assert!(written.expect("members write again").revision > first);
                assert_agree(&all.iter().collect::<Vec<_>>()).await;
            }
            for one in all {
                one.stop().await;
            }
            if !must_restart {
                return;
            }
        }
        panic!("members are overtaken at every start");
    }
}

pub(super) async fn until(holds: impl Fn() -> bool) {
    for _ in 0..12_000 {
        if holds() {
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    panic!("the condition never held");
}

pub(super) fn value(of: &TestMember, key: &str) -> Option<String> {
    let view = of.engine.view();
    view.get(key.as_bytes()).map(|found| String::from_utf8_lossy(&found.value.read()).into_owned())
}

/// Two members have seen ten puts, of which the journal has lost four. A third has written two
/// others, and still runs.
async fn diverged(level: Level) -> (Site, TestMember) {
    let mut site = Site::new(3);
    site.cluster.options.level = level;
    let mut all = site.start_all().await;
    all.pop().unwrap().stop().await;
    let mut ends = Vec::new();
    for n in 0..10 {
        all[0].engine.commit(put(&format!("key{n}"), "old")).await.expect("committed");
        ends.push(Slot(all[0].engine.status().applied.0).next());
    }
    all[1].engine.linearizable_view().await.expect("a view");
    site.journal.forget(ends[5]);
    for one in all {
        assert!(one.engine.linearizable_view().await.is_err());
        one.stop().await;
    }

    let third = site.start(3).await;
    third.engine.commit(put("key0", "new")).await.expect("committed");
    third.engine.commit(put("other", "new")).await.expect("committed");
    (site, third)
}

const KEYS: [&str; 4] = ["key0", "key5", "key6", "other"];
const OF_DATABASE: [Option<&str>; 4] = [Some("new"), Some("old"), None, Some("new")];
const OF_MEMBER: [Option<&str>; 4] = [Some("old"), Some("old"), Some("old"), None];

#[tokio::test]
async fn repair_keeps_the_state_of_the_database() {
    let (site, third) = diverged(Level::NEWEST).await;
    let repair = site.repair(1).await;
    let MemberSide::Whole { side, common, difference } = &repair.comparison().member else {
        panic!("{:?}", repair.comparison())
    };
    assert_eq!((side.revision, *common), (Revision(11), Some(Revision(7))));
    assert_eq!(difference.total, Changes { added: 4, changed: 1, removed: 1 });

    let first = install(repair, Keep::Database).await.revision;
    assert!(first.0 > 700_000_000_000, "no client has seen such a revision");
    let next = third.engine.commit(put("beside", "")).await.expect("a running member goes on");
    assert_eq!(next.revision, first.next());
    third.stop().await;
    site.assert_all_have(KEYS, OF_DATABASE, first).await;
}

#[tokio::test]
async fn a_running_member_obeys_a_repair_that_keeps_another_state() {
    let (site, third) = diverged(Level::NEWEST).await;
    let repair = site.repair(1).await;
    third.engine.commit(put("since the comparison", "")).await.expect("committed");

    let done = install(repair, Keep::Member).await;
    let difference = Difference::between(&done.receipt.before, done.content.as_ref().unwrap());
    assert_eq!(difference.total, Changes { added: 4, changed: 1, removed: 2 });
    assert!(third.engine.commit(put("other", "too late")).await.is_err());
    assert!(third.engine.linearizable_view().await.is_err());
    assert_eq!(third.engine.status().stop_reason, Some(StopReason::Overtaken));
    third.stop().await;

    let again = site.repair(2).await.plan(Keep::Member).err().expect("refused");
    assert!(again.0.contains("just start this member"), "{again}");
    site.assert_all_have(KEYS, OF_MEMBER, done.revision).await;
}

#[tokio::test]
async fn members_of_a_lower_level_start_after_a_repair() {
    for (keep, expected) in [(Keep::Database, OF_DATABASE), (Keep::Member, OF_MEMBER)] {
        let (site, third) = diverged(Level(2)).await;
        third.stop().await;
        let done = install(site.repair(1).await, keep).await;
        site.assert_all_have(KEYS, expected, done.revision).await;
    }
}

#[tokio::test]
async fn a_member_that_stopped_before_the_loss_cannot_be_kept() {
    let site = Site::new(1);
    let only = site.start_all().await.remove(0);
    let mut ends = Vec::new();
    for n in 0..5 {
        only.engine.commit(put(&format!("key{n}"), "")).await.expect("committed");
        ends.push(Slot(only.engine.status().applied.0).next());
    }
    let applied = only.engine.status().applied;
    only.stop().await;

    let whole = MemberSide::SlotOnly { applied, is_in_database: Some(true) };
    assert_eq!(site.repair(1).await.comparison().member, whole);
    site.journal.forget(ends[2]);
    let repair = site.repair(1).await;
    assert_eq!(
        repair.comparison().member,
        MemberSide::SlotOnly { applied, is_in_database: Some(false) }
    );
    let refused = repair.plan(Keep::Member).err().expect("refused");
    assert!(refused.0.contains("--keep=database"), "{refused}");

    let mistyped = Site::new(1);
    let refused = mistyped.repair(1).await.plan(Keep::Database).err().expect("refused");
    assert!(refused.0.contains("the journal is empty"), "{refused}");

    install(site.repair(1).await, Keep::Database).await;
    assert_eq!(site.start(1).await.engine.view().len(), 3);
}

#[tokio::test]
async fn a_repair_begins_above_a_lost_timeline_that_was_ahead_of_the_clock() {
    let site = Site::new(1);
    let only = site.start_all().await.remove(0);
    only.engine.commit(put("kept", "")).await.expect("committed");
    let end = Slot(only.engine.status().applied.0).next();
    only.stop().await;

    let tomorrow = ManualClock::default();
    tomorrow.advance(Duration::from_millis(SystemClock::new().wall().0) + Duration::from_hours(24));
    let lost = install(site.repair_with(1, Arc::new(tomorrow)).await, Keep::Database).await;
    let only = site.start(1).await;
    only.engine.commit(put("lost", "")).await.expect("committed");
    only.stop().await;

    // The database goes back to before that timeline, with the objects beside its journal.
    site.journal.forget(end);
    for name in site.cluster.objects.names().await.expect("listed") {
        site.cluster.objects.delete(&name).await.expect("deleted");
    }

    let first = install(site.repair(1).await, Keep::Database).await.revision;
    assert!(first > lost.revision, "{first} is not above {}", lost.revision);
    assert_eq!(site.start(1).await.engine.view().len(), 1);
}

#[tokio::test]
async fn an_earlier_repair_does_not_hide_the_next_loss() {
    let (site, third) = diverged(Level::NEWEST).await;
    let first = install(site.repair(1).await, Keep::Database).await.revision;
    third.stop().await;
    site.assert_all_have(KEYS, OF_DATABASE, first).await;

    let all = site.start_all().await;
    all[0].engine.commit(put("lost again", "")).await.expect("committed");
    let applied = all[0].engine.status().applied;
    for one in all {
        one.stop().await;
    }
    site.journal.forget(Slot(applied.0));

    let refused = site.try_start(1).await.err();
    assert!(matches!(refused, Some(OpenError::Journal(JournalError::Diverged(_)))), "{refused:?}");
    let member = site.repair(1).await.comparison().member.clone();
    assert!(
        matches!(member, MemberSide::SlotOnly { .. }),
        "not the first loss's state: {member:?}"
    );
}
