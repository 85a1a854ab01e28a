//! Drives the queue with tokio's clock. A task with a timer exists only while work waits.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use account::Throughput;
use basics::pacing::{Admission, Lane, Pacer};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::ledger::{ShareStats, Ticket};
use crate::queue::{Answer, Queue, ShareId};
use crate::writes::WriteLimit;

/// Shares one host among its accounts. Clones are the same scheduler.
#[derive(Clone)]
pub struct Scheduler(Arc<Shared>);

struct Shared {
    started: Instant,
    state: Mutex<State>,
    /// Tells the driver that its alarm has been moved forward.
    rearm: Notify,
}

struct State {
    queue: Queue,
    waiters: BTreeMap<Ticket, oneshot::Sender<()>>,
    /// When the driver advances the queue next. `None` if there is no driver.
    alarm: Option<Duration>,
}

impl State {
    /// Wakes the work that may begin.
    fn advance(&mut self, now: Duration) {
        for ticket in self.queue.advance(now) {
            if let Some(waiter) = self.waiters.remove(&ticket) {
                waiter.send(()).ok();
            }
        }
    }
}

impl Scheduler {
    /// A scheduler for the cores that this process may use.
    #[must_use]
    pub fn new() -> Self {
        Self::with_cores(std::thread::available_parallelism().map_or(1, NonZero::get))
    }

    /// A scheduler that behaves the same on every machine.
    #[must_use]
    pub fn with_cores(cores: usize) -> Self {
        let state =
            State { queue: Queue::new(cores.max(1)), waiters: BTreeMap::new(), alarm: None };
        let shared =
            Shared { started: Instant::now(), state: Mutex::new(state), rearm: Notify::new() };
        Self(Arc::new(shared))
    }

    /// Adds an account. It leaves when its share is dropped.
    #[must_use]
    pub fn share(&self, throughput: Throughput) -> Arc<Share> {
        let id = self.with_state(|state, now| state.queue.join(throughput, now));
        Arc::new(Share { scheduler: self.clone(), id, writes: Arc::new(WriteLimit::new()) })
    }

    /// The small requests a second that the accounts share above their floors. `None` while at most
    /// one account is active, which then has the whole host.
    #[must_use]
    pub fn spare_rate(&self) -> Option<f64> {
        self.with_state(|state, now| state.queue.spare_rate(now))
    }

    /// The clock is read under the lock, so the queue never sees time go backwards.
    fn with_state<T>(&self, change: impl FnOnce(&mut State, Duration) -> T) -> T {
        let mut state = self.0.state.lock();
        change(&mut state, self.0.started.elapsed())
    }

    /// Advances the queue, and sees to it that the driver does so again in time.
    fn advance(&self, state: &mut State, now: Duration) {
        state.advance(now);
        let Some(next) = state.queue.next_advance(now) else { return };
        match state.alarm {
            Some(alarm) if alarm <= next => return,
            Some(_) => self.0.rearm.notify_one(),
            None => drop(tokio::spawn(self.clone().drive())),
        }
        state.alarm = Some(next);
    }

    /// Advances the queue at each alarm, until nothing waits.
    async fn drive(self) {
        let mut alarm = self.with_state(|state, _| state.alarm);
        while let Some(due) = alarm {
            let has_rung = timeout_at(self.0.started + due, self.0.rearm.notified()).await.is_err();
            alarm = self.with_state(|state, now| {
                if has_rung {
                    state.queue.woke(now.saturating_sub(due));
                }
                state.advance(now);
                state.alarm = state.queue.next_advance(now);
                state.alarm
            });
        }
    }
}

impl Default for Scheduler {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Scheduler {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Scheduler").finish_non_exhaustive()
    }
}

/// One account's part of a host.
#[derive(Debug)]
pub struct Share {
    scheduler: Scheduler,
    id: ShareId,
    writes: Arc<WriteLimit>,
}

impl Share {
    /// Bounds the bytes that the account writes by its quota, for the sake of its backup.
    pub fn limit_writes(&self, quota: u64) {
        self.writes.set_quota(quota);
    }

    /// True if a write has lately waited for that.
    #[must_use]
    pub fn writes_too_much(&self) -> bool {
        self.writes.is_reached()
    }

    /// Changes the floor and the ceiling, also for the work that waits.
    pub fn set(&self, throughput: Throughput) {
        self.scheduler.with_state(|state, now| state.queue.set(self.id, throughput, now));
        self.scheduler.0.rearm.notify_one();
    }

    /// What the account has done, and how much it has had to wait.
    #[must_use]
    pub fn stats(&self) -> ShareStats {
        self.scheduler.with_state(|state, now| state.queue.stats(self.id, now))
    }
}

impl Pacer for Share {
    fn admit(&self, lane: Lane, units: f64) -> Admission {
        self.scheduler.with_state(|state, now| {
            let ticket = match state.queue.ask(self.id, lane, units, now) {
                Answer::Admitted => return Admission::Now,
                Answer::Refused => return Admission::Refused,
                Answer::Queued(ticket) => ticket,
            };

            let (waiter, mut turn) = oneshot::channel();
            state.waiters.insert(ticket, waiter);
            self.scheduler.advance(state, now);
            if turn.try_recv().is_ok() {
                return Admission::Now;
            }

            let place = Place { scheduler: self.scheduler.clone(), id: self.id, ticket };
            Admission::Later(Box::pin(async move {
                let _place = place;
                turn.await.ok();
            }))
        })
    }

    fn admit_write(&self, bytes: usize) -> Admission {
        self.writes.admit(bytes)
    }

    fn committed(&self, took: Duration) {
        self.scheduler.with_state(|state, now| state.queue.committed(self.id, took, now));
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.scheduler.with_state(|state, _| state.queue.leave(self.id));
    }
}

/// A place in the queue, which is given up when its call is cancelled.
struct Place {
    scheduler: Scheduler,
    id: ShareId,
    ticket: Ticket,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.scheduler.with_state(|state, now| {
            if state.waiters.remove(&self.ticket).is_some() {
                state.queue.cancel(self.id, self.ticket, now);
            }
        });
    }
}
