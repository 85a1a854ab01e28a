//! A lone member without work has no timer and leaves its journal alone, and still does everything
//! on time.

use std::time::Duration;

use budget::MemoryPool;
use engine::replication::Role;
use engine::{AutoCompaction, Engine};
use state::{Command, LeaseId, Level, Revision};
use tokio::sync::watch;
use tokio::time::{Instant, advance, sleep, timeout};

use super::cluster::TestMember;
use super::hosted::{Account, rests};
use crate::support::{get, put, put_on, until};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);

async fn assert_rests_for(member: &TestMember, duration: Duration) {
    rests(member).await;
    let mut resting = member.engine.resting();
    assert!(timeout(duration, resting.changed()).await.is_err(), "it has woken");
}

async fn grant_with_key(engine: &Engine, ttl: i64) {
    engine.commit(Command::LeaseGrant { id: LeaseId(7), ttl }).await.unwrap();
    engine.commit(put_on("leased", 7)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_write_now_and_then_costs_its_append_and_a_read_its_barrier() {
    let account = Account::new();
    let member = account.load(1).await;
    assert_rests_for(&member, HOUR).await;
    account.journal.take_reads();
    account.journal.take_appends();

    for _ in 0..100 {
        member.engine.commit(put("a", "1")).await.unwrap();
        let written = Instant::now();
        rests(&member).await;
        assert!(written.elapsed() < SECOND);
        assert_rests_for(&member, 3 * SECOND).await;
    }
    assert_eq!((account.journal.take_appends(), account.journal.take_reads()), (100, 0));

    member.engine.linearizable_view().await.unwrap();
    assert_eq!(account.journal.take_reads(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_lease_ends_on_time_and_its_member_rests_until_then() {
    let account = Account::new();
    let member = account.load(1).await;
    assert!(!member.engine.has_leases());
    grant_with_key(&member.engine, 3600).await;
    assert!(member.engine.has_leases());

    assert_rests_for(&member, HOUR / 2).await;
    assert_eq!(member.engine.leases().keep_alive(LeaseId(7)).await, Ok(3600));
    let renewed = Instant::now();
    assert_rests_for(&member, HOUR - SECOND).await;

    until("the lease has ended", || get(&member.engine, "leased").is_none()).await;
    assert!((HOUR..HOUR + SECOND / 2).contains(&renewed.elapsed()), "{:?}", renewed.elapsed());
    assert!(!member.engine.has_leases());
    assert_rests_for(&member, HOUR).await;
}

#[tokio::test(start_paused = true)]
async fn a_suspension_across_a_deadline_leaves_time_to_renew() {
    let account = Account::new();
    let member = account.load(1).await;
    grant_with_key(&member.engine, 10).await;
    rests(&member).await;

    advance(60 * SECOND).await;
    sleep(5 * SECOND).await;
    assert_eq!(member.engine.leases().keep_alive(LeaseId(7)).await, Ok(10));
}

#[tokio::test(start_paused = true)]
async fn a_replaced_member_reads_nothing_stale_and_wakes_when_it_may_not_rest() {
    let account = Account::new();
    for is_woken_by_read in [true, false] {
        let old = account.load(1).await;
        rests(&old).await;
        account.cluster.network.cut(state::MemberId(2), old.member, true);
        let new = account.load(2).await;
        let revision = new.engine.commit(put("a", "1")).await.unwrap().revision;
        assert_rests_for(&old, SECOND).await;

        if is_woken_by_read {
            old.engine.linearizable_view().await.unwrap();
        } else {
            account.may_rest.send_replace(false);
            sleep(SECOND / 10).await;
        }
        assert_eq!(old.engine.view().revision(), revision);
        assert_eq!(old.engine.cluster().role(), Role::Follower);
        old.kill().await;
        new.kill().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_with_a_follower_does_not_rest() {
    let account = Account::new();
    let leader = account.load(1).await;
    rests(&leader).await;
    let follower = account.load(2).await;
    follower.engine.commit(put("a", "1")).await.unwrap();

    sleep(20 * SECOND).await;
    assert!(!*leader.engine.resting().borrow() && !*follower.engine.resting().borrow());
    assert_eq!(leader.engine.status().cluster.members().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_higher_quota_ends_the_alarm() {
    let account = Account::new();
    let member = account.load(1).await;
    member.engine.commit(put("a", &"v".repeat(1000))).await.unwrap();
    member.engine.set_quota(Some(500));
    assert_eq!(member.engine.check_quota(10).await, Ok(false));
    assert_rests_for(&member, HOUR).await;

    member.engine.set_quota(Some(1 << 20));
    until("the alarm has ended", || member.engine.status().alarms.is_empty()).await;
    assert_eq!(member.engine.check_quota(10).await, Ok(true));
}

#[tokio::test(start_paused = true)]
async fn a_new_mode_of_compaction_takes_effect() {
    let account = Account::new();
    let member = account.load(1).await;
    let compacted = || member.engine.view().compact_revision();
    for _ in 0..10 {
        member.engine.commit(put("a", "1")).await.unwrap();
    }

    member.engine.set_auto_compaction(AutoCompaction::Revision(4));
    until("it has compacted", || compacted() == Revision(7)).await;

    member.engine.set_auto_compaction(AutoCompaction::Periodic(HOUR));
    assert_rests_for(&member, HOUR - 10 * SECOND).await;
    sleep(HOUR + 20 * SECOND).await;
    assert_eq!(compacted(), Revision(11));
    assert_rests_for(&member, 100 * HOUR).await;

    member.engine.commit(put("a", "1")).await.unwrap();
    sleep(3 * HOUR).await;
    assert_eq!(compacted(), Revision(12));

    member.engine.set_auto_compaction(AutoCompaction::Off);
    member.engine.commit(put("a", "1")).await.unwrap();
    assert_rests_for(&member, 100 * HOUR).await;
}

/// Every load starts from a checkpoint that is younger than the retention.
#[tokio::test(start_paused = true)]
async fn history_is_compacted_although_the_store_is_loaded_only_for_moments() {
    let folder = tempfile::tempdir().unwrap();
    let mut account = Account::new();
    account.cluster.folder = Some(folder.path().to_owned());
    account.cluster.options.checkpoint_after = 1;
    account.cluster.options.auto_compaction = AutoCompaction::Periodic(3 * HOUR + HOUR / 2);
    let notes = folder.path().join("1/revision-times");
    let read_notes = || std::fs::read_to_string(&notes).unwrap_or_default();

    // Threads take real time, and the virtual time must not run away meanwhile.
    let wait_for = async |condition: &dyn Fn() -> bool| {
        let began = std::time::Instant::now();
        while !condition() {
            assert!(began.elapsed() < 60 * SECOND);
            std::thread::sleep(SECOND / 1000);
            sleep(SECOND / 100).await;
        }
    };

    let mut revision = Revision::FIRST;
    for hour in 0..7 {
        let member = account.load(1).await;
        let engine = &member.engine;
        if hour > 0 {
            wait_for(&|| read_notes().contains(&format!(" {revision}\nchecksum"))).await;
        }
        if hour > 4 {
            // That is the revision which the load of four hours ago has found.
            wait_for(&|| engine.view().compact_revision() >= Revision(hour - 3)).await;
        }
        assert!(engine.view().compact_revision() <= Revision((hour - 2).max(0)), "hour {hour}");

        let value = "v".repeat(4000 * 3_usize.pow(hour as u32));
        // A compaction may follow the put at once, and is too small for a checkpoint of its own.
        let before = engine.status().applied;
        revision = engine.commit(put("a", &value)).await.unwrap().revision;
        wait_for(&|| engine.status().checkpoint > before).await;
        member.kill().await;
        sleep(HOUR).await;
    }
}

#[tokio::test]
async fn a_store_at_rest_gives_up_memory_when_others_are_loaded() {
    let folder = tempfile::tempdir().unwrap();
    let pool = MemoryPool::new(Some(64 << 20));
    let mut accounts: Vec<_> = (0..4).map(|_| Account::new()).collect();
    let budgets: Vec<_> = accounts.iter().map(|_| pool.budget()).collect();
    for (account, budget) in accounts.iter_mut().zip(&budgets) {
        budget.set_limit(32 << 20);
        account.cluster.options.budget = Some(budget.clone());
    }
    accounts[0].cluster.folder = Some(folder.path().to_owned());

    let mut seats = vec![budgets[0].admit(0).unwrap()];
    let large = accounts[0].load(1).await;
    for key in 0..60 {
        large.engine.commit(put(&key.to_string(), &"v".repeat(100 << 10))).await.unwrap();
    }
    rests(&large).await;
    assert_eq!(large.engine.status().values.on_disk, 0, "6 MiB fit into a share of 8");

    let mut others = Vec::new();
    for (account, budget) in accounts.iter().zip(&budgets).skip(1) {
        seats.push(budget.admit(0).unwrap());
        others.push(account.load(1).await);
    }
    until("the values have moved", || large.engine.status().values.in_memory <= 3 << 20).await;
    assert_eq!(get(&large.engine, "0").unwrap().value.len(), 100 << 10);
    large.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lone_member_raises_the_level_only_as_far_as_its_limit_even_from_a_rest() {
    for old in (1..Level::NEWEST.0).map(Level) {
        let limit = watch::Sender::new(old);
        let mut account = Account::new();
        account.cluster.options.level_limit = Some(limit.subscribe());
        let member = account.load(1).await;
        member.engine.commit(put("a", "1")).await.unwrap();
        assert_rests_for(&member, HOUR).await;
        assert_eq!(member.engine.cluster().level_in_force(), old);
        if old < Level::TIMELINES {
            let refusal = member.engine.check_rollback().unwrap_err().to_string();
            assert!(refusal.contains("held back by a host"), "{refusal}");
        }

        limit.send_replace(Level::NEWEST);
        sleep(SECOND).await;
        assert_eq!(member.engine.cluster().level_in_force(), Level::NEWEST);
        assert_rests_for(&member, HOUR).await;
    }
}
