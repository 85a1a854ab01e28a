//! Accounts with real tasks on a scheduler whose clock is paused. Every test has two cores, so the
//! spare rate begins at 500 units a second.

use std::sync::Arc;
use std::time::Duration;

use account::Throughput;
use basics::pacing::{Admission, Lane, Pacer};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::ledger::{MAX_WAITING, MAX_WAITING_UNITS, URGENT_RATE};
use crate::queue::ACTIVE_FOR;
use crate::{Scheduler, Share};

const MIN_SPARE: f64 = 500.0;
const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

fn floor(floor: u32) -> Throughput {
    Throughput { floor, ceiling: None }
}

fn ceiling(ceiling: u32) -> Throughput {
    Throughput { floor: 0, ceiling: Some(ceiling) }
}

/// Does work, and returns how long it had to wait.
async fn work(share: &Share, lane: Lane, units: f64) -> Duration {
    let started = Instant::now();
    match share.admit(lane, units) {
        Admission::Now => {}
        Admission::Later(turn) => turn.await,
        Admission::Refused => panic!("the queue is full"),
    }
    started.elapsed()
}

/// Clients that each ask again a millisecond after they were admitted, until the set is dropped.
fn flood(share: &Arc<Share>, lane: Lane, clients: usize, units: f64) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for _ in 0..clients {
        let share = Arc::clone(share);
        tasks.spawn(async move {
            loop {
                work(&share, lane, units).await;
                sleep(MILLISECOND).await;
            }
        });
    }
    tasks
}

/// A quiet account that commits a hundred times a second. `latency` says how long that takes at a
/// spare rate.
fn neighbour(scheduler: &Scheduler, latency: fn(f64) -> Duration) -> JoinSet<()> {
    let share = scheduler.share(floor(100));
    let scheduler = scheduler.clone();
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        share.committed(MILLISECOND);
        loop {
            assert_eq!(work(&share, Lane::Request, 0.5).await, Duration::ZERO);
            share.committed(latency(scheduler.spare_rate().unwrap_or_default()));
            sleep(10 * MILLISECOND).await;
        }
    });
    tasks
}

/// A neighbour whose commits are always slow, which keeps the spare rate at its minimum.
fn overloaded(scheduler: &Scheduler) -> JoinSet<()> {
    neighbour(scheduler, |_| SECOND)
}

/// The units a second that each share gets, once the bursts are used up.
async fn rates<const N: usize>(shares: [&Arc<Share>; N]) -> [f64; N] {
    sleep(SECOND).await;
    let before = shares.map(|share| share.stats().units);
    sleep(2 * SECOND).await;
    std::array::from_fn(|index| (shares[index].stats().units - before[index]) / 2.0)
}

#[track_caller]
fn assert_near(actual: f64, expected: f64) {
    assert!((actual / expected - 1.0).abs() < 0.05, "{actual} is not about {expected}");
}

#[tokio::test(start_paused = true)]
async fn an_account_waits_only_while_another_is_active() {
    let scheduler = Scheduler::with_cores(2);
    let busy = scheduler.share(floor(100));
    let other = scheduler.share(floor(100));
    assert_eq!(work(&busy, Lane::Request, 1e9).await, Duration::ZERO);

    work(&other, Lane::Request, 1.0).await;
    assert!(work(&busy, Lane::Request, 1000.0).await > 100 * MILLISECOND);

    sleep(ACTIVE_FOR).await;
    assert_eq!(work(&busy, Lane::Request, 1e9).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_ceiling_holds_on_an_idle_host_and_changes_while_work_waits() {
    let share = Scheduler::with_cores(2).share(ceiling(200));
    let _flood = flood(&share, Lane::Request, 20, 1.0);
    assert_near(rates([&share]).await[0], 200.0);

    share.set(ceiling(1000));
    assert_near(rates([&share]).await[0], 1000.0);
}

#[tokio::test(start_paused = true)]
async fn spare_units_follow_the_floors_and_not_the_clients_or_their_sizes() {
    let scheduler = Scheduler::with_cores(2);
    let mut quiet = overloaded(&scheduler);
    let small = scheduler.share(floor(100));
    let large = scheduler.share(floor(300));
    let _floods = [flood(&small, Lane::Request, 200, 50.0), flood(&large, Lane::Request, 10, 1.0)];

    let [small, large] = rates([&small, &large]).await;
    assert_near(small, 100.0 + MIN_SPARE / 4.0);
    assert_near(large, 300.0 + MIN_SPARE * 3.0 / 4.0);
    assert!(quiet.try_join_next().is_none(), "the account within its floor has waited");
}

#[tokio::test(start_paused = true)]
async fn an_account_without_a_floor_does_not_wait_behind_huge_requests() {
    let scheduler = Scheduler::with_cores(2);
    let _quiet = overloaded(&scheduler);
    let flooder = scheduler.share(floor(0));
    let modest = scheduler.share(floor(0));
    let _flood = flood(&flooder, Lane::Request, 10, 10_000.0);

    for _ in 0..20 {
        sleep(50 * MILLISECOND).await;
        assert!(work(&modest, Lane::Request, 1.0).await.as_secs_f64() <= 20.0 / MIN_SPARE);
    }
}

#[tokio::test(start_paused = true)]
async fn the_spare_rate_settles_below_what_the_host_can_bear() {
    const BEARABLE: f64 = 20_000.0;
    let scheduler = Scheduler::with_cores(2);
    let _quiet = neighbour(&scheduler, |rate| if rate > BEARABLE { SECOND } else { MILLISECOND });
    let flooder = scheduler.share(floor(100));
    let flood = flood(&flooder, Lane::Request, 10, 50.0);

    sleep(SECOND).await;
    let [rate] = rates([&flooder]).await;
    assert!((BEARABLE / 2.0..BEARABLE).contains(&rate), "{rate}");

    // The next flood begins slowly again.
    drop(flood);
    sleep(20 * SECOND).await;
    work(&flooder, Lane::Request, 1.0).await;
    assert_eq!(scheduler.spare_rate(), Some(MIN_SPARE));
}

#[tokio::test(start_paused = true)]
async fn late_timers_lower_the_spare_rate() {
    let scheduler = Scheduler::with_cores(2);
    let _quiet = neighbour(&scheduler, |_| MILLISECOND);
    let flooder = scheduler.share(floor(100));
    let _flood = flood(&flooder, Lane::Request, 10, 50.0);
    sleep(SECOND).await;
    assert!(scheduler.spare_rate() > Some(4.0 * MIN_SPARE));

    // As on a runtime that gets to its timers only every 20 ms.
    for _ in 0..50 {
        tokio::time::advance(20 * MILLISECOND).await;
    }
    assert_eq!(scheduler.spare_rate(), Some(MIN_SPARE));
}

#[tokio::test(start_paused = true)]
async fn urgent_work_passes_a_full_queue_but_is_no_way_around_the_ceiling() {
    let share = Scheduler::with_cores(2).share(ceiling(100));
    let requests = flood(&share, Lane::Request, 1000, 1.0);
    sleep(SECOND).await;
    assert_eq!(work(&share, Lane::Urgent, 1.0).await, Duration::ZERO);
    drop(requests);

    let _flood = flood(&share, Lane::Urgent, 1000, 1.0);
    let [rate] = rates([&share]).await;
    assert!((100.0..=100.0 + URGENT_RATE).contains(&rate.round()), "{rate}");
}

#[tokio::test(start_paused = true)]
async fn the_lists_of_an_account_do_not_hold_up_its_writes_and_watches() {
    let share = Scheduler::with_cores(2).share(ceiling(1000));
    let _lists = flood(&share, Lane::Response, 100, 1000.0);
    sleep(SECOND).await;
    for lane in [Lane::Request, Lane::Watch] {
        assert!(work(&share, lane, 1.0).await <= 20 * MILLISECOND);
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_refuses_new_requests_until_some_are_cancelled() {
    for (count, units) in [(MAX_WAITING, 2.0), (256, MAX_WAITING_UNITS / 256.0)] {
        let share = Scheduler::with_cores(2).share(ceiling(1));
        // Overdraws the ceiling, so that all of the following waits.
        work(&share, Lane::Request, 2.0).await;
        let mut waiting: Vec<_> = (0..count).map(|_| share.admit(Lane::Request, units)).collect();
        assert!(waiting.iter().all(|admission| matches!(admission, Admission::Later(_))));

        assert!(matches!(share.admit(Lane::Request, 1.0), Admission::Refused));
        assert!(matches!(share.admit(Lane::Response, 1.0), Admission::Later(_)));
        assert_eq!((share.stats().waiting, share.stats().refused), (count, 1));

        waiting.pop();
        assert!(matches!(share.admit(Lane::Request, 1.0), Admission::Later(_)));
    }
}

#[tokio::test(start_paused = true)]
async fn waits_are_counted_and_leave_no_task_behind() {
    let share = Scheduler::with_cores(2).share(ceiling(100));
    let waited = work(&share, Lane::Request, 900.0).await;
    assert_near(waited.as_secs_f64(), 8.0);

    let stats = share.stats();
    assert_eq!((stats.delayed, stats.delay, stats.throttled_for), (1, waited, waited));
    sleep(5 * SECOND).await;
    assert_eq!(share.stats().throttled_for, Duration::ZERO);
    assert_eq!(tokio::runtime::Handle::current().metrics().num_alive_tasks(), 0);
}
